//! Finds the two pages of the manual that the web UI includes.
//!
//! They are files in the package, and symbolic links in the repository. Where Git makes no links, as on Windows by
//! default, each is a file that holds only the path of its target.

use std::{fs, io};

fn main() -> io::Result<()> {
    for (variable, page) in [("OPERATIONS_PAGE", "operations.md"), ("TROUBLESHOOTING_PAGE", "troubleshooting.md")] {
        let content = fs::read_to_string(page)?;
        let path = if content.starts_with("../") { content.trim() } else { page };
        println!("cargo::rustc-env={variable}={path}");
        println!("cargo::rerun-if-changed={page}");
    }
    Ok(())
}
