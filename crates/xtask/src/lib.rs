//! The tools of this repository, one module each. See this crate's README.md.

#[cfg(unix)]
pub mod ablate;
pub mod api;
#[cfg(feature = "codegen")]
pub mod codegen;
pub mod released;
pub mod site;
