//! A node that writes the time to a key at regular intervals, and notes how old the others' values are.

use std::future::poll_fn;
use std::mem;
use std::task::Poll;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

use super::Member;
use super::bulk::CHUNK_KEY;
use crate::wire::report::Note;
use crate::wire::trial::{Window, time_until};

/// The key that holds the timestamp. Key and value take 17 bytes together.
pub(super) const KEY: &str = "t";

/// Writes timestamps and samples the age of other members' values. It reports only after the window, so that measuring
/// costs little under a quota.
pub(super) struct Writer {
    writes: Interval,
    reads: Interval,
    window: Window,
    others: usize,
    /// The time of the last step.
    now: SystemTime,
    ages: Vec<u64>,
    lags: Vec<u64>,
}

/// What the node must do next.
pub(super) enum Step {
    /// Set [`KEY`] to this value.
    Write(String),
    /// Call [`Writer::look_at`] for each other member.
    Read,
}

impl Writer {
    /// Returns `None` if the member does not write.
    pub(super) fn of(member: &Member) -> Option<Writer> {
        let window = member.window.filter(|_| member.role.writes)?;
        let (start, warm_up) = (Instant::now(), time_until(window.begin));
        // Spread the members' steps evenly over the period.
        let phase = member.index as f64 / member.nodes as f64;
        let every = |period: Duration| {
            let first = (warm_up.div_duration_f64(period) + phase).fract();
            let mut ticks = interval_at(start + period.mul_f64(first), period);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
            ticks
        };
        Some(Writer {
            writes: every(member.role.period),
            reads: every(member.role.read_period.unwrap_or(member.role.period)),
            window,
            others: member.nodes - 1,
            now: SystemTime::now(),
            ages: Vec::new(),
            lags: Vec::new(),
        })
    }

    /// Returns how many other members the cluster has.
    pub(super) fn others(&self) -> usize {
        self.others
    }

    /// Waits until the next step is due, and returns it.
    pub(super) async fn next(&mut self) -> Result<Step> {
        let is_write = poll_fn(|context| match self.writes.poll_tick(context) {
            Poll::Ready(_) => Poll::Ready(true),
            Poll::Pending => self.reads.poll_tick(context).map(|_| false),
        })
        .await;

        self.now = SystemTime::now();
        if self.now >= self.window.end && !self.ages.is_empty() {
            Note::Ages(mem::take(&mut self.ages)).tell()?;
            Note::Lags(mem::take(&mut self.lags)).tell()?;
        }
        let micros = self.now.duration_since(SystemTime::UNIX_EPOCH)?.as_micros();
        Ok(if is_write { Step::Write(micros.to_string()) } else { Step::Read })
    }

    /// Notes the age of another member's values, which `get` looks up.
    pub(super) fn look_at<'a>(&mut self, get: impl Fn(&str) -> Option<&'a str>) {
        if !(self.window.begin..self.window.end).contains(&self.now) {
            return;
        }
        let age = |key| {
            let written = SystemTime::UNIX_EPOCH + Duration::from_micros(get(key)?.parse().ok()?);
            u64::try_from(self.now.duration_since(written).unwrap_or_default().as_millis()).ok()
        };
        self.ages.extend(age(KEY));
        self.lags.extend(age(CHUNK_KEY));
    }
}
