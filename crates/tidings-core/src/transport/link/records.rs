//! Carries a program's bytes on a connection that has become a stream.
//!
//! A record is up to 32 KiB behind their length, encrypted if the connection has a key. An empty record ends its direction, so
//! that a reader can tell the end from a cut.
//!
//! Protocol: `stream-records`.

use alloc::boxed::Box;
use core::fmt;

use super::noise::{Session, TAG_LEN};
use super::{Buffer, Layer, Link, LinkError, READ_AHEAD};

/// The most bytes of a program in one record. It bounds each of a stream's three buffers.
pub const MAX_RECORD_BYTES: usize = 32 << 10;
/// The length of a record's length prefix.
pub(super) const HEADER_LEN: usize = 2;

/// Both directions of a stream, without I/O.
pub struct Records {
    /// `None`: the connection has TLS, or no encryption.
    session: Option<Box<Session>>,
    incoming: Buffer,
    /// The rest of a record that did not fit the reader's buffer.
    unread: Buffer,
    outgoing: Buffer,
    /// How the peer's direction has ended, if it has.
    end: Option<Result<(), LinkError>>,
}

impl Link {
    /// Turns the connection into a stream, after the answer that accepts it has been read or written.
    ///
    /// # Errors
    /// Returns an error if the link has failed, or its handshake is not over.
    pub fn into_records(self) -> Result<Records, LinkError> {
        let session = match self.layer {
            Layer::Plaintext => None,
            Layer::Sealed(session) => Some(session),
            Layer::Greeting(_) => return Err(LinkError::NotOurTurn),
            Layer::Failed(error) => return Err(error),
        };
        if !self.decrypted.bytes().is_empty() {
            return Err(LinkError::Trailing);
        }
        Ok(Records { session, incoming: self.incoming, unread: self.decrypted, outgoing: Buffer::default(), end: None })
    }
}

impl Records {
    /// Queues the start of `bytes` as one record, and returns its length. Empty `bytes` end this direction.
    ///
    /// # Errors
    /// Returns an error if the session cannot encrypt any more.
    pub fn write(&mut self, bytes: &[u8]) -> Result<usize, LinkError> {
        let content = &bytes[..bytes.len().min(MAX_RECORD_BYTES)];
        let len = content.len() + self.tag_len();
        let (header, message) = self.outgoing.exact_space(HEADER_LEN + len).split_at_mut(HEADER_LEN);
        header.copy_from_slice(&u16::try_from(len).map_err(|_| LinkError::Corrupt)?.to_be_bytes());
        match &mut self.session {
            Some(session) => session.seal(content, message)?,
            None => message.copy_from_slice(content),
        }
        self.outgoing.advance(HEADER_LEN + len);
        Ok(content.len())
    }

    /// The bytes that wait to be written to the connection.
    #[must_use]
    pub fn unsent(&self) -> &[u8] {
        self.outgoing.bytes()
    }

    /// Reports that the first `count` bytes of [`Records::unsent`] were written.
    pub fn sent(&mut self, count: usize) {
        self.outgoing.consume(count);
    }

    /// Moves the peer's next bytes to `buffer`, which must not be empty, and returns their number: 0 at the end. Returns `None`
    /// if more must be read into [`Records::space`] first.
    ///
    /// # Errors
    /// Returns an error if a record is too long, or was altered. All later calls repeat it.
    pub fn read(&mut self, buffer: &mut [u8]) -> Result<Option<usize>, LinkError> {
        if !self.unread.bytes().is_empty() {
            return Ok(Some(self.unread.move_to(buffer)));
        }
        if let Some(end) = self.end {
            return end.map(|()| Some(0));
        }
        let read = self.read_record(buffer);
        if let Ok(Some(0)) | Err(_) = read {
            self.end = Some(read.map(drop));
        }
        read
    }

    /// Returns a buffer to read the connection into. It is never empty. Call [`Records::advance`] next.
    pub fn space(&mut self) -> &mut [u8] {
        let wanted = match self.incoming.bytes() {
            // The next record is probably as long as the last.
            [] => self.incoming.capacity().max(READ_AHEAD),
            begun => missing_of_record(begun) + READ_AHEAD,
        };
        self.incoming.exact_space(wanted)
    }

    /// Reports that `count` bytes were read into [`Records::space`].
    pub fn advance(&mut self, count: usize) {
        self.incoming.advance(count);
    }

    /// Frees the empty buffers that long records have left behind.
    pub fn shrink(&mut self) {
        for buffer in [&mut self.incoming, &mut self.unread, &mut self.outgoing] {
            buffer.shrink(2 * READ_AHEAD);
        }
    }

    fn read_record(&mut self, buffer: &mut [u8]) -> Result<Option<usize>, LinkError> {
        if self.incoming.bytes().len() < HEADER_LEN {
            return Ok(None);
        }
        let len = record_len(self.incoming.bytes());
        let content_len = len.checked_sub(HEADER_LEN + self.tag_len());
        let content_len = content_len.filter(|len| *len <= MAX_RECORD_BYTES).ok_or(LinkError::Corrupt)?;
        let Some(message) = self.incoming.bytes().get(HEADER_LEN..len) else { return Ok(None) };

        let fits = content_len <= buffer.len();
        let content = if fits { &mut buffer[..content_len] } else { self.unread.exact_space(content_len) };
        match &mut self.session {
            Some(session) => drop(session.open(message, content)?),
            None => content.copy_from_slice(message),
        }
        self.incoming.consume(len);
        if fits {
            return Ok(Some(content_len));
        }
        self.unread.advance(content_len);
        Ok(Some(self.unread.move_to(buffer)))
    }

    fn tag_len(&self) -> usize {
        if self.session.is_some() { TAG_LEN } else { 0 }
    }
}

impl fmt::Debug for Records {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Records").field("end", &self.end).finish_non_exhaustive()
    }
}

/// Returns how many bytes are known to be missing from the record that begins with `bytes`.
pub(super) fn missing_of_record(bytes: &[u8]) -> usize {
    record_len(bytes).saturating_sub(bytes.len())
}

/// Returns the length of the record that begins with `bytes`, with its header, as far as it is known.
pub(super) fn record_len(bytes: &[u8]) -> usize {
    HEADER_LEN + bytes.first_chunk().map_or(0, |header| usize::from(u16::from_be_bytes(*header)))
}
