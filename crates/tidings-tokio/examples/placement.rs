//! Assigns each key to one live member. With a group's `owners`, every member computes the same owner locally, and when
//! a member joins or goes, only that member's keys move.
//!
//! Gossip does not guarantee a single owner: while members disagree on who is live, a key may have two. So the store
//! decides. An owner claims its keys with a fencing token, made of its name and its run, and the store accepts writes
//! only from the latest claimant. A former owner that was paused or cut off cannot overwrite its successor's data.
//!
//! Run it with `cargo run -p tidings-tokio --example placement`. `cargo test` with the same arguments tests it in
//! virtual time.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tidings_driver::core::Run;
use tidings_driver::{Cluster, Runtime};
use tidings_tokio::Tokio;

const KEYS: [&str; 8] = ["ada", "bo", "cleo", "dan", "eve", "finn", "gil", "hana"];

/// A fencing token that identifies one process. The name alone is not enough, because a restarted member keeps it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Token {
    name: String,
    run: Run,
}

/// A stand-in for a database, in which each claim and each write is a transaction.
#[derive(Clone, Default)]
struct Store(Arc<Mutex<BTreeMap<String, (Token, String)>>>);

impl Store {
    /// Makes `token` the only one that may write to `key`. The value is kept.
    fn claim(&self, key: &str, token: &Token) {
        let mut rows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        rows.entry(key.to_owned()).or_insert_with(|| (token.clone(), String::new())).0 = token.clone();
    }

    /// Writes `value` if `token` holds the claim on `key`, and returns whether it did.
    fn write(&self, key: &str, token: &Token, value: &str) -> bool {
        let mut rows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let row = rows.get_mut(key).filter(|(claimed_by, _)| claimed_by == token);
        row.map(|row| value.clone_into(&mut row.1)).is_some()
    }

    /// Returns the name of the member that has claimed each key.
    fn owners(&self) -> BTreeMap<String, String> {
        let rows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        rows.iter().map(|(key, (token, _))| (key.clone(), token.name.clone())).collect()
    }
}

/// Serves the keys that this member owns, as the membership changes. If a member with a different view has claimed one
/// of them, claims it back. So members that disagree alternate, and never write at the same time.
async fn work<R: Runtime>(cluster: Cluster<R>, store: Store) {
    const PAUSE: Duration = Duration::from_secs(1);
    let token = Token { name: cluster.id().name().to_owned(), run: cluster.run() };
    // The group has no hold: the keys of a member that has ended need a new owner.
    let group = cluster.group(|_| true).keys([""; 0]).ignore_other_keys();

    while cluster.is_running() {
        let members = group.load();
        let placement = members.clone().placement(1);
        for key in KEYS.into_iter().filter(|key| placement.is_mine(key)) {
            if !store.write(key, &token, "served") {
                store.claim(key, &token);
            }
        }
        R::timeout(PAUSE, group.changed(&members)).await;
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let (store, mut members) = (Store::default(), Vec::<Cluster<Tokio>>::new());
    for name in ["one", "two", "three"] {
        let seeds = members.first().map(Cluster::local_addr);
        let member = Cluster::builder(name).cluster_id("placement").local().seeds(seeds).start().await?;
        tokio::spawn(work(member.clone(), store.clone()));
        members.push(member);
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    println!("{:?}", store.owners());
    if let Some(three) = members.pop() {
        three.leave().await;
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    println!("without three: {:?}", store.owners());
    Ok(())
}

#[cfg(test)]
mod tests {
    use tidings_driver::StartError;
    use tidings_sim::runtime::{Sim, Simulated};

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// The owners of each of `KEYS`, in order. They depend only on the names.
    const RANKINGS: [[&str; 3]; 8] = [
        ["one", "three", "two"],
        ["one", "three", "two"],
        ["three", "two", "one"],
        ["two", "one", "three"],
        ["two", "one", "three"],
        ["two", "three", "one"],
        ["one", "three", "two"],
        ["two", "one", "three"],
    ];

    fn host(sim: &mut Sim, name: &'static str, store: &Store, tokens: &Arc<Mutex<Vec<Token>>>) {
        let (store, tokens) = (store.clone(), Arc::clone(tokens));
        sim.host(name, move || {
            let (store, tokens) = (store.clone(), Arc::clone(&tokens));
            async move {
                let builder = Cluster::<Simulated>::builder(name).listen(format!("{name}:7000"));
                let cluster = builder.seeds(["one:7000", "two:7000"]).start().await?;
                tokens.lock().unwrap().push(Token { name: name.to_owned(), run: cluster.run() });
                work(cluster, store).await;
                Ok::<(), StartError>(())
            }
        });
    }

    /// Returns whether each key is claimed by its highest-ranked owner among `names`.
    fn is_placed(store: &Store, names: &[&str]) -> bool {
        let owners = store.owners();
        let owner = |ranking: [&'static str; 3]| ranking.into_iter().find(|name| names.contains(name));
        KEYS.into_iter().zip(RANKINGS).all(|(key, ranking)| owners.get(key).map(String::as_str) == owner(ranking))
    }

    #[test]
    fn only_departed_members_keys_move_and_old_run_is_fenced() {
        let (mut sim, store, tokens) = (Sim::new(1), Store::default(), Arc::default());
        for name in ["one", "two", "three"] {
            host(&mut sim, name, &store, &tokens);
        }
        sim.run_until(MINUTE, || is_placed(&store, &["one", "two", "three"]));
        let before = store.owners();
        sim.crash("three");
        sim.run_until(MINUTE, || is_placed(&store, &["one", "two"]));
        let after = store.owners();
        assert!(before.iter().all(|(key, owner)| owner == "three" || after.get(key) == Some(owner)));

        sim.restart("three");
        sim.run_until(MINUTE, || is_placed(&store, &["one", "two", "three"]));
        let key = KEYS.into_iter().find(|key| store.owners()[*key] == "three").expect("three owns a key");
        let tokens = tokens.lock().unwrap();
        let runs: Vec<&Token> = tokens.iter().filter(|token| token.name == "three").collect();
        let [former, now] = runs[..] else { panic!("expected two runs: {runs:?}") };
        assert!(!store.write(key, former, "late") && store.write(key, now, "in time"));
    }

    #[test]
    fn each_key_has_one_writer_during_a_partition() {
        let (mut sim, store, tokens) = (Sim::new(2), Store::default(), Arc::default());
        for name in ["one", "two", "three"] {
            host(&mut sim, name, &store, &tokens);
        }
        sim.run_until(MINUTE, || is_placed(&store, &["one", "two", "three"]));
        sim.partition(["one"], ["two", "three"]);
        sim.run_for(MINUTE);
        let tokens = tokens.lock().unwrap();
        for key in KEYS {
            assert_eq!(tokens.iter().filter(|token| store.write(key, token, "mine")).count(), 1, "{key}");
        }
    }
}
