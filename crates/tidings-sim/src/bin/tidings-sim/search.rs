//! The command `search`: runs seeds from a random starting point, and shrinks each failure.

use std::error::Error;
use std::hash::{BuildHasher, RandomState};
use std::ops::ControlFlow;
use std::panic;
use std::process::ExitCode;

use tidings_core::Dialect;
use tidings_sim::Setup;

use crate::cli::SearchArgs;
use crate::features::Tally;
use crate::pool::Pool;
use crate::say::say;
use crate::swarm::{Outcome, check_dialect, check_folder, command, outcome, shrink};

/// The upper bound of the first seed: low enough to be readable, and high enough that searches rarely overlap.
const SEEDS: u64 = 1_000_000_000_000;

pub(crate) fn run(args: &SearchArgs) -> Result<ExitCode, Box<dyn Error>> {
    let from = RandomState::new().hash_one("seed") % SEEDS;
    search(args, from, &|seed, dialect| args.kind.setup(seed, dialect))
}

fn search(
    args: &SearchArgs,
    from: u64,
    setup: &(dyn Fn(u64, Dialect) -> Setup + Sync),
) -> Result<ExitCode, Box<dyn Error>> {
    check_folder(&args.save_to)?;
    args.dialect.map_or(Ok(()), |dialect| check_dialect(args.kind, dialect))?;
    let mut dialects = args.dialect.map_or(vec![Dialect::Tidings, Dialect::Aiocluster], |dialect| vec![dialect]);
    dialects.retain(|dialect| args.kind.speaks(*dialect));
    let pool = Pool::new(args.seeds.saturating_mul(dialects.len() as u64), args.jobs, args.run_for);
    // Silence panics: the violation already contains the panic message.
    panic::set_hook(Box::new(|_| ()));
    let seeds = from..from.saturating_add(args.seeds);
    let tasks = seeds.flat_map(|seed| dialects.iter().map(move |dialect| (seed, *dialect)));
    let work = |(seed, dialect)| {
        let setup = setup(seed, dialect);
        let Outcome { failure, .. } = outcome(&setup);
        let smallest = failure.is_some().then(|| shrink(&setup)).flatten();
        (setup, failure, smallest)
    };
    let mut tally = Tally::new(&dialects);
    let mut saved = Ok(());
    pool.run(tasks, work, |(setup, failure, smallest)| {
        let scenario = &setup.scenario;
        let (seed, dialect) = (scenario.seed, scenario.protocol.dialect);
        tally.add(&setup, failure.is_some());
        let Some(why) = failure else { return ControlFlow::Continue(()) };
        pool.bar.suspend(|| {
            say!("{}: {why}\n  {}", scenario.name, command(seed, args.kind, dialect));
            let file = args.save_to.join(format!("swarm-{seed}-{dialect}.toml"));
            saved = smallest.map_or(Ok(()), |smallest| smallest.save(&file));
        });
        if saved.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    saved?;
    say!("{tally}");
    Ok(if tally.failed() == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::Duration;

    use tidings_sim::swarm::Kind;
    use tidings_sim::{Fault, FaultKind, Scenario, Who};

    use super::*;

    #[test]
    fn each_failure_is_shrunk_and_saved() {
        let folder = std::env::temp_dir().join(format!("tidings-sim-search-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let args = SearchArgs {
            seeds: 2,
            jobs: Some(1),
            run_for: None,
            dialect: Some(Dialect::Aiocluster),
            kind: Kind::Small,
            save_to: folder.clone(),
        };
        let fault = |who, kind| {
            let (at, who) = (Duration::from_secs(1), Who::Nodes(vec![who]));
            Fault { at, who, stagger: Duration::ZERO, times: 0, every: Duration::ZERO, kind }
        };
        // If the seed node cannot be dialled, the other nodes never find each other.
        let fails = |seed, dialect| {
            let pause = fault(1, FaultKind::Pause { duration: Duration::from_secs(1) });
            let wall = Fault { at: Duration::from_millis(1), ..fault(0, FaultKind::Undialable {}) };
            let faults = if seed == 8 { vec![pause, wall] } else { vec![pause] };
            let duration = Duration::from_secs(5);
            let mut scenario = Scenario::default();
            scenario.seed = seed;
            scenario.nodes = 4;
            scenario.heal = true;
            scenario.duration = duration;
            scenario.faults = faults;
            scenario.speaking(dialect).into()
        };
        let code = search(&args, 7, &fails).unwrap();
        let files: Vec<_> = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
        assert_eq!(files, [folder.join("swarm-8-aiocluster.toml")]);
        let small: Scenario = toml::from_str(&fs::read_to_string(&files[0]).unwrap()).unwrap();
        assert!(small.nodes < 4 && small.faults.len() == 1, "{small:?}");
        assert_eq!(code, ExitCode::FAILURE);
        fs::remove_dir_all(folder).unwrap();
    }
}
