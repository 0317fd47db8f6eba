use tidings_tokio::{Cluster, Tokio};
use tokio::time::{sleep, timeout};

use super::survey::{State, survey};
use super::*;

const HOUR: Duration = Duration::from_hours(1);
const PATIENCE: Duration = Duration::from_mins(1);

async fn eventually(what: &str, is_true: impl Fn() -> bool) {
    let wait = async {
        while !is_true() {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(PATIENCE, wait).await.unwrap_or_else(|_| panic!("never: {what}"));
}

async fn observer() -> (Cluster, Catalogue) {
    let cluster = Cluster::builder("observer").start().await.unwrap();
    let catalogue = Catalogue::start::<Tokio>(&cluster.to_any(), HOUR);
    eventually("an answer", || catalogue.is_conclusive()).await;
    (cluster, catalogue)
}

async fn join(name: &str, seed: &Cluster, keys: &[(&str, &str)]) -> Cluster {
    let builder = Cluster::builder(name).seeds([seed.local_addr()]);
    builder.key_values(keys.iter().copied()).start().await.unwrap()
}

/// Waits for these instances, written as `MEMBER=ADDRESS`, with `(held)` after those that are.
async fn lists(catalogue: &Catalogue, service: &str, expected: &[&str]) {
    let describe = |instance: &Instance| {
        format!("{}={}{}", instance.member, instance.address, if instance.is_held { " (held)" } else { "" })
    };
    let is_listed = || match catalogue.service(service) {
        Lookup::Found(instances) => instances.iter().map(describe).eq(expected.iter().copied()),
        _ => false,
    };
    eventually(&format!("{service} has {expected:?}"), is_listed).await;
}

#[tokio::test]
async fn names_match_in_any_letter_case() {
    let (cluster, catalogue) = observer().await;
    let _a = join("Web-A", &cluster, &[("service.orders", "10.0.0.1:80")]).await;
    lists(&catalogue, "oRDERs", &["Web-A=10.0.0.1:80"]).await;

    let _b = join("b", &cluster, &[("service.Orders", "[fd00::2]:81")]).await;
    lists(&catalogue, "orders", &["Web-A=10.0.0.1:80", "b=[fd00::2]:81"]).await;

    for (asked, name) in [("wEB-a", "Web-A"), ("B", "b")] {
        assert!(matches!(catalogue.member(asked), Lookup::Found(member) if member.name() == name), "{asked}");
    }
    assert_eq!(catalogue.member("c"), Lookup::Unknown);
}

#[tokio::test]
async fn service_without_instances_is_known_until_its_keys_are_gone() {
    let (cluster, catalogue) = observer().await;
    cluster.set("service.name", "shop").unwrap();
    cluster.set("service.", "10.0.0.1:80").unwrap();
    cluster.set("agent.failing.service.mail", "refused").unwrap();
    cluster.set("service.orders", "10.0.0.1:80").unwrap();
    lists(&catalogue, "orders", &["observer=10.0.0.1:80"]).await;
    lists(&catalogue, "mail", &[]).await;
    for unknown in ["name", "", "other"] {
        assert_eq!(catalogue.service(unknown), Lookup::Unknown, "{unknown:?}");
    }

    cluster.set("mode", "maintenance").unwrap();
    cluster.delete("agent.failing.service.mail").unwrap();
    catalogue.shared.sweep();
    assert_eq!(catalogue.service("orders"), Lookup::Found([].into()));
    assert_eq!(Vec::from_iter(catalogue.services(None).into_keys()), ["orders"]);
}

#[tokio::test]
async fn offer_that_no_caller_can_use_is_invalid() {
    let (cluster, catalogue) = observer().await;
    let state = |name: &str, host: &str| {
        cluster.set(format!("service.{name}"), format!("{host}:80")).unwrap();
        survey(&catalogue, Some(name)).pop().map(|service| service.instances[0].state)
    };

    let no_host = ["0.0.0.0", "[::]", "[::ffff:0.0.0.0]", "224.0.0.1", "[ff02::1]", "255.255.255.255"];
    let misread = ["010.0.0.5", "10.5", "167772165", "0xa000005", "10.0.0.0X5", "10.0.0.256", "10.0.0.5."];
    for host in no_host.into_iter().chain(misread) {
        assert_eq!(state("orders", host), Some(State::Invalid), "{host}");
    }
    for host in ["10.0.0.5", "127.0.0.1", "[fd00::5]", "10.0.0.5.example.", "3f2a9c", "0xygen", "web.1"] {
        assert_eq!(state("orders", host), Some(State::Serving), "{host}");
    }
    assert_eq!([253, 254].map(|bytes| state(&"n".repeat(bytes), "a")), [Some(State::Serving), Some(State::Invalid)]);
}

#[tokio::test]
async fn drained_service_is_below_no_name() {
    let (cluster, catalogue) = observer().await;
    cluster.set("service.primary.orders", "a:80").unwrap();
    eventually("a service below", || catalogue.has_service_below("orders")).await;

    cluster.set("mode", "maintenance").unwrap();
    assert!(!catalogue.has_service_below("orders"));
}

#[tokio::test]
async fn each_service_is_held_on_its_own() {
    let (cluster, catalogue) = observer().await;
    let a = join("a", &cluster, &[("service.mail", "a:25"), ("service.orders", "a:80")]).await;
    let _b = join("b", &cluster, &[("service.orders", "b:80")]).await;
    lists(&catalogue, "orders", &["a=a:80", "b=b:80"]).await;

    a.leave().await;
    lists(&catalogue, "orders", &["b=b:80"]).await;
    lists(&catalogue, "mail", &["a=a:25 (held)"]).await;
    assert!(matches!(catalogue.member("a"), Lookup::Found(_)));

    catalogue.shared.sweep();
    lists(&catalogue, "mail", &["a=a:25 (held)"]).await;
}

#[tokio::test]
async fn unsynced_or_leaving_node_has_no_answer() {
    let silent_seed = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let builder = Cluster::builder("late").seeds([silent_seed.local_addr().unwrap()]);
    let late = builder.key_value("service.orders", "late:80").start().await.unwrap();
    let unsynced = Catalogue::start::<Tokio>(&late.to_any(), HOUR);

    let (cluster, leaving) = observer().await;
    cluster.set("service.orders", "observer:80").unwrap();
    lists(&leaving, "orders", &["observer=observer:80"]).await;
    leaving.set_leaving();

    for (catalogue, own) in [(unsynced, "late"), (leaving, "observer")] {
        assert_eq!(["orders", "other"].map(|name| catalogue.service(name)), [Lookup::NoAnswer, Lookup::NoAnswer]);
        assert_eq!([own, "other"].map(|name| catalogue.member(name)), [Lookup::NoAnswer, Lookup::NoAnswer]);
    }
}

#[tokio::test]
async fn services_past_the_limit_displace_none() {
    let (cluster, catalogue) = observer().await;
    for number in 0..MAX_SERVICES {
        cluster.set(format!("service.s{number}"), "host:80").unwrap();
    }
    eventually("all services", || catalogue.services(None).len() == MAX_SERVICES).await;
    assert_eq!(catalogue.service("first"), Lookup::Unknown);

    cluster.set("service.first", "host:80").unwrap();
    eventually("a full catalogue", || catalogue.is_full()).await;
    catalogue.shared.sweep();
    assert_eq!((catalogue.service("first"), catalogue.services(None).len()), (Lookup::NoAnswer, MAX_SERVICES));

    cluster.delete("service.s0").unwrap();
    let has_room = || {
        catalogue.shared.sweep();
        catalogue.service("s0") == Lookup::Unknown
    };
    eventually("room for all", has_room).await;
    lists(&catalogue, "first", &["observer=host:80"]).await;
}

#[tokio::test]
async fn member_with_the_most_services_gives_way_first() {
    let (cluster, catalogue) = observer().await;
    let junk = Vec::from_iter((0..1_100).map(|number| format!("service.job-{number}")));
    let junk = Vec::from_iter(junk.iter().map(|key| (&**key, "faulty:80")).chain([("service.shared", "faulty:80")]));
    let ended = join("ended", &cluster, &[("service.mail", "ended:25")]).await;
    lists(&catalogue, "mail", &["ended=ended:25"]).await;
    ended.leave().await;

    let faulty = join("faulty", &cluster, &junk).await;
    eventually("a full catalogue", || catalogue.is_full()).await;
    let _late = join("late", &cluster, &[("service.orders", "late:80"), ("service.shared", "late:80")]).await;
    let restarted = Catalogue::start::<Tokio>(&cluster.to_any(), HOUR);
    for catalogue in [&catalogue, &restarted] {
        lists(catalogue, "orders", &["late=late:80"]).await;
        lists(catalogue, "shared", &["faulty=faulty:80", "late=late:80"]).await;
        lists(catalogue, "mail", &["ended=ended:25 (held)"]).await;
    }

    // The services of a member that has ended give way too.
    faulty.leave().await;
    cluster.set("service.zebra", "observer:80").unwrap();
    lists(&catalogue, "zebra", &["observer=observer:80"]).await;
    let notice = catalogue.overflow_notice().unwrap();
    assert!(notice.text.ends_with("faulty publishes 1101, of which 80 are neither held nor in DNS"), "{notice:?}");
    assert_eq!(catalogue.services(None).len(), MAX_SERVICES);
}

#[tokio::test]
async fn dropped_catalogue_releases_the_node() {
    let (_, catalogue) = observer().await;
    let shared = Arc::downgrade(&catalogue.shared);
    drop(catalogue);
    eventually("the end of the task", || shared.strong_count() == 0).await;
}

#[tokio::test]
async fn restored_instance_is_found_until_its_time_is_over() {
    let (_cluster, catalogue) = observer().await;
    let address = "127.0.0.1:80".parse().unwrap();
    let age = HOUR - Duration::from_millis(900);
    let (member, gossip) = ("a".into(), "127.0.0.1:1".into());
    let instance =
        saved::SavedInstance { member, id: "blue".into(), run: None, gossip, address, age, held_in: Duration::ZERO };

    catalogue.restore(saved::Saved { services: [("eu.orders".to_owned(), vec![instance])].into(), complete_ago: None });
    lists(&catalogue, "EU.orders", &["a=127.0.0.1:80 (held)"]).await;
    assert!(catalogue.has_service_below("orders"));

    eventually("its end", || catalogue.service("eu.orders") == Lookup::Unknown).await;
    assert!(!catalogue.has_service_below("orders"));
}

#[tokio::test]
async fn program_sweeps_only_once_it_finds_a_service_and_indexes_no_names() {
    let cluster = Cluster::builder("Web.eu").start().await.unwrap();
    let program = Catalogue::on_request(&cluster, HOUR);
    let agent = Catalogue::start::<Tokio>(&cluster.to_any(), HOUR);
    eventually("the agent's first sweep", || agent.is_conclusive()).await;
    assert!(agent.has_member_below("eu"));
    assert!(program.shared.ready_at.get().is_none(), "the program has swept without a request");

    let request = program.request("orders");
    eventually("the program's first sweep", || program.is_conclusive()).await;
    assert!(!program.has_member_below("eu") && read(&program.shared.spellings).is_empty());

    drop(request);
    assert!(program.shared.has_work(), "the service's group has yet to be dropped");
    program.shared.in_turn(Shared::sweep);
    assert!(!program.shared.has_work());
}
