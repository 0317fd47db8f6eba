//! Prints to stdout and ignores a closed pipe, as with `head`, so that the exit code still reports the result.

use std::fmt;
use std::io::{self, ErrorKind, Write};

/// Like `println!`, but does not panic on a broken pipe.
macro_rules! say {
    ($($argument:tt)*) => { $crate::say::line(format_args!($($argument)*)) };
}
pub(crate) use say;

pub(crate) fn line(text: fmt::Arguments<'_>) {
    let written = writeln!(io::stdout().lock(), "{text}");
    if let Err(error) = written.as_ref()
        && error.kind() != ErrorKind::BrokenPipe
    {
        eprintln!("tidings-sim: cannot write the output: {error}");
        std::process::exit(1);
    }
}
