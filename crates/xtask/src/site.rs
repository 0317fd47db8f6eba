//! Checks the documentation: the Markdown pages, and the API reference.

mod book;
mod check;
mod command;
mod markdown;
mod play;
mod reference;
mod runners;
#[cfg(test)]
mod selection;
#[cfg(test)]
mod tests;

pub use book::Book;
pub use command::{Command, run};
pub use markdown::{Found, Page};
pub use play::{Step, play, steps};
pub use runners::Runners;
