//! The keys of a restarted or drained member arrive late over a thin link. That is no withdrawal.

use serde_json::json;
use tidings_driver::core::Lifetime;
use tidings_services::internal::Lookup;
use tidings_sim::LinkConfig;

use crate::cases::reads;
use crate::problems::lists;
use crate::site::{OBSERVER, Site};

/// `a` has stopped. When it starts, it publishes 300 values of 1 kB, and then what `last_keys` has.
fn before_restart(seed: u64, last_keys: &[(&str, &str)]) -> Site {
    let mut site = Site::small(seed);
    site.write("a", "service.mail", Some("a:25"), Lifetime::Forever);
    site.run(3.0);
    site.stop("a");
    for number in 0..300 {
        site.store("a", &format!("large.{number}"), Some(&"x".repeat(1_000)));
    }
    for (key, value) in last_keys {
        site.store("a", key, Some(value));
    }
    site
}

fn restart_behind_thin_link(site: &mut Site) {
    let mut links = LinkConfig::default();
    links.bandwidth = 100_000 / 8;
    site.sim.set_links(links);
    site.sim.restart("a");
}

fn is_listed(site: &Site) -> bool {
    matches!(site.catalogue().service("mail"), Lookup::Found(instances) if !instances.is_empty())
}

/// Checks that `mail` stays listed until the last key of `a` has arrived, which must take long. The link recovers
/// after 20 s, since the rest would only take time. Returns for how many seconds `a` was live without its instance.
fn stays_listed_meanwhile(site: &mut Site) -> f64 {
    let (began, mut lacked_for) = (site.now(), 0.0);
    while site.observer().member("a").is_none_or(|a| !a.is_live() || a.get("large.299").is_none()) {
        assert!(is_listed(site) && site.now() < began + 600_000, "after {} ms", site.now() - began);
        site.run(0.5);
        if site.observer().member("a").is_some_and(|a| a.is_live() && a.get("service.mail").is_none()) {
            lacked_for += 0.5;
        }
        if site.now() > began + 20_000 {
            site.sim.set_links(LinkConfig::default());
        }
    }
    assert!(site.now() > began + 20_000, "the link is too fast");
    lacked_for
}

#[test]
fn instance_is_held_until_its_key_arrives() {
    // The key is late in about one seed of three.
    let mut runs = crate::random::seeds(0..20).map(|seed| {
        let mut site = before_restart(seed, &[("service.mail", "a:25")]);
        restart_behind_thin_link(&mut site);
        let lacked_for = stays_listed_meanwhile(&mut site);
        for _ in 0..100 {
            site.run(0.1);
            assert!(is_listed(&site));
        }
        let history = site.ask(json!({})).to_string();
        assert!(!history.contains("withdrawn"), "{history}");
        reads(&site, json!({"service": "mail", "since_s": 0}), &[]);

        // A short key may overtake the long ones. The history allows it 10 s.
        let was_late = history.contains("had late keys");
        assert!(if was_late { lacked_for > 9.0 } else { lacked_for < 11.0 }, "after {lacked_for} s: {history}");
        was_late
    });
    assert!(runs.any(|was_late| was_late));

    // Seeds that were asked for all run.
    if std::env::var_os("HISTORY_SEEDS").is_some() {
        runs.for_each(drop);
    }
}

#[test]
fn restored_instance_is_held_likewise() {
    let mut site = before_restart(2, &[("service.mail", "a:25")]);
    site.run(2.0);
    let saved = site.catalogue().save();
    site.stop(OBSERVER);
    site.sim.restart(OBSERVER);
    site.run(0.1);
    site.catalogue().restore(saved);
    site.run(10.0);

    restart_behind_thin_link(&mut site);
    stays_listed_meanwhile(&mut site);
}

#[test]
fn instance_goes_once_all_keys_have_arrived_without_it() {
    let mut site = before_restart(1, &[]);
    restart_behind_thin_link(&mut site);
    stays_listed_meanwhile(&mut site);
    site.run(5.0);
    assert!(!is_listed(&site));
    assert!(site.ask(json!({"service": "mail"})).to_string().contains("removed: its member no longer offers it"));
}

#[test]
fn drain_ends_the_wait() {
    let mut site = before_restart(1, &[("mode", "maintenance")]);
    // Storing them again puts them after the drain.
    for number in 0..300 {
        site.store("a", &format!("large.{number}"), Some(&"x".repeat(1_000)));
    }
    restart_behind_thin_link(&mut site);
    while site.observer().member("a").is_none_or(|a| a.get("mode").is_none()) {
        site.run(0.1);
    }
    site.run(0.2);
    assert!(!is_listed(&site) && site.observer().member("a").is_some_and(|a| a.get("large.299").is_none()));
}

#[test]
fn member_that_restarts_without_its_service_goes_after_3_s_however_much_it_writes() {
    for writes in [false, true] {
        let mut site = Site::small(1);
        site.write("a", "service.mail", Some("a:25"), Lifetime::Forever);
        site.run(3.0);
        site.stop("a");
        site.sim.restart("a");
        while !site.observer().member("a").is_some_and(|a| a.is_live()) {
            site.run(0.01);
        }

        for step in 0..310 {
            if writes {
                site.store("a", "load", Some(&step.to_string()));
            }
            site.run(0.01);
        }
        assert!(!is_listed(&site), "{writes}");
    }
}

/// Returns the site once the history calls the key of `mail` late, or `None` if that key overtakes the long values first.
fn with_late_key(seed: u64) -> Option<Site> {
    let mut site = before_restart(seed, &[("service.mail", "a:25")]);
    restart_behind_thin_link(&mut site);
    // On a full link, the member may be suspected, or seen late. The history waits 10 s from its last return.
    let began = site.now();
    while !site.ask(json!({"service": "mail"})).to_string().contains("keys-late") {
        if site.observer().member("a").is_some_and(|a| a.is_live() && a.get("service.mail").is_some()) {
            return None;
        }
        assert!(site.now() < began + 60_000, "{}", site.ask(json!({})));
        site.run(1.0);
    }
    Some(site)
}

#[test]
fn member_that_dies_before_its_keys_arrive_takes_its_service_with_it() {
    let mut site = (1..10).find_map(with_late_key).expect("the key is late in about every second run");
    reads(&site, json!({"service": "mail", "since_s": 0}), &["keys late*"]);
    lists(&site, &[]);

    site.sim.crash("a");
    site.run(60.0);
    assert!(is_listed(&site));
    lists(&site, &["mail has no serving instance", "a is dead"]);
}

#[test]
fn drain_whose_list_is_late_is_no_withdrawal() {
    // Until the drain, only `orders` has a list.
    for (service, id) in [("mail", "*"), ("mail", "default"), ("orders", "*")] {
        let mut site = Site::small(1);
        site.write("a", "service.mail", Some("a:25"), Lifetime::Forever);
        site.run(3.0);
        let causes = |site: &Site| {
            let answer = site.ask(json!({"member": "a", "service": service, "since_s": 8}));
            let absences =
                answer["incidents"].as_array().unwrap().iter().flat_map(|it| it["absences"].as_array().unwrap());
            Vec::from_iter(absences.map(|it| it["cause"].as_str().unwrap().to_owned()))
        };
        let instances = if service == "mail" { 1 } else { 2 };

        let drain = format!("agent.drain.{service}/{id}");
        site.write_alone("a", &format!("service.{service}"), None);
        site.write_alone("a", &drain, Some("upgrade"));
        site.run(3.0);
        assert_eq!(causes(&site), vec!["drained"; instances], "{drain}");
        site.write("a", &drain, Some("upgrade"), Lifetime::Forever);
        site.run(3.0);
        assert_eq!(causes(&site), vec!["drained"; instances], "{drain}");

        // The drain's key stays, and must not hide a removal.
        site.write("a", "service.mail", None, Lifetime::Forever);
        site.run(3.0);
        assert_eq!(causes(&site).contains(&"withdrawn".to_owned()), service == "mail", "{drain}");
    }
}
