use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::answer::Question;
use super::cause::Cause::{self, Drained, Failing, Refused, Restarted, Silent, Stopped};
use super::record::{Record, Sighting};
use super::row::{DAY, MINUTE, Millis, Row, SECOND};
use super::rows::{MAX_PER_SUBJECT, MAX_ROWS};
use super::survey::{Survey, SurveyedInstance};
use crate::health::report::{Incident, Report};

/// What the node `own` lists, its record, and the stored copy of that.
#[derive(Default)]
struct World {
    record: Record,
    now: Millis,
    members: BTreeMap<String, Sighting>,
    /// The members that offer `orders`, and why they do not serve it.
    orders: BTreeMap<&'static str, Option<Cause>>,
    file: BTreeMap<String, String>,
}

impl World {
    /// Each member's zone is its first letter.
    fn new(names: &[&str], orders: &[&'static str]) -> World {
        let orders = orders.iter().map(|name| (*name, None)).collect();
        let mut world = World { now: 20_000 * DAY, orders, ..World::default() };
        world.record.start("own", world.now);
        names.iter().chain(&["own"]).for_each(|name| world.live(name, 1));
        world.wait(MINUTE);
        world
    }

    fn live(&mut self, name: &str, run: u64) {
        let zone = Some(name[..1].into());
        let member = Sighting { name: name.into(), run, has_keys: true, zone, ..Sighting::default() };
        self.record.see(&member, self.now);
        self.members.insert(name.into(), member);
    }

    fn end(&mut self, name: &str, cause: Cause) {
        let member = self.members.get_mut(name).unwrap();
        member.end = Some((cause, self.now));
        self.record.see(member, self.now);
    }

    fn wait(&mut self, time: Millis) {
        self.look();
        self.now += time;
        self.look();
    }

    fn look(&mut self) {
        let mut survey = Survey::default();
        for (name, &cause) in &self.orders {
            let Some(has_ended) = self.members.get(*name).map(|member| member.end.is_some()) else { continue };
            let offer = SurveyedInstance {
                service: "orders".into(),
                id: "default".into(),
                cause,
                has_ended,
                ..Default::default()
            };
            survey.instances.insert((*name).into(), vec![offer]);
            survey.listed.insert("orders".into());
        }
        self.record.look(&Vec::from_iter(self.members.values().cloned()), &survey, self.now);
        self.store();
    }

    fn store(&mut self) {
        let keys = self.record.take_changes().unwrap_or_else(|| {
            self.file.clear();
            self.record.keys()
        });
        for key in keys {
            match self.record.entry(&key) {
                Some(value) => self.file.insert(key.to_string(), value),
                None => self.file.remove(&key.to_string()),
            };
        }

        let all = self.record.keys().into_iter().map(|key| (key.to_string(), self.record.entry(&key).unwrap()));
        assert!(self.file == all.collect(), "a change was not tracked");
    }

    fn pass_grace_period(&mut self) {
        self.wait(60 * MINUTE);
        self.members.retain(|_, member| member.end.is_none());
        self.look();
    }

    fn restart(&mut self, meanwhile: impl FnOnce(&mut BTreeMap<String, Sighting>)) {
        self.record.stop(self.now);
        self.store();
        meanwhile(&mut self.members);

        self.now += MINUTE;
        self.record = Record::default();
        self.file.iter().for_each(|(key, value)| self.record.restore(key, value).unwrap());
        self.record.start("own", self.now);
        self.wait(MINUTE);
    }

    fn forget(&mut self, name: &str) -> bool {
        self.record.forget(name, None, self.now)
    }

    fn ask(&self, question: Value) -> Value {
        json!(serde_json::from_value::<Question>(question).unwrap().answer(&self.record, self.now))
    }

    /// Returns a field of the first absence in each incident of a member, the latest first.
    fn each(&self, member: &str, field: &str) -> Value {
        let answer = self.ask(json!({"member": member}));
        answer["incidents"].as_array().unwrap().iter().map(|incident| incident["absences"][0][field].clone()).collect()
    }

    /// Returns how often a member was away in each of its incidents, the latest first.
    fn times(&self, member: &str) -> Vec<u64> {
        let answer = self.ask(json!({"member": member}));
        let times =
            |it: &Value| it["absences"].as_array().unwrap().iter().map(|it| it["times"].as_u64().unwrap()).sum();
        answer["incidents"].as_array().unwrap().iter().map(times).collect()
    }

    /// Returns the metric of `orders`, and the number of lost members.
    fn losses(&self) -> (Option<bool>, u64) {
        let alerts = self.record.losses().find_map(|(_, loss)| loss.alerts(self.now));
        (alerts, self.ask(json!({"limit": 0}))["lost_members"].as_u64().unwrap())
    }
}

#[test]
fn cause_follows_from_the_end_and_the_return() {
    for (end, run, before, after) in [
        (Stopped, 2, "stopped", "shut down cleanly"),
        (Refused, 2, "port-refused", "as after a kill"),
        (Refused, 1, "port-refused", "unreachable"),
        (Silent, 2, "silent", "as after a power loss"),
        (Silent, 1, "silent", "unreachable"),
    ] {
        let mut world = World::new(&["a"], &[]);
        world.end("a", end);
        world.pass_grace_period();
        assert_eq!(world.each("a", "cause"), json!([before]));

        world.live("a", run);
        world.restart(|_| ());
        assert!(world.each("a", "text").to_string().contains(after), "{after}");
        assert_eq!(world.each("a", "length_ms"), json!([60 * MINUTE]));
    }
}

#[test]
fn late_goodbye_corrects_a_death() {
    let mut world = World::new(&["a"], &[]);
    world.end("a", Silent);
    world.end("a", Stopped);
    assert_eq!(world.each("a", "cause"), json!(["stopped"]));
}

#[test]
fn report_explains_only_the_absence_that_it_covers() {
    // The absence lasts from second 100 to 120.
    for (paused, isolated, expected) in [
        (Some((101, 120)), None, "paused"),
        (Some((105, 109)), Some((100, 121)), "cut-off"),
        (Some((70, 95)), Some((125, 150)), "unreachable"),
    ] {
        let mut world = World::new(&["a"], &[]);
        let zero = world.now / SECOND - 100;
        world.end("a", Silent);
        world.wait(20 * SECOND);
        world.live("a", 1);

        world.wait(15 * MINUTE);
        let incident = |(from, until): (u64, u64)| Incident { ended: zero + until, seconds: until - from, times: 1 };
        let report = Report { paused: paused.map(incident), isolated: isolated.map(incident), ..Report::default() };
        world.record.read_reports(|_, _| Some(report.clone()), world.now);
        assert_eq!(world.each("a", "cause"), json!([expected]));
    }
}

#[test]
fn three_crashes_in_half_an_hour_are_a_loop_and_deploys_are_not() {
    for (end, pause, times) in [(Refused, 6, &[4][..]), (Restarted, 360, &[1, 1, 1, 1]), (Stopped, 6, &[1, 1, 1, 1])] {
        let mut world = World::new(&["a"], &[]);
        for run in 2..6 {
            world.end("a", end);
            world.live("a", run);
            world.wait(pause * SECOND);
            assert_eq!(world.record.crash_loops(world.now).count(), usize::from(end != Stopped && run >= 4));
        }
        assert_eq!(world.times("a"), times);
        assert_eq!(world.record.crash_loops(world.now + 10 * MINUTE).count(), 0);
    }
}

#[test]
fn incident_names_a_zone_only_if_all_share_it() {
    let mut world = World::new(&["a1", "a2", "a3", "a4", "b1"], &[]);
    for (name, cause, pause) in
        [("a1", Silent, 2), ("a2", Refused, 20), ("a3", Silent, 0), ("a4", Stopped, 1), ("b1", Silent, 0)]
    {
        world.end(name, cause);
        world.wait(pause * SECOND);
    }

    let answer = world.ask(json!({"trouble": true}));
    for (incident, zone, text) in
        [(0, None, "2 members went away together"), (1, Some("a"), "2 members of zone a went away together")]
    {
        let incident = &answer["incidents"][incident];
        assert!(incident["zone"].as_str() == zone && incident["text"].as_str().unwrap().starts_with(text), "{answer}");
    }
}

#[test]
fn crashes_in_turn_are_not_called_simultaneous() {
    let mut world = World::new(&["a", "b"], &[]);
    for name in ["a", "b"] {
        world.end(name, Refused);
        world.live(name, 2);
        world.wait(SECOND);
    }
    let text = world.ask(json!({}))["incidents"][0]["text"].to_string();
    assert!(text.contains("2 members went away in quick succession"), "{text}");
}

#[test]
fn deaths_during_own_trouble_are_marked() {
    let mut world = World::new(&["a", "b"], &[]);
    world.end("a", Silent);
    world.wait(MINUTE);
    world.end("b", Silent);
    world.wait(8 * SECOND);
    world.record.note_isolation(world.now);
    assert_eq!(["a", "b"].map(|name| world.each(name, "own_trouble")), [json!([false]), json!([true])]);
}

#[test]
fn isolation_casts_no_doubt_if_the_lost_members_were_really_down() {
    for (end, run, is_in_doubt) in
        [(Refused, None, false), (Silent, None, true), (Silent, Some(2), false), (Refused, Some(1), true)]
    {
        let mut world = World::new(&["a", "b", "c"], &[]);
        ["a", "b"].iter().for_each(|name| world.end(name, end));
        world.record.note_isolation(world.now + SECOND);
        world.wait(MINUTE);
        if let Some(run) = run {
            ["a", "b"].iter().for_each(|name| world.live(name, run));
        }
        assert_eq!(world.each("a", "own_trouble"), json!([is_in_doubt]), "{end:?} {run:?}");
    }
}

#[test]
fn flapping_check_is_one_incident() {
    let mut world = World::new(&["a"], &["a"]);
    for cause in [Some(Failing), None].repeat(50).into_iter().chain([Some(Drained)]) {
        world.orders.insert("a", cause);
        world.wait(MINUTE);
    }
    world.orders.clear();
    world.look();
    assert_eq!(world.each("a", "cause"), json!(["drained", "failing"]));
    assert_eq!(world.times("a"), [2, 50]);
}

#[test]
fn flapping_member_keeps_its_count_time_and_causes_and_pushes_nobody_out() {
    const TIMES: u64 = 5 * MAX_PER_SUBJECT as u64;
    let mut world = World::new(&["a", "b"], &[]);
    world.end("b", Refused);
    for run in 0..TIMES {
        world.now += MINUTE;
        world.end("a", if run % 10 == 0 { Silent } else { Refused });
        world.now += 2 * SECOND;
        world.live("a", run + 2);
    }
    world.restart(|_| ());

    assert_eq!(world.record.member_rows.about(("a", None)).count(), MAX_PER_SUBJECT);
    assert_eq!((world.times("a"), world.each("b", "cause")), (vec![TIMES], json!(["port-refused"])));
    let series = &world.ask(json!({"member": "a"}))["incidents"][0];
    assert_eq!(series["length_ms"], TIMES * 2 * SECOND);
    let causes = "100× restarted as after a power loss, 900× restarted as after a kill";
    assert_eq!(series["text"], format!("crash loop, 1000 times: {causes}"));
}

#[test]
fn many_flapping_members_push_no_lone_incident_out() {
    let mut world = World::new(&["a"], &[]);
    world.end("a", Refused);
    world.live("a", 2);
    for run in 1..=120 {
        world.now += MINUTE;
        for name in (0..100).map(|number| format!("flapping-{number}")) {
            world.live(&name, run);
            world.end(&name, Refused);
        }
    }
    assert!(world.record.member_rows.iter().count() < MAX_ROWS);
    assert_eq!((world.times("a"), world.times("flapping-0")[1]), (vec![1], 119));
}

#[test]
fn member_with_countless_instances_pushes_out_only_its_own_rows() {
    let absence = |member: &str, service: String, cause, is_over: bool| Row {
        until: is_over.then_some(20_000 * DAY),
        services: [service.into()].into(),
        instance: Some(if member.is_empty() { "" } else { "default" }.into()),
        ..Row::new(member, cause, 20_000 * DAY)
    };
    for is_over in [false, true] {
        let mut world = World::new(&[], &[]);
        let rows = &mut world.record.instance_rows;
        for (member, cause) in [("a", Drained), ("a", Failing), ("", Cause::Unserved)].repeat(20) {
            rows.add(absence(member, "orders".into(), cause, true));
        }
        for number in 0..MAX_ROWS {
            rows.add(absence("faulty", format!("job-{number}"), Failing, is_over));
            rows.add(absence("", format!("job-{number}"), Cause::Unserved, is_over));
        }

        assert_eq!(rows.iter().filter(|(_, row)| row.service() == "orders").count(), 60);
        assert!((MAX_ROWS / 2..=MAX_ROWS).contains(&rows.iter().count()), "the table is used, and bounded");
    }
}

#[test]
fn member_that_takes_countless_services_with_it_hides_no_other_loss() {
    let mut world = with_lost_service();
    world.live("faulty", 1);
    let instance = |number| SurveyedInstance { service: format!("job-{number:04}").into(), ..Default::default() };
    let mut survey = Survey::default();
    survey.instances.insert("faulty".into(), (0..1_100).map(instance).collect());
    for end in [None, Some((Refused, world.now + MINUTE))] {
        world.now += MINUTE;
        let faulty = Sighting { name: "faulty".into(), run: 1, end, has_keys: true, ..Sighting::default() };
        world.record.see(&faulty, world.now);
        world.record.look(&[faulty], &survey, world.now);
    }

    assert_eq!(world.record.losses().count(), 1_024);
    assert!(world.record.losses().any(|(service, _)| service == "orders"));
}

/// Ten times as many absences as the tables keep. To see the times, run this in a release build with `--nocapture`.
#[test]
#[expect(clippy::print_stdout, reason = "a measurement")]
fn full_history_stays_small() {
    for members in [1, 500] {
        let mut world = World::new(&[], &[]);
        let names = Vec::from_iter((0..members).map(|number| format!("web-{number}.eu-central-1.example.org")));
        for turn in 0..if cfg!(debug_assertions) { 8_000 } else { 70_000 } {
            let (name, from) = (&names[turn % members], world.now);
            world.now += 2 * SECOND;
            let row = Row {
                until: Some(from + SECOND),
                services: ["orders".into()].into(),
                ..Row::new(name, Restarted, from)
            };
            let why = Some(format!("HTTP 503 in request {turn}").into());
            let (cause, instance) =
                (if turn % 7 < 3 { Drained } else { Failing }, Some(format!("w{}", turn % 64).into()));
            world.record.instance_rows.add(Row { cause, instance, why, ..row.clone() });
            world.record.member_rows.add(row);
        }
        world.store();

        let stored: usize = world.file.iter().map(|(key, value)| key.len() + value.len()).sum();
        assert!(stored < 4_000_000, "{stored} bytes");
        for question in [json!({}), json!({"since_s": 0})] {
            let began = std::time::Instant::now();
            let answer = serde_json::from_value::<Question>(question.clone()).unwrap().answer(&world.record, world.now);
            let bytes = serde_json::to_string(&answer).unwrap().len();
            println!(
                "{members} members, {} entries of {stored} bytes: {question} has {bytes} bytes after {:?}",
                world.file.len(),
                began.elapsed()
            );
        }
    }
}

#[test]
fn stored_series_without_a_tally_shows_only_its_span() {
    let mut world = World::new(&["a"], &[]);
    let (from, until) = (world.now - 100 * SECOND, world.now - 19 * SECOND);
    let row = json!({"member": "a", "cause": "crash-loop", "from": from, "until": until, "repeats": 3});
    world.record.restore("member/0000000100", &row.to_string()).unwrap();

    assert_eq!((world.times("a"), world.each("a", "length_ms")), (vec![4], json!([null])));
    let series = &world.ask(json!({"member": "a"}))["incidents"][0];
    assert!(
        series["length_ms"].is_null() && series["text"].to_string().contains("only their span of 1m 21s"),
        "{series}"
    );
}

fn with_lost_service() -> World {
    let mut world = World::new(&["a", "b", "c"], &["a", "b"]);
    for (name, cause) in [("a", Silent), ("b", Stopped)] {
        world.end(name, cause);
        world.wait(3 * SECOND);
    }
    assert_eq!(world.losses(), (None, 0), "both are still listed");

    world.pass_grace_period();
    world.restart(|_| ());
    assert_eq!(world.losses(), (Some(true), 1));
    world
}

#[test]
fn forgetting_all_members_of_a_lost_service_leaves_a_zero_until_it_returns() {
    let mut world = with_lost_service();
    assert!(world.forget("a") && !world.forget("c"));
    assert_eq!(world.losses(), (Some(true), 0));
    assert!(world.forget("b"));
    world.wait(4 * DAY);
    assert_eq!(world.losses(), (Some(false), 0));

    world.orders.insert("c", None);
    world.look();
    assert_eq!(world.losses(), (None, 0));
}

#[test]
fn absence_stops_counting_once_its_member_is_forgotten() {
    let mut world = World::new(&["a", "b"], &[]);
    world.end("a", Silent);
    world.end("b", Silent);
    let incident = |world: &World| world.ask(json!({"trouble": true}))["incidents"][0].clone();

    world.forget("a");
    world.wait(MINUTE);
    assert_eq!((world.each("a", "ongoing"), world.each("a", "length_ms")), (json!([false]), json!([null])));
    assert_eq!(world.each("b", "ongoing"), json!([true]));
    let waiting = incident(&world);
    assert!(waiting["ongoing"] == true && waiting["length_ms"].as_u64() >= Some(MINUTE), "{waiting}");

    world.forget("b");
    let over = incident(&world);
    assert!(over["ongoing"] == false && over["length_ms"].is_null(), "{over}");
    assert!(over["text"].as_str().unwrap().ends_with("; no longer expected back"), "{over}");

    world.live("a", 2);
    assert!(world.each("a", "length_ms")[0].as_u64() >= Some(MINUTE), "a return gives it a length after all");
}

#[test]
fn filters_take_parts_of_names_only_if_asked_to() {
    let mut world = World::new(&["web-1", "web-10", "db"], &["db"]);
    for name in ["web-1", "web-10", "db"] {
        world.end(name, Silent);
    }
    for (question, expected) in [
        (json!({"member": "web"}), ""),
        (json!({"service": "ord"}), ""),
        (json!({"member": "WEB", "exact": false}), "web-1 web-10"),
        (json!({"member": "WEB-1", "exact": false}), "web-1"),
        (json!({"member": "d", "service": "ORD", "exact": false}), "db"),
        (json!({"member": "web", "service": "ord", "exact": false}), ""),
    ] {
        let answer = world.ask(question.clone());
        let absences = answer["incidents"].as_array().unwrap().iter().flat_map(|it| it["absences"].as_array().unwrap());
        let members = std::collections::BTreeSet::from_iter(absences.map(|it| it["member"].as_str().unwrap()));
        assert_eq!(Vec::from_iter(members).join(" "), expected, "{question}");
    }
}

#[test]
fn loss_lasts_72_hours_and_a_row_30_days_after_its_end() {
    let mut world = with_lost_service();
    for (hours, expected) in [(70, (Some(true), 1)), (2, (None, 1)), (27 * 24, (None, 1))] {
        world.wait(hours * 60 * MINUTE);
        assert_eq!(world.losses(), expected);
    }
    assert_eq!((world.each("a", "cause"), world.each("b", "cause")), (json!(["silent"]), json!([])));

    world.live("a", 2);
    world.wait(31 * DAY);
    assert_eq!(world.each("a", "cause"), json!([]));
}

#[test]
fn service_that_is_drained_or_withdrawn_at_the_last_moment_is_not_lost() {
    for (end, last_write, is_late) in
        [(Silent, Some(Drained), false), (Stopped, None, false), (Stopped, Some(Drained), true)]
    {
        let mut world = World::new(&["a"], &["a"]);
        world.end("a", end);
        if is_late {
            world.look();
        }
        world.orders = last_write.map(|cause| ("a", Some(cause))).into_iter().collect();
        world.pass_grace_period();
        assert_eq!(world.losses(), (None, 0), "{end:?} {last_write:?}");
    }
}

#[test]
fn service_is_not_lost_in_the_moment_before_its_hold_begins() {
    let mut world = World::new(&["a"], &["a"]);
    world.end("a", Stopped);
    let offer = SurveyedInstance {
        service: "orders".into(),
        id: "default".into(),
        cause: None,
        has_ended: true,
        ..Default::default()
    };
    let unlisted = Survey { instances: [("a".to_owned(), vec![offer])].into(), ..Survey::default() };
    world.record.look(&Vec::from_iter(world.members.values().cloned()), &unlisted, world.now + 100);

    world.wait(MINUTE);
    assert_eq!(world.losses(), (None, 0));
}

#[test]
fn member_that_vanishes_unseen_is_lost_only_if_nobody_was_left_to_see_it() {
    for (run_of_b, expected) in [(1, (None, 0)), (2, (Some(true), 1))] {
        let mut world = World::new(&["a", "b"], &["a"]);
        world.restart(|members| {
            members.remove("a");
            members.get_mut("b").unwrap().run = run_of_b;
        });
        assert_eq!((world.each("a", "cause"), world.losses()), (json!(["missing"]), expected));
    }
}

#[test]
fn restart_during_a_gap_is_not_called_a_crash() {
    let mut world = World::new(&["a"], &[]);
    world.record.note_gap(world.now);
    world.live("a", 2);
    assert_eq!(world.each("a", "cause"), json!(["restarted-unseen"]));
    assert_eq!(world.each("own", "cause"), json!(["gap", "started"]));
}

#[test]
fn steps_of_the_clock_change_no_length_and_destroy_nothing() {
    let mut world = with_lost_service();
    let length = world.each("a", "length_ms");
    for step in [400, -401].map(|days| days * DAY.cast_signed()) {
        world.now = world.now.saturating_add_signed(step);
        world.record.note_clock_step(step, world.now);
        world.look();
        assert_eq!(world.losses().0, Some(true));
    }
    assert_eq!(world.each("a", "length_ms"), length);
}

#[test]
fn deploys_and_long_names_evict_no_death_and_pages_miss_nothing() {
    for (count, length) in [(MAX_ROWS * 6 / 10, 8), (200, 10_000)] {
        let mut world = World::new(&["a"], &[]);
        world.end("a", Refused);
        for number in 0..count {
            let name = format!("{number:0length$}");
            world.now += if number % 50 == 0 { MINUTE } else { 0 };
            world.live(&name, 1);
            world.end(&name, Stopped);
        }
        world.members.retain(|_, member| member.end.is_none());
        world.look();

        let rows = world.record.member_rows.iter().count();
        assert!(rows <= MAX_ROWS && rows * length < 2_000_000, "{rows}");
        assert_eq!(world.each("a", "cause"), json!(["port-refused"]));

        let (mut listed, mut before) = (0, json!(u64::MAX));
        while !before.is_null() {
            let mut page = world.ask(json!({"before_ms": before, "limit": 15}));
            listed += page["incidents"].as_array().unwrap().iter().map(|it| it["total"].as_u64().unwrap()).sum::<u64>();
            before = page["next_before_ms"].take();
        }
        assert_eq!(listed, rows as u64);
    }
}

/// `b` has stopped for good, and `a` has served `orders` alone for four days since.
fn with_retired_member() -> World {
    let mut world = World::new(&["a", "b", "c"], &["a", "b"]);
    world.end("b", Stopped);
    world.pass_grace_period();
    world.wait(4 * DAY);
    world
}

fn starts_of_outages(world: &World) -> Vec<Millis> {
    let rows = world.record.instance_rows.iter().map(|(_, row)| row);
    rows.filter(|row| row.cause == Cause::Unserved).map(|row| row.from).collect()
}

#[test]
fn clean_restart_is_no_outage_while_its_keys_are_under_way() {
    let mut world = with_retired_member();
    world.end("a", Stopped);
    world.wait(58 * SECOND);
    world.orders.remove("a");
    world.live("a", 2);
    world.wait(3 * SECOND);

    world.orders.insert("a", None);
    world.wait(MINUTE);
    assert_eq!(starts_of_outages(&world), [0; 0]);
}

#[test]
fn stop_that_the_service_outlived_begins_no_outage() {
    let mut world = with_retired_member();
    world.members.get_mut("a").unwrap().is_drained = true;
    world.orders.insert("a", Some(Drained));
    world.end("a", Stopped);
    world.wait(2 * MINUTE);
    assert_eq!(starts_of_outages(&world), [0; 0]);

    let mut world = with_retired_member();
    let stopped_at = world.now;
    world.end("a", Stopped);
    world.wait(2 * MINUTE);
    assert_eq!(starts_of_outages(&world), [stopped_at]);
}

#[test]
fn outage_is_not_dated_by_a_death_that_the_service_outlived() {
    let mut world = World::new(&["a", "b", "c"], &["a", "b"]);
    world.end("b", Silent);
    world.wait(30 * MINUTE);
    let last_served = world.now;
    world.members.get_mut("a").unwrap().is_drained = true;
    world.orders.insert("a", Some(Drained));
    world.end("a", Stopped);
    world.wait(2 * MINUTE);
    assert_eq!(starts_of_outages(&world), [last_served]);
}

#[test]
fn absence_of_an_instance_ends_if_its_member_is_no_longer_known() {
    let mut world = World::new(&["a", "b"], &["a", "b"]);
    world.orders = [("a", Some(Failing)), ("b", Some(Drained))].into();
    world.wait(MINUTE);
    world.record.expect_nobody();
    world.restart(|members| members.retain(|name, _| name == "own"));

    assert_eq!(world.ask(json!({"since_s": 0}))["incidents"], json!([]));
    assert_eq!(world.each("a", "length_ms"), json!([MINUTE]));
    assert!(world.each("a", "text").to_string().contains("missed the rest"));
}

#[test]
fn merged_kills_are_a_crash_loop_only_if_they_were_close_together() {
    const TIMES: u64 = 2 * MAX_PER_SUBJECT as u64;
    let mut world = World::new(&["a"], &[]);
    let kill = |world: &mut World, run, pause| {
        world.now += pause;
        world.end("a", Refused);
        world.live("a", run);
    };
    (0..TIMES).for_each(|run| kill(&mut world, run + 2, 60 * MINUTE));
    world.restart(|_| ());

    let answer = world.ask(json!({"member": "a", "limit": 500})).to_string();
    assert!(answer.contains("restarted, 201 times"), "{answer}");
    assert!(!answer.contains("crash loop") && !answer.contains("crash-loop"), "{answer}");

    (0..TIMES).for_each(|run| kill(&mut world, TIMES + run + 2, MINUTE));
    assert_eq!(world.each("a", "cause")[0], "crash-loop");
    assert!(world.times("a")[0] >= TIMES);
}

#[test]
fn present_is_one_page() {
    let mut world = World::new(&[], &[]);
    for name in (0..600).map(|number| format!("web-{number}")) {
        world.now += MINUTE;
        world.live(&name, 1);
        world.end(&name, Refused);
    }
    world.now += MINUTE;
    let answer = world.ask(json!({"since_s": 0}));
    assert_eq!((answer["incidents"].as_array().unwrap().len(), &answer["next_before_ms"]), (600, &Value::Null));
}

#[test]
fn instance_that_the_first_look_finds_is_no_successor() {
    let mut world = World { now: DAY, orders: [("a", Some(Cause::Lapsed)), ("b", None)].into(), ..World::default() };
    world.record.start("own", world.now);
    for name in ["a", "b", "own"] {
        world.live(name, 1);
    }
    world.wait(MINUTE);
    world.end("a", Stopped);
    world.pass_grace_period();
    assert!(world.record.instance_rows.open(("a", Some(("orders", "default")))).is_some());
}
