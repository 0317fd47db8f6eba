//! Parses server-sent events, as defined by the HTML standard, from chunks of any size.

/// Maximum size of an event. An event can hold two values, and JSON may escape each character to six bytes.
pub(super) const MAX_BYTES: usize = 4 << 20;

/// A parsed server-sent event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Event {
    /// The event type, from the `event` field.
    pub(crate) name: String,
    pub(crate) data: String,
    /// The event's own `id` field. It is not inherited from earlier events.
    pub(crate) id: Option<String>,
}

/// An incremental parser for an event stream.
#[derive(Debug, Default)]
pub(crate) struct Parser {
    line: Vec<u8>,
    /// Whether the last byte was a carriage return, so that CRLF counts as one line ending.
    after_return: bool,
    name: String,
    data: String,
    id: Option<String>,
    last_id: Option<String>,
}

/// Why a stream cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NotEvents {
    /// An event exceeds [`MAX_BYTES`].
    TooLarge,
    NotUtf8,
}

impl Parser {
    /// Returns the id from which to resume after a reconnect. Blocks with an id but no data count too.
    pub(crate) fn last_id(&self) -> Option<&str> {
        self.last_id.as_deref()
    }

    /// Feeds `bytes` to the parser and returns the events that they complete.
    pub(crate) fn take(&mut self, bytes: &[u8]) -> Result<Vec<Event>, NotEvents> {
        let mut events = Vec::new();
        for &byte in bytes {
            match byte {
                b'\n' if self.after_return => self.after_return = false,
                b'\n' | b'\r' => {
                    self.after_return = byte == b'\r';
                    let line = std::mem::take(&mut self.line);
                    events.extend(self.take_line(str::from_utf8(&line).map_err(|_| NotEvents::NotUtf8)?));
                }
                _ if self.line.len() + self.data.len() >= MAX_BYTES => return Err(NotEvents::TooLarge),
                _ => {
                    self.after_return = false;
                    self.line.push(byte);
                }
            }
        }
        Ok(events)
    }

    fn take_line(&mut self, line: &str) -> Option<Event> {
        if line.is_empty() {
            let id = self.id.take();
            // Commit the id only at the end of the event, so that a truncated event is requested again.
            self.last_id = id.clone().or(self.last_id.take());
            let (name, mut data) = (std::mem::take(&mut self.name), std::mem::take(&mut self.data));
            // Remove the line feed after the last data line.
            data.pop();
            return (!data.is_empty()).then_some(Event { name, data, id });
        }
        let (field, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            "event" => self.name = value.to_string(),
            "data" => self.data.extend([value, "\n"]),
            "id" if !value.contains('\0') => self.id = Some(value.to_string()),
            // Ignore comments, whose field name is empty, and `retry`: the client has its own backoff.
            _ => (),
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(name: &str, data: &str, id: Option<&str>) -> Event {
        Event { name: name.into(), data: data.into(), id: id.map(Into::into) }
    }

    const STREAM: &[u8] = b": hello\n\nid: 7-1\nevent: member-live\ndata: {\"a\":1}\n\nid:7-2\r\nevent:key-changed\r\n\
        data: one\r\ndata:  two\r\n\r\ndata: \xc3\xbc\r\rid: 7-9\n\nevent: nothing\n\nretry: 5\nother\n\nid: 8-1\ndata: cut o";

    #[test]
    fn sse_parser_handles_any_chunk_size() {
        let expected = [
            event("member-live", "{\"a\":1}", Some("7-1")),
            event("key-changed", "one\n two", Some("7-2")),
            event("", "ü", None),
        ];
        for size in 1..STREAM.len() {
            let mut parser = Parser::default();
            let events: Vec<Event> = STREAM.chunks(size).flat_map(|piece| parser.take(piece).unwrap()).collect();
            assert_eq!(events, expected, "in pieces of {size}");
            assert_eq!(parser.last_id(), Some("7-9"));
        }
    }

    #[test]
    fn invalid_event_stream_is_refused() {
        assert_eq!(Parser::default().take(b"data: \xff\n"), Err(NotEvents::NotUtf8));
        let mut parser = Parser::default();
        assert_eq!(parser.take(&vec![b'x'; MAX_BYTES]), Ok(Vec::new()));
        assert_eq!(parser.take(b"x"), Err(NotEvents::TooLarge));
        let lines = b"data: x\n".repeat(MAX_BYTES / 2);
        assert_eq!(Parser::default().take(&lines), Err(NotEvents::TooLarge));
    }
}
