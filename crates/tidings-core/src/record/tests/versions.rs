//! Recordings as versions with other fields and variants would write them.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use cbor4ii::core::Value;

use super::super::encoding::{Series, decode};
use super::super::file::{Writer, encode_start};
use super::super::reader::Reader;
use super::recording;
use crate::Instant;
use crate::record::internal::{StepText, Transcript};
use crate::record::{ReadError, ReplayError, play, replay, summary};

type Fields = Vec<(Value, Value)>;

/// Calls `change` on every map in `value`.
fn visit(value: &mut Value, change: &impl Fn(&mut Fields)) {
    match value {
        Value::Array(values) => values.iter_mut().for_each(|value| visit(value, change)),
        Value::Map(fields) => {
            change(fields);
            fields.iter_mut().for_each(|(_, value)| visit(value, change));
        }
        _ => {}
    }
}

/// Writes the recording anew, with `change` applied to every struct and variant of its checkpoint and its steps.
fn changed(change: impl Fn(&mut Fields)) -> Vec<u8> {
    let original = recording();
    let change = |mut value: Value| {
        visit(&mut value, &change);
        value
    };
    let (mut reader, mut writer) = (Reader::new(&original).unwrap(), Writer::after_checkpoint());
    let node = decode(&Series::default().decompress(reader.checkpoint).unwrap()).unwrap();
    let mut bytes = encode_start(&summary(&original).unwrap(), &change(node)).unwrap();
    while let Some(step) = reader.next_step().unwrap() {
        let (at, input): (Instant, Value) = decode(step.input).unwrap();
        writer.input(&mut bytes, at, &change(input)).unwrap();
        writer.output(&mut bytes, &change(decode(&step.outputs.unwrap()).unwrap())).unwrap();
    }
    assert_ne!(bytes, original, "nothing was changed");
    bytes
}

fn text(name: &str) -> Value {
    Value::Text(name.into())
}

fn renamed(old: &str, new: &str) -> Vec<u8> {
    changed(|fields| fields.iter_mut().filter(|field| field.0 == text(old)).for_each(|field| field.0 = text(new)))
}

fn transcript(bytes: &[u8]) -> Vec<StepText<'_>> {
    let mut transcript = Transcript::new(bytes).unwrap();
    core::iter::from_fn(|| transcript.next_step().unwrap()).collect()
}

fn steps() -> u64 {
    replay(&recording()).unwrap().steps
}

#[test]
fn unknown_fields_and_the_order_of_fields_do_not_matter() {
    // Fields of the node's state, of an input, of the outputs, and of an event.
    for beside in ["hash_seed", "via", "timeout", "node"] {
        let bytes = changed(|fields| {
            if fields.iter().any(|field| field.0 == text(beside)) {
                fields.push((text("new"), Value::Array([text("field")].into())));
                fields.reverse();
            }
        });
        assert_eq!(replay(&bytes).unwrap().steps, steps(), "{beside}");
    }
}

#[test]
fn field_with_a_default_may_be_missing() {
    let bytes = changed(|fields| fields.retain(|field| field.0 != text("gossip_count") && field.0 != text("pinned")));
    assert_eq!(replay(&bytes).unwrap().steps, steps());
}

#[test]
fn state_that_differs_too_much_leaves_the_summary_and_the_steps() {
    let (original, bytes) = (recording(), renamed("hash_seed", "salt"));
    let error = play(&bytes).unwrap_err();
    assert_eq!(error, ReadError::IncompatibleCheckpoint { why: "missing field `hash_seed`".into() });
    assert_eq!((summary(&bytes), transcript(&bytes)), (summary(&original), transcript(&original)));
}

#[test]
fn unknown_event_is_a_difference_that_shows_its_fields() {
    let bytes = renamed("node-joined", "node-waved\u{202e}");
    let Err(ReplayError::Differs(difference)) = replay(&bytes) else { panic!("the events are others") };
    assert!(difference.recorded.contains(r#"{"node-waved\u{202e}":{"node":["b",1,"#), "{difference}");
    assert_eq!(play(&bytes).unwrap().steps, steps());
    let outputs: Vec<String> = transcript(&bytes).into_iter().filter_map(|step| step.outputs).collect();
    assert!(outputs.len() as u64 == steps() && outputs.contains(&difference.recorded));
}

#[test]
fn unknown_input_ends_the_replay_but_not_the_transcript() {
    let bytes = renamed("Accept", "Knock");
    let error = play(&bytes).unwrap_err();
    assert!(matches!(error, ReadError::IncompatibleInput { step: 1, .. }), "{error}");
    assert!(error.to_string().contains("unknown variant `Knock`"), "{error}");
    let shown = transcript(&bytes);
    assert_eq!((&*shown[0].input, shown.len() as u64), (r#"{"Knock":{"from":{"V4":[127,0,0,1]}}}"#, steps()));
}
