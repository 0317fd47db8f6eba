//! The native half of the Python package `tidings`: the library's calls, with Python's types.
//!
//! The other half, in `python/tidings`, gives them the form that Python programs expect.

mod background;
mod convert;
mod draft;
mod error;
mod feed;
mod log;
mod running;
mod settings;

/// The module `tidings._native`.
#[pyo3::pymodule]
mod _native {
    #[pymodule_export]
    use super::convert::Values;
    #[pymodule_export]
    use super::draft::Draft;
    #[pymodule_export]
    use super::feed::Feed;
    #[pymodule_export]
    use super::running::Running;
}
