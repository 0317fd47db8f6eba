//! Guarantee 11: messages.

use std::time::Duration;

use tidings_core::{Message, MessageError, NodeId};

use crate::campaigns::users::Guarantee;
use crate::campaigns::users::history::History;
use crate::campaigns::users::settings::{Reader, SMALL_INBOX};
use crate::runtime::elapsed;

/// All messages in the order in which they were sent. A message's body begins with its index.
#[derive(Default)]
pub(in super::super) struct Mail(Vec<Sent>);

struct Sent {
    from: usize,
    /// `None` for a broadcast or a query.
    to: Option<usize>,
    at: Duration,
    body: String,
    is_acknowledged: bool,
    /// Whether its receiver read a later message of the same sender first.
    was_overtaken: bool,
    readers: Vec<usize>,
}

impl Mail {
    /// Returns whether a process has sent itself more at once than the half of a small inbox that one member may fill.
    fn overfills_own_inbox(&self, index: usize) -> bool {
        let Sent { from, to, at, .. } = self.0[index];
        let burst = self.0[..=index].iter().filter(|sent| sent.from == from && sent.to == to && sent.at == at);
        to == Some(from) && burst.map(|sent| sent.body.len()).sum::<usize>() > SMALL_INBOX / 2
    }
}

impl History {
    /// Records a message that is about to be sent, and returns its index and body.
    pub(in super::super) fn note_sent(&mut self, from: usize, to: Option<&NodeId>, length: usize) -> (usize, String) {
        let index = self.mail.0.len();
        let body = format!("{index:<length$}");
        let receiver = to.map_or("all", NodeId::name);
        self.trace(format_args!("{} sends message {index} to {receiver}", self.processes[from]));
        self.mail.0.push(Sent {
            from,
            to: to.and_then(|to| self.by_id.get(to).copied()),
            at: elapsed(),
            body: body.clone(),
            is_acknowledged: false,
            was_overtaken: false,
            readers: Vec::new(),
        });
        (index, body)
    }

    /// Checks the result of a `send`.
    pub(in super::super) fn check_sent(&mut self, index: usize, result: Result<(), MessageError>) {
        self.mail.0[index].is_acknowledged = result.is_ok();
        let sent = &self.mail.0[index];
        let Err(error) = result else { return };
        let are_running = sent.to.iter().chain([&sent.from]).all(|process| self.processes[*process].is_running());
        // "In a healthy cluster, `send` to a running member succeeds if the inbox has room."
        let is_unread = sent.to.is_some_and(|to| self.processes[to].habits.reader != Reader::Prompt);
        let may_be_full = (is_unread || self.mail.overfills_own_inbox(index)) && self.settings.is_short_of_room();
        if are_running && !may_be_full && self.is_healthy_since(sent.at) {
            let text = format!("could not send message {index} in a healthy cluster: {error}");
            self.violate(Guarantee::Messages, sent.from, text);
        }
    }

    pub(in super::super) fn check_received(&mut self, me: usize, message: &Message) {
        let from = self.by_id.get(&message.from).copied();
        let matches = |sent: &Sent| Some(sent.from) == from && sent.body == message.body;
        let Some(index) = self.mail.0.iter().rposition(matches) else {
            return self.violate(Guarantee::Messages, me, format_args!("reads what {} never sent", message.from));
        };
        let sent = &self.mail.0[index];
        if sent.readers.contains(&me) {
            self.violate(Guarantee::Messages, me, format_args!("reads message {index} twice"));
        }
        if sent.to.is_some_and(|to| to != me) {
            self.violate(Guarantee::Messages, me, format_args!("reads message {index}, which is for another member"));
        }
        let mut later = self.mail.0[index + 1..].iter().filter(|later| later.from == sent.from && later.to == sent.to);
        self.mail.0[index].was_overtaken = later.any(|later| later.readers.contains(&me));
        self.mail.0[index].readers.push(me);
        self.check_broadcast_read(me, index);
    }

    /// Checks that the acknowledged messages to `me` have arrived, and in order.
    pub(super) fn check_inbox(&self, me: usize) {
        for (index, sent) in self.mail.0.iter().enumerate() {
            if sent.to != Some(me) || !sent.is_acknowledged {
                continue;
            }
            if sent.readers.is_empty() && self.processes[me].readings.is_inbox_empty {
                self.violate(Guarantee::Messages, me, format_args!("never got message {index}, which it acknowledged"));
            }
            if sent.was_overtaken {
                self.violate(Guarantee::Messages, me, format_args!("read message {index} after a later one"));
            }
        }
    }
}
