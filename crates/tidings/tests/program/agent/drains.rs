//! Tests of `tidings drain` and `undrain`.

use std::{fs, thread};

use serde_json::Value;

use super::Agent;
use super::checks::{Service, answer};
use super::instances::{PLAIN, TWO, published, states, waits_for};
use crate::support::eventually;

#[test]
fn every_host_shows_why_an_instance_a_service_or_a_host_is_drained() {
    let one = Agent::start("one", &[&TWO[..], &["--set", "service.mail=h:25"]].concat());
    let two = Agent::joining("two", &one, &["--set", "service.orders=h:80"]);
    waits_for(&one, "blue serving, green serving, default serving");

    one.run(&["drain", "orders", "blue", "--reason", "deploy"]).done();
    waits_for(&two, "blue drained deploy, green serving, default serving");
    assert_eq!(published(&two, PLAIN), "127.0.0.1:82");

    one.run(&["drain", "ORDERS", "--reason", "index"]).done();
    waits_for(&two, "blue drained deploy, green drained index, default serving");
    assert_eq!([published(&two, PLAIN), published(&two, "service.mail")], [Value::Null, "h:25".into()]);
    assert!(one.run(&["undrain", "orders"]).err.contains("'tidings undrain orders blue'"));

    one.run(&["drain", "--force", "--reason", "new\x1b[2Jkernel"]).done();
    waits_for(&two, "blue drained deploy, green drained new\x1b[2Jkernel, default serving");
    for command in [&["members"][..], &["services", "orders"]] {
        let table = two.run(command).out;
        assert!(table.contains("kernel") && !table.contains('\x1b'), "{table}");
    }

    assert_eq!(one.run(&["undrain"]).code, Some(0));
    assert_eq!(states(&one), "blue drained deploy, green serving, default serving");
    one.set("mode", "maintenance");
    assert_eq!(states(&one), "blue drained deploy, green drained, default serving");
}

#[test]
fn mistakes_are_refused_and_change_nothing() {
    let one = Agent::start("one", &TWO);
    for command in ["drain", "undrain"] {
        one.run(&[command, "oders"]).failed(1, &["unknown-service", "tidings services"]);
        one.run(&[command, "orders", "red"]).failed(1, &["unknown-instance", "blue, green"]);
        one.run(&[command, "orders", ""]).failed(1, &["1 to 63"]);
    }
    one.run(&["drain", "orders", "blue", "--reason", &"x".repeat(201)]).failed(1, &["shorten"]);
    one.call("PUT", "/v1/drain?id=blue", b"").is_problem(400, "bad-query", "needs a service");
    one.call("PUT", "/v1/drain?name=orders", b"").is_problem(400, "bad-query", "service");
    one.call("PUT", "/v1/drain", b"").is_problem(409, "last-instance", "--force");
    one.run(&["drain", "orders"]).failed(1, &["last-instance"]);

    let misspelt = one.run(&["set", "mode", "maintainance"]);
    assert!(misspelt.code == Some(0) && misspelt.err.contains("drains nothing"), "{misspelt:?}");
    assert!(one.notice("mode-misspelt").is_some());
    one.run(&["set", "mode", "main"]).done();
    one.run(&["drain"]).failed(1, &["other-mode"]);
    one.run(&["undrain"]).done();
    assert_eq!((&*states(&one), published(&one, "mode")), ("blue serving, green serving", "main".into()));

    one.run(&["drain", "orders", "blue"]).done();
    one.run(&["drain", "orders", "green"]).failed(1, &["last-instance"]);
}

#[test]
fn drain_outlasts_renewals_reloads_and_its_registration() {
    let settings = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    let one = Agent::start("one", &["--config", settings.path().to_str().unwrap()]);
    let reload = |text: &str| {
        fs::write(&settings, text).unwrap();
        assert_eq!(one.run(&["reload", "--settings"]).code, Some(0));
    };
    one.set("service.orders?ttl_s=600", "h:80");
    one.run(&["drain", "orders", "--force"]).done();

    one.set("service.orders?ttl_s=600", "h:80");
    reload("key_values.'service.Orders' = 'h:80'");
    assert_eq!([published(&one, PLAIN), published(&one, "service.Orders")], [Value::Null, Value::Null]);
    assert_eq!((&*states(&one), &one.get("/v1/keys/service.orders")["value"]), ("default drained", &"h:80".into()));

    reload("");
    one.set("service.orders?ttl_s=0.05", "h:80");
    waits_for(&one, "* left still drained");
    assert_eq!(one.get("/v1/services/orders")["total"], 0, "a retired service must raise no alert");
    one.run(&["undrain", "orders"]).done();
    assert_eq!(states(&one), "");
}

#[test]
fn undrained_instance_serves_only_after_a_new_probe() {
    let service = Service::new();
    let check = service.check("timeout = '1h'").replace("here", "h:80");
    let one = thread::scope(|scope| {
        scope.spawn(|| answer(service.probe(), 200));
        Agent::start("one", &["--checks", &check])
    });
    waits_for(&one, "default serving");
    one.run(&["drain", "orders", "default", "--force"]).done();
    answer(service.probe(), 200);
    let _begun_before = service.probe();
    assert_eq!(states(&one), "default drained");

    let undrain = |wait| one.run(&["undrain", "orders", "default", "--wait", wait]);
    undrain("10ms").failed(1, &["no result yet"]);
    answer(service.probe(), 503);
    eventually("the failure", || states(&one).find("failing"));
    undrain("10ms").failed(1, &["does not serve", "503"]);

    answer(service.probe(), 200);
    undrain("1m").done();
    assert_eq!(published(&one, PLAIN), "h:80");
}

#[cfg(feature = "data-dir")]
mod stored {
    use std::time::Duration;

    use rustix::process::Signal;

    use super::*;
    use crate::agent::data_dir::{Directory, FULL};
    use crate::support::http_client;

    const INSTANCES: [(&str, &str, &str); 2] =
        [("blue", "agent.instance.orders/blue", "h:1"), ("default", PLAIN, "h:2")];

    #[test]
    fn full_disk_refuses_a_drain() {
        let directory = Directory::new();
        directory.agent(&TWO).run(&["drain", "orders", "blue"]).done();
        let one = directory.limited_agent(FULL, &TWO);
        for command in [&["drain", "--force"][..], &["drain", "orders", "--force"], &["undrain", "orders", "blue"]] {
            one.run(command).failed(1, &["not-stored"]);
        }
        assert_eq!(states(&one), "blue drained, green serving");
    }

    /// `tests/data-dirs/README.md` says how the sample was made.
    #[test]
    fn sample_keeps_its_instances_and_drains() {
        let directory = Directory::from_sample("1-drains");
        let flags = "--remember-services --service-hold 100years --set agent.instance.orders/red=10.0.0.1:83";
        let one = directory.agent(&Vec::from_iter(flags.split(' ')));
        waits_for(
            &one,
            "blue drained deploy, green drained kernel, red drained kernel, gone left still drained: retired",
        );
        let stock = one.get("/v1/services/stock?ids=true")["instances"].take();
        let fields = |instance: &Value| ["id", "state", "address"].map(|field| instance[field].clone());
        assert_eq!(
            [fields(&stock[0]), fields(&stock[1])],
            [["w1", "held", "10.0.0.2:81"], ["w2", "held", "10.0.0.2:82"]]
        );

        assert_eq!(one.run(&["undrain"]).code, Some(0));
        waits_for(&one, "blue drained deploy, red drained, green serving, gone left still drained: retired");
        assert_eq!([published(&one, PLAIN), published(&one, "service.web")], ["10.0.0.1:82", "10.0.0.1:80"]);
        assert_eq!(
            fields(&one.get("/v1/services/mail?ids=true")["instances"][0]),
            ["default", "drained", "10.0.0.1:25"]
        );
        assert_eq!(published(&one, "agent.drain.mail/*"), "full spool");
    }

    #[test]
    fn a_few_kills_undo_no_drain() {
        kill_among_drains(3);
    }

    #[test]
    #[ignore = "the step `kills` runs it"]
    fn hundred_kills_undo_no_drain() {
        kill_among_drains(100);
    }

    fn kill_among_drains(kills: u64) {
        let directory = Directory::new();
        let mut one = directory.agent(&[]);
        INSTANCES.iter().for_each(|(_, key, address)| one.set(&format!("{key}?ttl_s=3600"), address));

        for kill in 0..kills {
            INSTANCES
                .iter()
                .for_each(|(id, ..)| _ = one.call("PUT", &format!("/v1/drain?service=orders&id={id}&force=true"), b""));
            let api = one.api();
            let acknowledged = thread::scope(|scope| {
                let renew = |(_, key, address): &(_, _, &str)| {
                    succeeds("PUT", &format!("{api}/v1/keys/{key}?ttl_s=3600"), address)
                };
                scope.spawn(move || INSTANCES.iter().cycle().all(renew));
                let drains = scope.spawn(|| toggle_drains(&api));
                thread::sleep(Duration::from_millis(10 + kill * 37 % 90));
                one.process.signal(Signal::KILL);
                drains.join().unwrap()
            });

            drop(one);
            one = directory.agent(&[]);
            for ((id, _, address), is_drained) in INSTANCES.into_iter().zip(acknowledged) {
                let Some(is_drained) = is_drained else { continue };
                let expected = format!("{id} {}", if is_drained { "drained" } else { "serving" });
                assert!(states(&one).contains(&expected), "kill {kill}: {} lacks {expected}", states(&one));
                assert!(!is_drained || published(&one, PLAIN) != address, "kill {kill}");
            }
        }
    }

    /// Returns whether each instance was drained when the agent stopped answering, unless its request was under way.
    fn toggle_drains(api: &str) -> [Option<bool>; 2] {
        let mut is_drained = [Some(true); 2];
        for (position, (id, ..)) in INSTANCES.into_iter().enumerate().cycle() {
            let drains = is_drained[position].take() == Some(false);
            let url = format!("{api}/v1/drain?service=orders&id={id}&force=true");
            if !succeeds(if drains { "PUT" } else { "DELETE" }, &url, "") {
                break;
            }
            is_drained[position] = Some(drains);
        }
        is_drained
    }

    /// Returns `false` if the agent is gone.
    fn succeeds(method: &str, url: &str, body: &str) -> bool {
        let request = ureq::http::Request::builder().method(method).uri(url).body(body).unwrap();
        http_client().run(request).inspect(|response| assert_eq!(response.status(), 200, "{url}")).is_ok()
    }
}
