//! Servers that are overloaded or answer with errors, and callers that give up.

use std::time::Duration;

use futures_lite::future::zip;
use tidings_sim::runtime::{Runtime, Simulated};
use tower::Service;

use crate::site::Mode::{self, Busy, Congested, Failing, Full, Healthy, Refusing, Silent, Stuck};
use crate::site::{Reply, Server, balance, simulate};
use crate::{LONG_POLL, SECOND, WORK};

const OVERLOADED: Mode = Busy { workers: 1, errors: 0 };

#[test]
fn overloaded_server_fails_no_call() {
    for sees_failures in [false, true] {
        simulate([OVERLOADED, Healthy, Healthy], async move |mut site| {
            site.sees_failures = sees_failures;
            assert_eq!(site.load(1_200, 30, WORK).await, 0);
            assert!(site.take_shares()[0] >= 200, "it still gets the calls that it can manage");
            assert_eq!(site.connects(), [1; 3]);
        });
    }
}

#[test]
fn overloaded_server_of_two_fails_no_call_even_beside_broken_ones() {
    simulate([OVERLOADED, Healthy], async |mut site| {
        site.sees_failures = true;
        assert_eq!(site.load(1_200, 30, WORK).await, 0);
    });
    simulate([OVERLOADED, Healthy, Failing, Failing, Failing, Failing], async |mut site| {
        site.sees_failures = true;
        let failures = site.load(1_200, 30, WORK).await;
        assert_eq!(failures, site.take_shares()[2..].iter().sum::<usize>());
    });
}

#[test]
fn cold_server_fails_no_call_and_then_gets_its_share() {
    simulate([Refusing, Healthy, Healthy], async |site| {
        let start = async {
            Simulated::sleep(5 * SECOND).await;
            site.servers[0].lock().mode = OVERLOADED;
        };
        assert_eq!(zip(site.load(1_500, 30, WORK), start).await.0, 0);

        site.take_shares();
        site.servers[0].lock().mode = Healthy;
        assert_eq!(site.load(300, 30, WORK).await, 0);
        assert_eq!(site.take_shares(), [100; 3]);
    });
}

#[test]
fn broken_server_beside_long_polls_gets_few_calls_and_keeps_its_connection() {
    simulate([Failing, Healthy, Healthy, Healthy, Healthy], async |mut site| {
        site.sees_failures = true;
        let failures = site.load(200, 20, LONG_POLL).await;
        assert!((1..=5).contains(&failures), "{failures}");
        assert_eq!(site.connects(), [1; 5]);
    });
}

#[test]
fn broken_server_attracts_no_calls_while_impatient_callers_eject_the_others() {
    simulate([Failing, Healthy, Healthy, Healthy, Healthy], async |mut site| {
        site.sees_failures = true;
        let quitters = site.impatient_load(50, 5, LONG_POLL, SECOND / 20);
        let failures = zip(site.load(200, 20, LONG_POLL), quitters).await.0;
        assert!(failures <= 200 / 5, "{failures}");
    });
}

#[test]
fn most_servers_stay_ejected_beside_one_that_rarely_fails() {
    for (errors, most) in [(0, 20), (10, 60)] {
        simulate([Failing, Failing, Busy { workers: 99, errors }], async move |mut site| {
            site.sees_failures = true;
            site.load(900, 30, WORK).await;
            let shares = site.take_shares();
            assert!(shares[0] + shares[1] <= most, "{errors} %: {shares:?}");
        });
    }
}

#[test]
fn errors_that_nobody_has_named_eject_nobody() {
    simulate([Failing, Healthy], async |site| {
        let failures = site.load(1_000, 100, WORK).await;
        assert!((500..600).contains(&failures), "{failures}");
    });
}

#[test]
fn ejection_doubles_up_to_ten_seconds_and_an_answer_resets_it() {
    simulate([Failing, Healthy], async |mut site| {
        site.sees_failures = true;
        let pauses = async |count| {
            let mut times = Vec::new();
            while times.len() <= count {
                if site.call(SECOND / 100).await.unwrap() == Reply::Error {
                    times.push(Simulated::now());
                }
            }
            Vec::from_iter(times.windows(2).map(|pair| (pair[1] - pair[0]).as_secs()))
        };
        assert_eq!(pauses(6).await, [1, 2, 4, 8, 10, 10]);

        site.set_modes([Healthy; 2]);
        site.take_shares();
        assert_eq!(site.load(110, 10, WORK).await, 0);
        assert!(site.take_shares()[0] > 0);

        site.set_modes([Failing, Healthy]);
        assert_eq!(pauses(2).await, [1, 2]);
    });
}

#[test]
fn calls_do_not_crowd_if_all_servers_fail() {
    for errors in [50, 80, 95, 100] {
        simulate([Busy { workers: 2, errors }; 5], async move |mut site| {
            site.sees_failures = true;
            site.load(900, 30, WORK).await;
            assert!(site.slowest() <= SECOND, "{errors} %: {:?}", site.slowest());
        });
    }
}

#[test]
fn stuck_server_stands_in_for_nobody() {
    simulate([Stuck, Healthy], async |mut site| {
        site.sees_failures = true;
        // Ten calls are open before the first answer. Each of two readmissions then costs four.
        assert_eq!(site.load(3_000, 100, WORK).await, 18);
    });
}

#[test]
fn silent_ports_cost_few_calls_although_callers_give_up_early() {
    for modes in [[Silent, Healthy, Healthy], [Silent, Silent, Healthy]] {
        simulate([Healthy; 3], async move |site| {
            site.set_modes(modes);
            let failures = site.impatient_load(3_000, 100, WORK, SECOND / 2).await;
            assert!((1..=16).contains(&failures), "{modes:?}: {failures}");
        });
    }
}

#[test]
fn working_connections_stay_although_connecting_fails() {
    simulate([Healthy; 3], async |site| {
        site.set_modes([Full; 3]);
        let quitters = site.impatient_load(30, 1, WORK, SECOND / 20);
        assert_eq!(zip(site.load(60, 2, WORK), quitters).await.0, 0);
        assert!(site.connects().iter().sum::<usize>() > 3, "the balancer has tried to connect");

        site.set_modes([Healthy; 3]);
        Simulated::sleep(2 * SECOND).await;
        site.take_shares();
        assert_eq!(site.load(30, 10, WORK).await, 0);
        assert!(site.take_shares().iter().all(|share| *share >= 9));
    });
}

#[test]
fn impatient_callers_open_few_connections() {
    simulate([Healthy; 3], async |site| {
        site.impatient_load(90, 3, LONG_POLL, SECOND / 10).await;
        assert!(site.connects().iter().all(|connects| (2..=4).contains(connects)), "{:?}", site.connects());
    });
}

#[test]
fn retry_avoids_a_lost_connection_that_has_just_answered() {
    simulate([Healthy, Refusing, Refusing], async |site| {
        let (doomed, answered) = (site.call(5 * SECOND), site.call(WORK));
        let kill = async {
            answered.await.unwrap();
            site.set_modes([Healthy; 3]);
            Simulated::sleep(3 * SECOND).await;
            site.servers[0].lock().mode = Refusing;
        };
        zip(doomed, kill).await.0.unwrap_err();
        assert_eq!(site.load(10, 100, WORK).await, 0);
    });
}

#[test]
fn first_calls_of_many_clients_are_spread() {
    simulate([Healthy; 3], async |site| {
        for _ in 0..30 {
            balance(&site.node, site.servers.clone(), Server::connect).opaque().call(WORK).await.unwrap();
        }
        let shares = site.take_shares();
        assert!(shares.iter().all(|share| *share >= 5), "{shares:?}");
    });
}

#[test]
fn call_does_not_wait_for_a_congested_connection() {
    simulate([Congested, Healthy, Healthy], async |site| {
        assert_eq!(site.load(100, 20, WORK).await, 0);
        assert_eq!((site.slowest(), site.take_shares(), site.connects()), (WORK, [0, 50, 50], [1; 3]));

        // By now it is stuck rather than busy.
        assert_eq!(site.load(100, 20, WORK).await, 0);
        assert_eq!(site.connects(), [2, 1, 1]);
    });

    let mut modes = [Congested; 8];
    modes[7] = Healthy;
    simulate(modes, async |site| {
        assert_eq!(site.load(20, 20, WORK).await, 0);
        assert!(site.slowest() < SECOND, "{:?}", site.slowest());
    });
}

#[test]
fn call_waits_for_a_congested_connection_rather_than_go_to_an_ejected_one() {
    simulate([Healthy, Failing], async |mut site| {
        site.sees_failures = true;
        while site.call(Duration::ZERO).await.unwrap() == Reply::Done {}

        site.servers[0].lock().mode = Congested;
        let relieve = async {
            Simulated::sleep(SECOND / 2).await;
            site.servers[0].lock().mode = Healthy;
        };
        assert_eq!(zip(site.call(WORK), relieve).await.0.unwrap(), Reply::Done);
    });
}
