//! The command `replay`: replays a node's recording step by step. If only another version can replay the recording, the
//! command prints what it holds instead.

mod summary;

use std::error::Error;
use std::fmt::Display;
use std::fs;
use std::process::ExitCode;

use tidings_core::internal::record::{Escaped, Recording, ReplayedStep, Transcript};
use tidings_core::{Instant, invariants};
use tidings_driver::internal::command_line;
use tidings_sim::internal::PacketText;
use tidings_sim::record::{self, End, ReadError};

use crate::cli::ReplayArgs;
use crate::say::say;

pub(crate) fn run(args: &ReplayArgs) -> Result<ExitCode, Box<dyn Error>> {
    let bytes = fs::read(&args.file).map_err(|error| format!("{}: {error}", args.file.display()))?;
    let of_file = |error| format!("{}: {error}", args.file.display());
    let transcript = Transcript::new(&bytes).map_err(of_file)?;
    let recording = Recording::new(&bytes);
    match record::summary(&bytes) {
        Ok(summary) => {
            summary::introduce(&summary);
            if args.verbose {
                summary::show_settings(&summary);
            }
            if args.verbose || recording.is_err() {
                summary::show_members(&summary);
            }
        }
        Err(error) => say!("{}", of_file(error)),
    }
    let mut recording = match recording {
        Ok(recording) => recording,
        Err(error) => return show_recorded(args, transcript, shown_from(args), &error, bytes.len()),
    };
    let mut node = recording.start();
    let shown_from = shown_from(args);
    let (mut steps, mut last, mut differing) = (0, None, 0_u64);
    loop {
        let step = match recording.next_step() {
            Ok(Some(step)) => step,
            Ok(None) => break,
            Err(error @ ReadError::IncompatibleInput { step, .. }) => {
                return show_recorded(args, transcript, shown_from.max(step), &error, bytes.len());
            }
            Err(error) => {
                say!("{steps} steps matched the recording; then");
                return Err(error.into());
            }
        };
        let is_shown = step.number >= shown_from;
        if is_shown || step.output.is_none() {
            // Print the step before feeding it, in case the node panics.
            show_input(step.number, step.at, &step.input, step.input.packet());
        }
        if step.output.is_none() {
            say!("    no outputs recorded: the node panicked on this input, or the recording ends here");
        }
        let fed = step.feed(&mut node);
        if is_shown {
            show(&fed);
        }
        if let Some(difference) = step.difference(&fed) {
            say!("{difference}");
            fed.packets.iter().for_each(|packet| say!("    now sent: {}", Escaped(PacketText(packet))));
            differing += 1;
            if !args.keep_going {
                return Ok(ExitCode::FAILURE);
            }
        }
        if args.invariants {
            invariants::check(&node)
                .map_err(|violation| format!("after step {}: {}", step.number, Escaped(violation)))?;
        }
        (steps, last) = (step.number, Some(step.at));
    }
    let until = last.map_or_else(String::new, |at| format!(" until {at:?}"));
    match differing {
        0 => say!("{steps} steps{until}: all outputs match the recording"),
        _ => say!("{steps} steps{until}, {differing} of them with different outputs"),
    }
    tell_end(recording.end(), bytes.len());
    Ok(if differing == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Shows the steps of a recording that this version cannot replay, from `shown_from` on, and how to replay it.
fn show_recorded(
    args: &ReplayArgs,
    mut recording: Transcript<'_>,
    shown_from: u64,
    why: &ReadError,
    len: usize,
) -> Result<ExitCode, Box<dyn Error>> {
    let shown = show_steps(&mut recording, shown_from, len);
    say!("{}: {why}", args.file.display());
    if let Some(commit) = recording.replayed_by()
        && let Some(replay) =
            command_line("cargo run --release -p tidings-sim -- replay", &[], &[&args.file.to_string_lossy()])
    {
        say!("    git checkout {commit}");
        say!("    {replay}");
    }
    shown?;
    Ok(ExitCode::FAILURE)
}

fn show_steps(recording: &mut Transcript<'_>, shown_from: u64, len: usize) -> Result<(), ReadError> {
    let (mut steps, mut last) = (0, None);
    while let Some(step) = recording.next_step()? {
        if step.number >= shown_from {
            show_input(step.number, step.at, &step.input, step.packet);
            match &step.outputs {
                Some(outputs) => outputs.lines().for_each(|line| say!("    {line}")),
                None => say!("    no outputs recorded"),
            }
        }
        (steps, last) = (step.number, Some(step.at));
    }
    let until = last.map_or_else(String::new, |at| format!(" until {at:?}"));
    let shown = if shown_from == u64::MAX { "; --verbose shows them" } else { "" };
    say!("{steps} steps{until} are recorded{shown}");
    tell_end(recording.end(), len);
    Ok(())
}

/// Returns the number of the first step to print.
fn shown_from(args: &ReplayArgs) -> u64 {
    args.from.unwrap_or(if args.verbose { 0 } else { u64::MAX })
}

fn tell_end(end: End, len: usize) {
    if let End::Truncated { at_byte } = end {
        let rest = len - at_byte;
        say!("the recording is truncated: its last {rest} bytes, from byte {at_byte}, are not a complete record");
    }
}

fn show_input(number: u64, at: Instant, input: &impl Display, packet: Option<&[u8]>) {
    say!("step {number} at {at:?}: {input}");
    if let Some(packet) = packet {
        say!("    received: {}", Escaped(PacketText(packet)));
    }
}

fn show(fed: &ReplayedStep) {
    fed.output.to_string().lines().for_each(|line| say!("    {line}"));
    fed.packets.iter().for_each(|packet| say!("    sent: {}", Escaped(PacketText(packet))));
}
