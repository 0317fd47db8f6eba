use std::net::Ipv4Addr;
use std::sync::mpsc::{Sender, channel};

use super::*;

const OLD: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
const NEW: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2));

/// A resolver each of whose lookups takes the next result that the test sends.
struct Scripted {
    resolver: Resolver,
    /// Far ahead of the real clock, so that lookups take no time.
    now: Instant,
    results: Sender<Result<Vec<IpAddr>, Failure>>,
}

impl Scripted {
    fn new() -> Scripted {
        let (results, queue) = channel();
        let queue = Mutex::new(queue);
        let look_up = move |_: &str| queue.lock().unwrap().recv().unwrap_or(Err(Failure::Denied));
        Scripted { resolver: Resolver::new(Arc::new(look_up)), now: Instant::now() + MAX_IDLE, results }
    }

    /// Queries `db` after some seconds. Returns whether the query waits, and the addresses after the lookup's `result`.
    async fn query(&mut self, seconds: u64, result: Result<IpAddr, Failure>) -> (bool, Option<Vec<IpAddr>>) {
        self.now += Duration::from_secs(seconds);
        let before = self.resolver.published("db", self.now);
        assert!(before.lookup_began.is_some(), "a lookup is due");

        self.results.send(result.map(|ip| vec![ip])).unwrap();
        let mut host = self.resolver.lock(self.now).entries["db"].host.subscribe();
        host.wait_for(|host| host.lookup_began.is_none()).await.unwrap();
        (
            before.is_pending(self.now),
            self.resolver.published("db", self.now).addresses(self.now).map(|ips| ips.to_vec()),
        )
    }
}

fn servfail() -> Result<IpAddr, Failure> {
    Err(Failure::NameServers(String::new()))
}

#[tokio::test]
async fn idle_name_outlives_failing_name_servers() {
    let mut names = Scripted::new();
    assert_eq!(names.query(0, servfail()).await.1, None);
    names.query(1, Ok(OLD)).await;
    for idle in [135, 7_200] {
        assert_eq!(names.query(idle, servfail()).await.1, Some(vec![OLD]));
    }
    assert_eq!(names.resolver.failing(names.now, |_| true), [(Duration::from_hours(2), "db".to_owned())]);

    assert_eq!(names.resolver.failing(names.now + IN_USE, |_| true), []);
    assert_eq!(names.query(MAX_IDLE.as_secs(), servfail()).await.1, None);
}

#[tokio::test]
async fn denied_name_keeps_its_address_for_an_hour() {
    let mut names = Scripted::new();
    assert_eq!(names.query(0, Err(Failure::Denied)).await.1, Some(vec![]));
    names.query(1, Ok(OLD)).await;
    for (seconds, expected) in [(10, vec![OLD]), (3_590, vec![OLD]), (10, vec![])] {
        assert_eq!(names.query(seconds, Err(Failure::Denied)).await.1, Some(expected));
    }
    assert_eq!(names.query(1, servfail()).await.1, Some(vec![]));
    assert_eq!(names.query(1, Ok(NEW)).await.1, Some(vec![NEW]));
}

#[tokio::test]
async fn ip_version_whose_lookup_fails_keeps_its_address_for_an_hour() {
    let v6 = IpAddr::from(std::net::Ipv6Addr::LOCALHOST);
    for (lost, working) in [(OLD, v6), (v6, OLD)] {
        let mut names = Scripted::new();
        names.query(0, Ok(lost)).await;
        for seconds in [10, 3_590] {
            assert_eq!(names.query(seconds, Ok(working)).await.1, Some(vec![working, lost]));
        }
        assert_eq!(names.resolver.failing(names.now, |_| true), [(Duration::from_secs(3_590), "db".to_owned())]);

        assert_eq!(names.query(10, Ok(working)).await.1, Some(vec![working]));
        assert_eq!(names.resolver.failing(names.now, |_| true), []);
    }
}

#[tokio::test]
async fn queries_wait_briefly_for_a_new_or_stale_name_but_not_for_a_busy_one() {
    let mut names = Scripted::new();
    assert_eq!(names.query(0, Ok(OLD)).await, (true, Some(vec![OLD])));
    assert_eq!(names.query(10, Ok(OLD)).await, (false, Some(vec![OLD])));
    assert_eq!(names.query(15, Ok(NEW)).await, (true, Some(vec![NEW])));

    assert!((0..100).all(|_| names.resolver.published("slow", names.now).is_pending(names.now)));
    assert_eq!(Arc::strong_count(&names.resolver.look_up), 2, "one lookup is under way");
    names.now += 2 * MAX_IDLE;
    assert!(!names.resolver.published("slow", names.now).is_pending(names.now));
}

#[tokio::test]
async fn published_names_crowd_out_no_check_and_yield_when_idle() {
    let resolver = Resolver::new(Arc::new(|_| Ok(vec![OLD])));
    let _all_permits = [(); MAX_LOOKUPS].map(|()| resolver.permits.try_acquire().unwrap());
    let now = Instant::now();
    let entry = |number: usize| (number.to_string(), Entry { queried: Some(now), ..Entry::default() });
    resolver.lock(now).entries.extend((0..MAX_NAMES).map(entry));

    assert!(!resolver.published("one-more", now).is_pending(now));
    let answer = async {
        while !resolver.resolve("checked").await.has_address(now) {
            tokio::task::yield_now().await;
        }
    };
    timeout_at(now + IN_USE / 2, answer).await.expect("the check gets its answer");

    let now = now + IN_USE;
    assert!(resolver.published("one-more", now).is_pending(now));
    assert!(resolver.published("checked", now).has_address(now));
}

#[tokio::test]
async fn name_that_nobody_has_asked_for_outlives_failing_name_servers() {
    let mut names = Scripted::new();
    for result in [servfail(), Ok(OLD), Ok(NEW)] {
        names.results.send(result.map(|ip| vec![ip])).unwrap();
    }

    // A failure is retried after a minute, and an answer is renewed after an hour.
    for (seconds, expected) in [(0, None), (59, None), (1, Some(OLD)), (3_599, Some(OLD)), (1, Some(NEW))] {
        names.now += Duration::from_secs(seconds);
        names.resolver.prepare(["db".to_owned()].into(), names.now).await;
        assert_eq!(
            names.resolver.lock(names.now).entries["db"].host.borrow().last_addresses.first().copied(),
            expected
        );
        assert_eq!(names.resolver.failing(names.now, |_| true), [], "no query has needed it");
    }
    assert_eq!(names.query(600, servfail()).await.1, Some(vec![NEW]));
}

#[tokio::test]
async fn name_that_no_instance_has_any_more_makes_room() {
    let names = Scripted::new();
    names.results.send(Ok(vec![OLD])).unwrap();
    names.resolver.prepare(["db".to_owned()].into(), names.now).await;

    names.resolver.prepare([].into(), names.now).await;
    assert!(names.resolver.lock(names.now + IN_USE).entries.is_empty());
}
