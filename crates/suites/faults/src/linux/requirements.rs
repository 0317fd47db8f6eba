//! Checks that this machine has the privileges and tools to create hosts.

use std::env;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

/// Directories to search for tools when `PATH` lacks them.
const USUAL_DIRECTORIES: [&str; 2] = ["/usr/sbin", "/sbin"];

/// A required program, and the package that provides it.
struct Tool {
    program: &'static str,
    package: &'static str,
}

const TOOLS: [Tool; 2] = [Tool { program: "ip", package: "iproute2" }, Tool { program: "nft", package: "nftables" }];

/// Fails with a list of the missing requirements and how to install each.
pub(crate) fn check() -> Result<()> {
    let is_root = rustix::process::geteuid().is_root();
    let missing = missing(is_root, |program| find(program).is_some());
    if missing.is_empty() {
        return Ok(());
    }
    bail!("this machine cannot make hosts yet:\n  {}\nNo scenario was played.", missing.join("\n  "));
}

fn missing(is_root: bool, has: impl Fn(&str) -> bool) -> Vec<String> {
    let mut missing = Vec::new();
    if !is_root {
        missing.push(
            "root: needed to create network namespaces; run this with sudo, or as root in a container with \
             CAP_SYS_ADMIN and CAP_NET_ADMIN"
                .to_owned(),
        );
    }
    for Tool { program, package } in TOOLS {
        if !has(program) {
            missing.push(format!(
                "the program `{program}`: install {package}, as in `apt-get install {package}` or `dnf install {package}`"
            ));
        }
    }
    missing
}

/// Searches `PATH` and the usual sbin directories for `program`.
pub(crate) fn find(program: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let directories = env::split_paths(&path).chain(USUAL_DIRECTORIES.iter().map(PathBuf::from));
    directories.map(|directory| directory.join(program)).find(|file| Path::is_file(file))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_requirements_are_all_named_with_remedies() {
        assert!(missing(true, |_| true).is_empty());

        let missing = missing(false, |program| program == "ip");
        assert_eq!(missing.len(), 2, "{missing:?}");
        assert!(missing[0].contains("root") && missing[0].contains("sudo"));
        assert!(missing[1].contains("`nft`") && missing[1].contains("apt-get install nftables"));
    }

    #[test]
    fn a_program_is_found_by_its_name() {
        assert!(find("sh").is_some());
        assert_eq!(find("no-program-has-this-name"), None);
    }
}
