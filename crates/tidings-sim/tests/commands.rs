//! What the command took in the first released version, it still takes.

use std::path::Path;

use tidings_harness::lost_from_help;

#[test]
fn each_command_and_flag_is_still_taken() {
    let program = Path::new(env!("CARGO_BIN_EXE_tidings-sim"));
    let lost = lost_from_help(program, include_str!("released/help.txt")).expect("the help can be read");
    assert!(lost.is_empty(), "{lost:#?}");
}
