//! Who imports whom. The modules of the core, of its tidings dialect, of the driver and of the simulator keep to the
//! floors that the documentation draws. Those of tidings-services and of the HTTP router form no cycle. The modules
//! that both dialects share know nothing of any dialect, of the wire or of the node.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The rooms that stay below.
const SHARED: [&str; 4] = ["members", "state", "reconcile", "suspicion"];

/// What none of them may name.
const ABOVE: [&str; 4] = ["dialect", "wire", "node", "knowledge"];

fn rust_files(folder: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("the sources are here") {
        let path = entry.expect("the sources are here").path();
        if path.is_dir() && path.file_name().is_some_and(|name| name != "tests") {
            rust_files(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "rs")
            && path.file_name() != Some("tests.rs".as_ref())
        {
            files.push(path);
        }
    }
}

/// The source without comments and without what only the tests see, which stands at the end of a file.
fn code(source: &str) -> String {
    let source = source.replace("pub(crate) mod tests {", "mod tests {");
    let source = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    source.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
}

/// The modules of this crate that `code` names as `crate::module`, also within `use crate::{...}`.
fn named(code: &str) -> Vec<String> {
    let mut names = Vec::new();
    let word = |text: &str| text.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect::<String>();
    for rest in code.split("crate::").skip(1) {
        match rest.strip_prefix('{') {
            None => names.push(word(rest)),
            Some(list) => {
                let mut depth = 0;
                let mut begins = true;
                for (place, c) in list.char_indices() {
                    match c {
                        '}' if depth == 0 => break,
                        '{' => depth += 1,
                        '}' => depth -= 1,
                        ',' if depth == 0 => begins = true,
                        c if begins && !c.is_whitespace() => {
                            names.push(word(&list[place..]));
                            begins = false;
                        }
                        _ => {}
                    }
                }
            }
        }
    }
    names
}

/// The modules in a folder, each with those that it names. `path` leads to them from their crate's root.
fn arrows(folder: &str, path: &str, name: impl Fn(String, &str) -> String) -> BTreeMap<String, BTreeSet<String>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let mut files = Vec::new();
    rust_files(&folder, &mut files);
    let mut arrows: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for file in files {
        let place = file.strip_prefix(&folder).expect("a source").with_extension("");
        let module = place.iter().next().expect("a name").to_string_lossy().into_owned();
        // Rewrite the paths as if the folder were the crate's root.
        let to_folder = "super::".repeat(place.iter().count());
        let code = code(&fs::read_to_string(&file).expect("a source is text"))
            .replace(&format!("crate::{path}"), &to_folder)
            .replace("crate::", "")
            .replace(&to_folder, "crate::");
        arrows.entry(name(module, &code)).or_default().extend(named(&code));
    }
    // The root names all, a program is a crate of its own, and what only tests use may name whom it likes.
    ["lib", "bin", "testing"].iter().for_each(|name| drop(arrows.remove(*name)));
    arrows
}

/// Takes away whoever names nobody that is left, until there is no such module any more.
fn in_cycles(mut arrows: BTreeMap<String, BTreeSet<String>>) -> BTreeMap<String, BTreeSet<String>> {
    loop {
        let left: BTreeSet<String> = arrows.keys().cloned().collect();
        arrows.iter_mut().for_each(|(module, named)| named.retain(|name| name != module && left.contains(name)));
        arrows.retain(|_, named| !named.is_empty());
        if arrows.len() == left.len() {
            return arrows;
        }
    }
}

/// Checks the imports against the diagram in `page` that begins with the floor `top`. A module may import only those
/// that come after it, so there is no cycle.
fn assert_floors(page: &str, top: &str, arrows: &BTreeMap<String, BTreeSet<String>>) {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(page)).expect("the page is here");
    // In a source file, the diagram is part of the module's comment.
    let diagram =
        text.lines().map(|line| line.strip_prefix("//!").map_or(line, |line| line.strip_prefix(' ').unwrap_or(line)));
    let diagram = diagram.skip_while(|line| !line.starts_with(&format!("    {top} ")));
    // Each line begins with the name of its floor.
    let floors = diagram.take_while(|line| line.starts_with(' '));
    let drawn: Vec<&str> = floors.flat_map(|line| line.split_whitespace().skip(1)).collect();
    let mut sorted = drawn.clone();
    sorted.sort_unstable();
    assert_eq!(sorted, Vec::from_iter(arrows.keys()), "the diagram in {page} must show each module once");

    // A name that the root passes on counts as wrong too, because it would hide its module.
    let mut wrong = Vec::new();
    for (position, module) in drawn.iter().enumerate() {
        let above = arrows[*module].iter().filter(|imported| !drawn[position..].contains(&imported.as_str()));
        wrong.extend(above.map(|imported| format!("{module} imports {imported}")));
    }
    assert!(wrong.is_empty(), "move what they share to a lower floor, or pass it as an argument: {wrong:#?}");
}

#[test]
fn module_imports_have_no_cycles() {
    let mut arrows = arrows("src", "", |module, _| module);
    // Only files that the tests compile can name it.
    arrows.values_mut().for_each(|named| _ = named.remove("testing"));
    assert!(arrows["endpoint"].contains("node") && arrows["shared_map"].contains("node"), "{arrows:?}");
    assert_floors("../../docs/architecture.md", "tools", &arrows);
}

#[test]
fn cycle_check_reports_cycles_and_their_dependents() {
    let arrows = |all: &[(&str, &str)]| {
        let one = |(module, named): &(&str, &str)| (module.to_string(), named.split(' ').map(String::from).collect());
        all.iter().map(one).collect::<BTreeMap<String, BTreeSet<String>>>()
    };
    assert!(in_cycles(arrows(&[("a", "a b c"), ("b", "c"), ("c", "")])).is_empty());
    let cycles = in_cycles(arrows(&[("a", "b"), ("b", "c d"), ("c", "b"), ("d", "")]));
    assert_eq!(cycles.into_keys().collect::<Vec<_>>(), ["a", "b", "c"]);
}

#[test]
fn shared_modules_import_no_dialect_wire_or_node() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    for room in SHARED {
        let mut files = Vec::new();
        files.push(source.join(room).with_extension("rs"));
        rust_files(&source.join(room), &mut files);
        assert!(files.len() >= 3, "{room}: {files:?}");
        for file in files {
            let names = named(&code(&fs::read_to_string(&file).expect("a source is text")));
            let wrong: Vec<&String> = names.iter().filter(|name| ABOVE.contains(&name.as_str())).collect();
            assert!(
                wrong.is_empty(),
                "{} names {wrong:?}; hand it plain values instead, as members::Report and reconcile::Lengths do",
                file.display()
            );
        }
    }
}

/// Stored recordings would become unreadable if their readers followed the node's types.
#[test]
fn the_readers_of_earlier_formats_share_only_the_summary() {
    let record = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/record");
    let mut files = vec![record.join("summary.rs")];
    rust_files(&record.join("frozen"), &mut files);
    for file in files {
        let code = code(&fs::read_to_string(&file).expect("a source is text"));
        let depth = file.strip_prefix(&record).expect("a file of record").components().count();
        let up_to_record = "super::".repeat(depth - usize::from(file.ends_with("mod.rs")));
        let mut paths = code.match_indices(&up_to_record).map(|(at, found)| &code[at + found.len()..]);
        assert!(!code.contains("crate::") && paths.all(|path| path.starts_with("summary::")), "{}", file.display());
    }
}

#[test]
fn import_scanner_handles_every_import_form() {
    let source = "use crate::{id, wire::{tag, size}, node as n};\nlet x = crate::dialect::y();\n// crate::farewell\n\
                  #[cfg(test)]\nmod tests { use crate::knowledge::Moment; }";
    assert_eq!(named(&code(source)), ["id", "wire", "node", "dialect"]);
}

/// `lateness.rs` tests the same from outside, for the dials that exist today.
#[test]
fn only_the_pacing_module_starts_exchanges() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut files = Vec::new();
    rust_files(&source, &mut files);
    for call in ["transmits.push", "datagrams.ask(", ".dial_aiocluster(", "self.dial_tidings("] {
        let calls = |file: &&PathBuf| code(&fs::read_to_string(file).expect("a source is text")).contains(call);
        assert_eq!(
            files.iter().filter(calls).collect::<Vec<_>>(),
            [&source.join("node/connections/pacing.rs")],
            "{call}"
        );
    }
}

#[test]
fn modules_of_the_tidings_dialect_have_no_import_cycle() {
    // The detector has two layers: other modules read its state, and its prober acts on them.
    let mut arrows = arrows("src/dialect/tidings", "dialect::tidings::", |module, code| {
        if module == "detector" && code.contains("Prober<") { "prober".to_owned() } else { module }
    });
    assert!(arrows["replication"].contains("view"), "{arrows:?}");
    // The dialect's own file defines these two.
    arrows.values_mut().for_each(|named| named.retain(|name| name != "Tidings" && name != "MemberRef"));
    assert_floors("../../docs/architecture.md", "speaks", &arrows);
}

/// Returns the code of each file in a folder of the core, by the file's name without its extension.
fn files_in(folder: &str) -> BTreeMap<String, String> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let mut files = Vec::new();
    rust_files(&folder, &mut files);
    let name = |file: &Path| file.strip_prefix(&folder).expect("a source").with_extension("").display().to_string();
    files.iter().map(|file| (name(file), code(&fs::read_to_string(file).expect("a source is text")))).collect()
}

/// The methods of one type need no imports, so this follows the calls: each file with those whose methods it calls.
fn calls_between(files: &BTreeMap<String, String>) -> BTreeMap<String, BTreeSet<String>> {
    let names_after = |code: &str, prefix: &str| -> BTreeSet<String> {
        let name = |rest: &str| Some(rest.split(['(', '<']).next()?.to_owned());
        code.split(prefix).skip(1).filter_map(name).collect()
    };
    let defined: Vec<_> = files.iter().map(|(file, code)| (file, names_after(code, "fn "))).collect();
    let callees = |code: &str| {
        // A call that the formatter has wrapped has white space before its dot.
        let called = names_after(&code.split_whitespace().collect::<String>(), "self.");
        defined.iter().filter(|(_, names)| !names.is_disjoint(&called)).map(|(file, _)| (*file).clone()).collect()
    };
    files.iter().map(|(file, code)| (file.clone(), callees(code))).collect()
}

#[test]
fn files_of_the_prober_call_only_what_its_root_draws_below_them() {
    let mut files = files_in("src/dialect/tidings/detector/prober");
    files.retain(|_, code| code.contains("impl Prober"));
    let calls = calls_between(&files);
    assert!(calls["outcomes"].contains("accusing") && calls["accusing"].contains("reports"), "{calls:?}");
    assert_floors("src/dialect/tidings/detector/prober.rs", "inputs", &calls);
}

#[test]
fn suspicions_call_neither_the_prober_nor_each_other_in_a_circle() {
    let mut files = files_in("src/dialect/tidings/detector/suspicions");
    for (file, code) in &files {
        let above = ["dialect", "knowledge", "node", "pacer", "exchange"];
        assert!(!named(code).iter().any(|name| above.contains(&name.as_str())) && !code.contains("prober"), "{file}");
    }
    files.retain(|_, code| code.contains("impl Suspicions"));
    let calls = calls_between(&files);
    assert!(calls["accusations"].contains("verdict"), "{calls:?}");
    assert_eq!(in_cycles(calls), BTreeMap::new());
}

/// Every decision asks the `Policy` what it may do.
#[test]
fn only_reports_to_users_and_peers_read_the_status_of_local_health() {
    let files = files_in("src");
    let reads = |code: &str| code.split_whitespace().collect::<String>().contains("health.status(");
    let readers = files.iter().filter(|(_, code)| reads(code)).map(|(file, _)| file.replace('\\', "/"));
    assert_eq!(Vec::from_iter(readers), ["dialect/tidings/view", "endpoint", "node/connections/pacing", "node/read"]);
}

#[test]
fn modules_of_the_services_and_of_the_router_have_no_import_cycle() {
    let services = arrows("../tidings-services/src", "", |module, _| module);
    let router = arrows("../tidings-http/src/router", "router::", |module, _| module);
    assert!(services["catalogue"].contains("keys") && router["mount"].contains("api"), "{services:?} {router:?}");

    // A name that the router's own file defines or passes on would hide a cycle.
    let through_root = Vec::from_iter(router.values().flatten().filter(|name| !router.contains_key(*name)));
    assert!(through_root.is_empty(), "import these from their own modules: {through_root:?}");
    for cycles in [services, router].map(in_cycles) {
        assert!(cycles.is_empty(), "move what they share to a module below: {cycles:#?}");
    }
}

#[test]
fn modules_of_the_driver_import_only_what_its_readme_draws_below_them() {
    let arrows = arrows("../tidings-driver/src", "", |module, _| module);
    assert!(arrows["exchange"].contains("node"), "{arrows:?}");
    assert_floors("../tidings-driver/README.md", "exports", &arrows);
}

#[test]
fn modules_of_the_simulator_import_only_what_its_readme_draws_below_them() {
    let arrows = arrows("../tidings-sim/src", "", |module, _| module);
    assert!(arrows["world"].contains("net"), "{arrows:?}");
    assert_floors("../tidings-sim/README.md", "searches", &arrows);
}
