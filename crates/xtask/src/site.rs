//! Builds and checks the documentation: the Markdown pages, the site generated from them, and the API reference.

mod book;
mod command;
mod html;
mod markdown;
mod play;
mod runners;
#[cfg(test)]
mod tests;
mod write;

pub use book::{Book, Target};
pub use command::{Command, run};
pub use html::dead_links;
pub use markdown::{Found, Page};
pub use play::{Step, play, steps};
pub use runners::Runners;
pub use write::write;
