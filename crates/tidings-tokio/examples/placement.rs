//! Keys that each belong to one live member. With `Snapshot::owners` every member finds the same owner by itself, and when a
//! member comes or goes, only its own keys move.
//!
//! Gossip does not promise one owner at a time: while members disagree on who is live, a key may have two. So the store to
//! which they write decides. An owner claims its keys with a fencing token, its name and its run, and the store takes writes
//! of whoever has claimed last. A former owner that was paused or cut off cannot undo what its successor wrote.
//!
//! `cargo run -p tidings-tokio --example placement`; its test, in virtual time: `cargo test` with the same arguments.
#![allow(clippy::print_stdout, reason = "it is there to be watched")]

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tidings_driver::core::Run;
use tidings_driver::{Cluster, Runtime};
use tidings_tokio::Tokio;

const KEYS: [&str; 8] = ["ada", "bo", "cleo", "dan", "eve", "finn", "gil", "hana"];

/// Which process writes. The name alone does not say: a restarted member has it too.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Token {
    name: String,
    run: Run,
}

/// Stands for a database, in which a claim and a write are a transaction each.
#[derive(Clone, Default)]
struct Store(Arc<Mutex<BTreeMap<String, (Token, String)>>>);

impl Store {
    /// From now on only whoever has this token writes to the key. The value stays.
    fn claim(&self, key: &str, token: &Token) {
        let mut rows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        rows.entry(key.to_owned()).or_insert_with(|| (token.clone(), String::new())).0 = token.clone();
    }

    /// False: another process has claimed the key since, and nothing is written.
    fn write(&self, key: &str, token: &Token, value: &str) -> bool {
        let mut rows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let row = rows.get_mut(key).filter(|(claimed_by, _)| claimed_by == token);
        row.map(|row| value.clone_into(&mut row.1)).is_some()
    }

    /// Who has claimed each key.
    fn owners(&self) -> BTreeMap<String, String> {
        let rows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        rows.iter().map(|(key, (token, _))| (key.clone(), token.name.clone())).collect()
    }
}

/// Serves the keys that belong to this member, as others come and go. Where another has claimed one, which may have seen other
/// members live, it claims it back: while members disagree, they take turns, and never write at once.
async fn work<R: Runtime>(cluster: Cluster<R>, store: Store) {
    const PAUSE: Duration = Duration::from_secs(1);
    let token = Token { name: cluster.id().name().to_owned(), run: cluster.run() };
    let mut members = cluster.watch_live_nodes();
    while cluster.is_running() {
        let snapshot = cluster.snapshot();
        for key in KEYS.into_iter().filter(|key| snapshot.owners(key, 1).iter().any(|owner| owner.name() == token.name))
        {
            if !store.write(key, &token, "served") {
                store.claim(key, &token);
            }
        }
        R::timeout(PAUSE, members.changed()).await;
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

    /// Whether each key is claimed by its owner among these.
    fn is_placed(store: &Store, names: &[&str]) -> bool {
        let owners = store.owners();
        let owner = |ranking: [&'static str; 3]| ranking.into_iter().find(|name| names.contains(name));
        KEYS.into_iter().zip(RANKINGS).all(|(key, ranking)| owners.get(key).map(String::as_str) == owner(ranking))
    }

    #[test]
    fn only_the_keys_of_who_is_gone_move_and_its_former_run_writes_no_more() {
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
        let key = KEYS.into_iter().find(|key| store.owners()[*key] == "three").expect("it has its share");
        let tokens = tokens.lock().unwrap();
        let runs: Vec<&Token> = tokens.iter().filter(|token| token.name == "three").collect();
        let [former, now] = runs[..] else { panic!("it ran twice: {runs:?}") };
        assert!(!store.write(key, former, "late") && store.write(key, now, "in time"));
    }

    #[test]
    fn while_members_are_cut_off_from_each_other_one_process_writes_to_a_key() {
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
