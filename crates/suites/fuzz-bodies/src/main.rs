//! Unpacks the archives in `fuzz/corpus` for a fuzzer, and packs the fuzzer's findings.

use std::env;
use std::process::ExitCode;

use tidings_fuzz_bodies::{TARGETS, corpus};

const USAGE: &str = "usage: tidings-fuzz-bodies unpack|pack [TARGET]...
  unpack  writes the seeds and the inputs of fuzz/corpus/TARGET.tar to the folder fuzz/corpus/TARGET
  pack    replaces that archive by the inputs in that folder
Without a target, it takes all of them.";

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<(), String> {
    let mut arguments = env::args().skip(1);
    let (verb, action): (_, fn(&str) -> _) = match arguments.next().as_deref() {
        Some("unpack") => ("unpack", corpus::unpack),
        Some("pack") => ("pack", corpus::pack),
        _ => return Err(USAGE.to_owned()),
    };
    let all = TARGETS.map(|(target, _)| target);
    let named: Vec<String> = arguments.collect();
    if let Some(unknown) = named.iter().find(|name| !all.contains(&name.as_str())) {
        return Err(format!("there is no target {unknown:?}; the targets are {}", all.join(", ")));
    }
    for target in all.into_iter().filter(|target| named.is_empty() || named.iter().any(|name| name == target)) {
        action(target).map_err(|error| format!("cannot {verb} fuzz/corpus/{target}: {error}\n{USAGE}"))?;
    }
    Ok(())
}
