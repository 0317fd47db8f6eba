//! Whatever time or PEM file tidings accepts means what it means to the programs from which operators know its form.

mod authorities;
mod times;
