//! Random days of deploys and failures. Each failure is on the list of problems and in the history, and nothing else is.
//!
//! `HISTORY_SEEDS=FIRST..END` plays other days. Each third day has only deploys.

mod plan;

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidings_driver::core::Lifetime;
use tidings_services::Offer;
use tidings_services::internal::problems::{Problem, Problems, Verdict};

use self::plan::{Action, CHECKED_HOST, Failure, LEASED_HOST, Plan, Step};
use crate::random::seeds;
use crate::site::{Site, panic_with};

/// The seconds for which a failure may still show after its repair.
const AFTERMATH: u64 = 3;
/// This many clean restarts within a few minutes are a warning.
const RESTART_LOOP: usize = 5;

fn perform(step: &Step, site: &mut Site, offers: &mut BTreeMap<String, Offer>) {
    let name = &step.subject;
    let worker = format!("mail/{name}");
    let mut offer = || offers.remove(name).expect("an open offer");
    match step.action {
        Action::AddCheck => site.set_checks(CHECKED_HOST, &["w1", "w2", name]),
        Action::RemoveCheck => site.remove_check(CHECKED_HOST, name),
        Action::FailCheck => site.probe(CHECKED_HOST, name, Some("connection refused")),
        Action::PassCheck => site.probe(CHECKED_HOST, name, None),
        Action::DrainCheck => site.drain(CHECKED_HOST, name, Some("deploy")),
        Action::UndrainCheck => site.drain(CHECKED_HOST, name, None),
        Action::StartWorker => site.start_worker(LEASED_HOST, &worker),
        Action::StopWorker => site.stop_worker(LEASED_HOST, &worker),
        Action::DrainWorker => site.write(LEASED_HOST, &format!("agent.drain.{worker}"), Some(""), Lifetime::Forever),
        Action::DeleteWorker => site.write(LEASED_HOST, &format!("agent.instance.{worker}"), None, Lifetime::Forever),
        Action::StartProgram => _ = offers.insert(name.clone(), site.start_program(name, "shop")),
        Action::DrainOffer => drop(offers[name].drain("deploy")),
        Action::WithdrawOffer => offer().withdraw(),
        Action::FailAndDropOffer => offer().fail("no database"),
        Action::Panic => panic_with(offer()),
        Action::Leave => site.sim.request_stop(name),
        Action::Restart => site.sim.restart(name),
        Action::Kill => site.sim.crash(name),
        Action::Forget => site.forget(name),
    }
}

impl Failure {
    fn is_due(&self, second: u64) -> bool {
        (self.time.start + self.bound..self.time.end).contains(&second)
    }

    fn may_show(&self, second: u64) -> bool {
        (self.time.start..=self.time.end + AFTERMATH).contains(&second)
    }

    fn is_listed_as(&self, problem: &Problem) -> bool {
        let is_of_service = problem.service.as_deref() == Some(self.service);
        if self.member.is_empty() {
            return is_of_service && problem.code == "service-down";
        }
        let is_of_instance = is_of_service && (problem.instance.is_none() || problem.instance == self.instance);
        problem.members.contains(&self.member) && (self.instance.is_none() || is_of_instance)
    }

    /// The day `began` at this Unix millisecond.
    fn is_recorded_as(&self, absence: &Value, began: u64) -> bool {
        let second = absence["at_ms"].as_u64().expect("a time").saturating_sub(began) / 1_000;
        absence["member"] == self.member
            && absence["instance"] == json!(self.instance)
            && absence["services"] == json!([self.service])
            && second.abs_diff(self.time.start) <= self.bound
    }
}

fn check_list(site: &Site, Plan { steps, failures, .. }: &Plan, second: u64) -> Result<(), String> {
    let Problems { verdict, mut present, .. } = Problems::of_node(&site.catalogue(), &site.history());
    assert_ne!(verdict, Verdict::Unknown);
    present.retain(Problem::counts);

    // Chance may draw so many restarts of one agent that they are a loop.
    let restarts = steps.iter().filter(|step| matches!(step.action, Action::Restart) && step.subject == CHECKED_HOST);
    if restarts.filter(|step| step.at <= second).count() >= RESTART_LOOP {
        present.retain(|problem| problem.code != "restart-loop" || problem.members != [CHECKED_HOST]);
    }

    for failure in failures.iter().filter(|failure| failure.is_due(second)) {
        if !present.iter().any(|problem| failure.is_listed_as(problem)) {
            return Err(format!("at {second} s, {failure:?} is not among {present:?}"));
        }
    }
    for problem in &present {
        let mut causes = failures.iter().filter(|failure| failure.may_show(second) && failure.is_listed_as(problem));
        if !causes.any(|failure| failure.member.is_empty() == (problem.code == "service-down")) {
            return Err(format!("at {second} s, no failure explains {problem:?}"));
        }
    }
    Ok(())
}

fn check_history(site: &Site, failures: &[Failure], began: u64) -> Result<(), String> {
    let answer = site.ask(json!({"trouble": true, "limit": 1_000}));
    let mut absences = Vec::new();
    for incident in answer["incidents"].as_array().expect("a list") {
        absences.extend(incident["absences"].as_array().expect("a list"));
    }
    absences.sort_by_key(|absence| absence["at_ms"].as_u64());

    for failure in failures {
        let position = absences.iter().position(|absence| failure.is_recorded_as(absence, began));
        absences.remove(position.ok_or_else(|| format!("the history lacks {failure:?}"))?);
    }
    match absences.first() {
        Some(absence) => Err(format!("no failure explains {absence} on the day that began at {began}")),
        None => Ok(()),
    }
}

fn play(seed: u64, plan: &Plan) -> Result<(), String> {
    let mut site = Site::small(seed);
    let began = site.now();
    let mut offers = BTreeMap::new();
    for second in 0..plan.steps.last().expect("a step").at + 70 {
        while site.now() < began + second * 1_000 {
            site.run(0.5);
        }
        check_list(&site, plan, second)?;
        for step in plan.steps.iter().filter(|step| step.at == second) {
            perform(step, &mut site, &mut offers);
        }
    }
    check_history(&site, &plan.failures, began)
}

#[test]
fn each_failure_is_trouble_and_no_deploy_is() {
    let mut faults = Vec::new();
    for seed in seeds(0..3) {
        if let Err(fault) = play(seed, &Plan::draw(seed, seed % 3 != 0)) {
            faults.push(format!("HISTORY_SEEDS={seed}..{}: {fault}", seed + 1));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
