//! Prints where the released version is, for scripts that compare with it.

use std::env;
use std::io::Write as _;
use std::process::ExitCode;

use anyhow::{Result, bail};
use tidings_program::{released_program, released_source};

const USAGE: &str = "usage: tidings-released source|program
  source   writes the files of the released commit to the build folder
  program  builds its tidings binary there
Each prints the path.";

fn main() -> ExitCode {
    match path() {
        Ok(path) => {
            let _ = writeln!(std::io::stdout(), "{path}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn path() -> Result<String> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    Ok(match &*arguments.iter().map(String::as_str).collect::<Vec<_>>() {
        ["source"] => released_source()?.display().to_string(),
        ["program"] => released_program()?.path().display().to_string(),
        _ => bail!("{USAGE}"),
    })
}
