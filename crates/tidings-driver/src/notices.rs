//! Lasting problems with the node's host, each logged when it appears or changes.

use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use tracing::warn;

/// A problem that lasts until the operator or the host mends it.
#[derive(Clone, Debug)]
pub struct Notice {
    /// The kind of problem.
    pub topic: Topic,
    /// The problem and its cause.
    pub text: String,
    /// When the problem was first seen.
    pub since: Instant,
}

/// A kind of problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Topic {
    /// A stable identifier.
    pub code: &'static str,
    /// The remedy.
    pub advice: &'static str,
}

/// The present problems, at most one for each topic.
#[derive(Debug, Default)]
pub(crate) struct Notices(Mutex<Vec<Notice>>);

impl Notices {
    /// Records the topic's present problem, or that it has none.
    pub(crate) fn set(&self, now: Instant, topic: Topic, problem: Option<String>) {
        let mut notices = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(text) = problem else {
            notices.retain(|notice| notice.topic != topic);
            return;
        };
        match notices.iter_mut().find(|notice| notice.topic == topic) {
            Some(notice) if notice.text == text => return,
            Some(notice) => notice.text.clone_from(&text),
            None => notices.push(Notice { topic, text: text.clone(), since: now }),
        }
        drop(notices);
        warn!("{text}; {}", topic.advice);
    }

    pub(crate) fn all(&self) -> Vec<Notice> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
