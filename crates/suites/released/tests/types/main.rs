//! What a program written against a released version may rely on beside names: the fields of structs that it
//! builds, the variants of enums that it matches, the traits of types, and what a runtime of its own has to have. To
//! compile it is the test; it never runs. A line may change only if the promise in RELEASING.md allows it.
#![expect(dead_code, reason = "to compile it is the test")]
#![allow(deprecated, reason = "what is deprecated still works")]

mod core;
mod driver;
mod runtime;
mod runtimes;
mod services;
mod sim;
