//! A minimal client for the agent's event stream.

use std::io::{BufRead, BufReader};
use std::net::TcpStream;

use serde_json::Value;

use super::specification;
use super::{Agent, head};

pub(crate) struct Stream(BufReader<TcpStream>);

/// One block of the event stream, ended by an empty line.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Frame {
    pub(crate) comment: Option<String>,
    pub(crate) event: Option<String>,
    pub(crate) id: Option<String>,
    pub(crate) data: Value,
}

impl Frame {
    /// Returns the sequence number in the frame's id.
    pub(crate) fn sequence(&self) -> u64 {
        self.id.as_ref().unwrap().split_once('-').unwrap().1.parse().unwrap()
    }
}

impl Stream {
    /// Opens a stream with `query` and extra `headers`, each of which must end in CRLF.
    pub(crate) fn open(agent: &Agent, query: &str, headers: &str) -> Stream {
        Stream::open_at(agent, &format!("/v1/events{query}"), headers)
    }

    pub(crate) fn open_at(agent: &Agent, path: &str, headers: &str) -> Stream {
        // HTTP/1.0 avoids chunked encoding.
        let mut stream = agent.send(&format!("GET {path} HTTP/1.0\r\nhost: localhost\r\n{headers}\r\n"));
        let (status, head) = head(&mut stream);
        assert_eq!(status, 200, "{head}");
        assert!(head.contains("content-type: text/event-stream\r\n"), "{head}");
        assert!(head.contains("cache-control: no-store\r\n"), "{head}");
        Stream(stream)
    }

    /// Reads the next frame, or returns `None` at the end of the stream.
    pub(crate) fn frame(&mut self) -> Option<Frame> {
        let mut frame = Frame::default();
        loop {
            let mut line = String::new();
            if self.0.read_line(&mut line).unwrap() == 0 {
                return None;
            }
            let line = line.strip_suffix('\n').unwrap();
            match line.split_once(": ") {
                None if line.is_empty() => return Some(frame),
                Some(("", comment)) => frame.comment = Some(comment.to_string()),
                Some(("event", event)) => frame.event = Some(event.to_string()),
                Some(("id", id)) => frame.id = Some(id.to_string()),
                Some(("data", data)) => frame.data = serde_json::from_str(data).unwrap(),
                _ => panic!("{line:?}"),
            }
        }
    }

    /// Reads the next event, skipping comments, and validates it against the OpenAPI document.
    pub(crate) fn event(&mut self) -> Option<Frame> {
        loop {
            let frame = self.frame()?;
            let Some(event) = &frame.event else { continue };
            specification::is_event(event, &frame.data);
            assert!(frame.id.is_some(), "{frame:?}");
            return Some(frame);
        }
    }

    /// Reads until an event of kind `event` satisfies `wanted`, and returns it.
    pub(crate) fn waits_for(&mut self, event: &str, wanted: impl Fn(&Value) -> bool) -> Frame {
        loop {
            let frame = self.event().unwrap_or_else(|| panic!("the stream ended without {event}"));
            if frame.event.as_deref() == Some(event) && wanted(&frame.data) {
                return frame;
            }
        }
    }
}
