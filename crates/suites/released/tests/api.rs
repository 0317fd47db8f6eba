//! Checks that every line of the released `api.txt` files is still in the current ones, unless `gone.txt` explains why
//! its removal breaks nothing.
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use tidings_harness::{Release, repository};

/// Returns the lines of a crate's API listing, with module paths stripped from other crates' types, since users never
/// write those.
fn lines(listing: &str, crate_name: &str) -> BTreeSet<String> {
    let own = crate_name.replace('-', "_");
    let shorten = |line: &str| {
        let mut short = String::new();
        for (index, part) in line.split("tidings_").enumerate() {
            let is_foreign = index > 0 && !format!("tidings_{part}").starts_with(&own);
            if index > 0 {
                short.push_str("tidings_");
            }
            match part.find(|c: char| !c.is_ascii_lowercase() && !"_:".contains(c)) {
                Some(end) if is_foreign && part[..end].ends_with("::") => {
                    short.push_str(part[..end].split("::").next().unwrap());
                    short.push_str("::");
                    short.push_str(&part[end..]);
                }
                _ => short.push_str(part),
            }
        }
        short
    };
    listing.lines().map(|line| shorten(&as_users_write_std(line))).collect()
}

/// Rewrites the standard library's paths as `std::MODULE::NAME`. rustdoc names the place where an item is defined, which
/// changes between versions of Rust.
fn as_users_write_std(line: &str) -> String {
    let ends_path = |c: char| !c.is_alphanumeric() && !"_:".contains(c);
    let rewrite = |piece: &str| {
        let (path, end) = piece.split_at(piece.find(ends_path).unwrap_or(piece.len()));
        match path.split("::").collect::<Vec<_>>()[..] {
            // An alias since Rust 1.100.
            ["core", "convert", "Infallible"] => format!("never{end}"),
            ["std" | "core" | "alloc", module, .., name] => format!("std::{module}::{name}{end}"),
            _ => piece.to_owned(),
        }
    };
    line.split_inclusive(ends_path).map(rewrite).collect()
}

#[test]
fn item_may_move_within_the_standard_library() {
    let released = "pub fn a::f(std::io::IoSlice<'_>) -> std::io::error::Result<core::convert::Infallible>\n";
    let now = "pub fn a::f(core::io::io_slice::IoSlice<'_>) -> core::io::error::Result<never>\n";

    assert_eq!(differences("a", released, now, ""), [""; 0]);
    for (this, other) in [("io::error", "fmt"), ("IoSlice", "IoSliceMut"), ("never", "()"), ("core::", "b_core::")] {
        assert_eq!(differences("a", released, &now.replace(this, other), "").len(), 1, "{other}");
    }
}

/// Lists the lines of `released` that are missing from `now` and not excused by `gone`, and the needless lines of
/// `gone`.
fn differences(crate_name: &str, released: &str, now: &str, gone: &str) -> Vec<String> {
    let (released, now) = (lines(released, crate_name), lines(now, crate_name));
    let prefix = format!("{crate_name}: ");
    let gone: String =
        gone.lines().filter_map(|line| line.strip_prefix(&prefix)).map(|line| format!("{line}\n")).collect();
    let gone = lines(&gone, crate_name);
    let missing: BTreeSet<String> = released.difference(&now).cloned().collect();
    let unexplained = missing.difference(&gone).map(|line| format!("{crate_name} lacks: {line}"));
    unexplained
        .chain(gone.difference(&missing).map(|line| format!("gone.txt lists what is not gone: {line}")))
        .collect()
}

/// Rewrites a released listing for the types that have moved from tidings-driver to tidings-core, and that the driver
/// still exports. Leaves out their own lines, as far as the core has them.
fn after_moves(crate_name: &str, released: &str, driver: &str, core: &str) -> String {
    let exported: BTreeSet<&str> =
        driver.lines().filter_map(|line| line.strip_prefix("pub use tidings_driver::")).collect();
    let core: BTreeSet<String> = core.lines().map(as_users_write_std).collect();

    let rewrite = |line: String| {
        let mut parts = line.split("tidings_driver::");
        let mut moved = parts.next().unwrap().to_owned();
        for part in parts {
            let name = part.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap();
            let has_moved = exported.contains(name) && !line.starts_with("pub use ");
            moved.extend([if has_moved { "tidings_core::" } else { "tidings_driver::" }, part]);
        }
        (moved == line || !core.contains(&moved)).then(|| moved + "\n")
    };
    lines(released, crate_name).into_iter().filter_map(rewrite).collect()
}

#[test]
fn type_may_move_to_the_core_if_it_stays_whole_and_exported() {
    let released =
        "pub struct tidings_driver::T\npub tidings_driver::T::x: u8\npub fn tidings_driver::f(tidings_driver::T)\n";
    let driver = "pub use tidings_driver::T\npub fn tidings_driver::f(tidings_core::map::T)\n";
    let core = "pub struct tidings_core::T\npub tidings_core::T::x: u8\n";
    let missing = |driver: &str, core: &str| {
        differences("tidings-driver", &after_moves("tidings-driver", released, driver, core), driver, "").len()
    };

    assert_eq!(missing(driver, core), 0);
    assert_eq!(missing(driver, &core.replace("u8", "u16")), 1);
    assert_eq!(missing(driver.split_once('\n').unwrap().1, core), 3);
}

#[test]
fn every_released_api_item_still_exists() {
    // For each crate, the listings of all releases one after the other.
    let mut released: BTreeMap<String, String> = BTreeMap::new();
    for release in Release::all() {
        let mut count = 0;
        for folder in fs::read_dir(release.source().unwrap().join("crates")).unwrap().map(Result::unwrap) {
            let Ok(listing) = fs::read_to_string(folder.path().join("api.txt")) else { continue };
            released.entry(folder.file_name().into_string().unwrap()).or_default().push_str(&listing);
            count += 1;
        }
        assert!(count >= 6, "{release} has only {count} of the published libraries");
    }
    let mut found = Vec::new();
    let now = |name: &str| fs::read_to_string(repository().join("crates").join(name).join("api.txt")).unwrap();
    for (name, released) in released {
        let released = after_moves(&name, &released, &now("tidings-driver"), &now("tidings-core"));
        found.extend(differences(&name, &released, &now(&name), include_str!("../gone.txt")));
    }
    assert!(found.is_empty(), "{}\n'API=write .ci/run api' writes api.txt; bring back what it lacks", found.join("\n"));
}

#[test]
fn api_comparison_flags_removals_and_accepts_moved_types() {
    let released = "pub fn a::f() -> tidings_core::id::NodeId\npub fn a::g()\n";
    let moved = "pub fn a::f() -> tidings_core::node::NodeId\npub fn a::g()\npub fn a::h()\n";
    assert_eq!(differences("a", released, moved, ""), [""; 0]);
    let less = "pub fn a::f() -> tidings_core::Address\n";
    assert_eq!(differences("a", released, less, "").len(), 2, "another type is another function");
    assert_eq!(differences("a", released, less, "a: pub fn a::g()\n").len(), 1);
    assert_eq!(differences("a", released, moved, "a: pub fn a::g()\n").len(), 1, "the line is not gone");
    let (here, there) = ("pub struct tidings_core::a::T\n", "pub struct tidings_core::b::T\n");
    assert_eq!(differences("tidings-core", here, there, "").len(), 1, "a crate's own paths are what users write");
}
