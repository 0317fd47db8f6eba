//! Logs the status of a check. A failure is no warning while its instance is drained or starting, as in any deploy.

use tidings_services::internal::keys::{RAISE_TIMEOUT, Role, STARTING_TIME, TIMED_OUT, classify};
use tidings_services::internal::registry::Registrations;
use tokio::time::Instant;
use tracing::{info, warn};

use super::health::Status;

pub(super) struct StatusLog {
    logged: Status,
    /// Why the logged failure was to be expected.
    excuse: Option<&'static str>,
    /// When the check was added or its instance undrained, unless it has passed since.
    starting_since: Option<Instant>,
}

impl StatusLog {
    pub(super) fn starting(now: Instant) -> StatusLog {
        StatusLog { logged: Status::Unknown, excuse: None, starting_since: Some(now) }
    }

    /// Logs a change of the status, and a failure that has outlasted its excuse. The probe belongs to `round`.
    pub(super) fn note(
        &mut self,
        key: &str,
        status: &Status,
        round: u64,
        registrations: Option<&Registrations>,
        now: Instant,
    ) {
        let excuse = match status {
            Status::Failing(_) => self.excuse(key, round, registrations, now),
            Status::Unknown | Status::Passing(_) => None,
        };
        if *status == self.logged && excuse == self.excuse {
            return;
        }

        match (status, excuse) {
            (Status::Unknown, _) => {}
            (Status::Passing(_), _) => {
                self.starting_since = None;
                info!(key, "the check passes, and its key is published");
            }
            (Status::Failing(reason), Some(excuse)) => {
                info!(key, reason, "the check fails while its instance is {excuse}")
            }
            (Status::Failing(reason), None) if reason.starts_with(TIMED_OUT) => {
                warn!(key, reason, "the check fails, and its key is not published; {RAISE_TIMEOUT}");
            }
            (Status::Failing(reason), None) => warn!(key, reason, "the check fails, and its key is not published"),
        }
        self.logged = status.clone();
        self.excuse = excuse;
    }

    fn excuse(
        &self,
        key: &str,
        round: u64,
        registrations: Option<&Registrations>,
        now: Instant,
    ) -> Option<&'static str> {
        let (service, Role::Address(id)) = classify(key)? else { return None };
        let drains = registrations.map(Registrations::drains).unwrap_or_default();
        if drains.keys().any(|scope| scope.covers(&service, id)) {
            return Some("drained");
        }
        // The drain may have ended so lately that this log has not been restarted. It may even end between the two reads,
        // so the round is read last.
        let is_undrained = registrations.is_some_and(|it| it.round(key) != round);
        if is_undrained || now - self.starting_since? < STARTING_TIME { Some("starting") } else { None }
    }
}

#[cfg(test)]
mod tests {
    use tidings_services::internal::registry::{Input, Registry, Scope};
    use tidings_tokio::{Cluster, Lifetime};

    use super::*;

    #[tokio::test]
    async fn probe_from_before_the_end_of_a_drain_is_excused() {
        let cluster = Cluster::builder("one").listen("127.0.0.1:0").start().await.unwrap();
        let registrations = Registrations::new(&cluster, Registry::default());
        let (key, drain) = ("service.orders", Scope::Instance("orders".into(), "default".into()).key());
        registrations.handle(&[Input::Checks(&[key.to_owned()])]).unwrap();
        let round = registrations.round(key);

        let now = Instant::now();
        let mut log = StatusLog::starting(now);
        log.note(key, &Status::Passing("host:1".to_owned()), round, Some(&registrations), now);
        let excuse = || log.excuse(key, round, Some(&registrations), now);
        assert_eq!(excuse(), None);

        registrations.set(&drain, "", Lifetime::Forever).unwrap();
        assert_eq!(excuse(), Some("drained"));
        registrations.delete(&drain).unwrap();
        assert_eq!(excuse(), Some("starting"));
    }

    #[test]
    fn start_excuses_an_instance_for_a_minute() {
        let began = Instant::now();
        let mut log = StatusLog::starting(began);
        for (after, excuse) in [(STARTING_TIME / 2, Some("starting")), (STARTING_TIME, None)] {
            log.note("service.orders", &Status::Failing("refused".to_owned()), 0, None, began + after);
            assert_eq!(log.excuse, excuse);
        }
        assert_eq!(log.excuse("disk", 0, None, began), None);
    }
}
