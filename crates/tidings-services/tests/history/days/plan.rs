//! Draws a day's deploys and failures, and knows which are which. Times are in seconds.
//!
//! Three services change at once: `orders` has checks, `mail` has leased workers on one host, and each instance of `shop`
//! is a program with a name of its own.

use std::ops::Range;

use fastrand::Rng;

pub(super) const CHECKED_HOST: &str = "a";
pub(super) const LEASED_HOST: &str = "b";
/// No episode begins later.
const LENGTH: u64 = 200;

/// The bounds of docs/troubleshooting.md, after which a failure must show.
const INSTANCE_BOUND: u64 = 3;
const MEMBER_BOUND: u64 = 10;
const LEASE_BOUND: u64 = 10 + INSTANCE_BOUND;
const START_BOUND: u64 = 60 + INSTANCE_BOUND;

#[derive(Clone, Copy, Debug)]
pub(super) enum Action {
    // On the id of a check.
    AddCheck,
    RemoveCheck,
    FailCheck,
    PassCheck,
    DrainCheck,
    UndrainCheck,
    // On the id of a worker.
    StartWorker,
    StopWorker,
    DrainWorker,
    DeleteWorker,
    // On the name of a member.
    StartProgram,
    DrainOffer,
    WithdrawOffer,
    FailAndDropOffer,
    Panic,
    Leave,
    Restart,
    Kill,
    Forget,
}

#[derive(Debug)]
pub(super) struct Step {
    pub(super) at: u64,
    pub(super) action: Action,
    pub(super) subject: String,
}

#[derive(Debug)]
pub(super) struct Failure {
    pub(super) service: &'static str,
    /// Empty for the outage of a whole service, as is `instance`.
    pub(super) member: String,
    /// `None` if the member has died.
    pub(super) instance: Option<String>,
    pub(super) time: Range<u64>,
    pub(super) bound: u64,
}

pub(super) struct Plan {
    /// In order of time.
    pub(super) steps: Vec<Step>,
    pub(super) failures: Vec<Failure>,
    random: Rng,
    has_failures: bool,
    now: u64,
}

impl Plan {
    pub(super) fn draw(seed: u64, has_failures: bool) -> Plan {
        let mut plan =
            Plan { steps: Vec::new(), failures: Vec::new(), random: Rng::with_seed(seed), has_failures, now: 0 };
        plan.episodes(Plan::deploy_check, Plan::fail_check, vec!["w1".to_owned(), "w2".to_owned()]);

        let workers = (0..plan.random.u32(1..=4)).map(|_| plan.start(Action::StartWorker)).collect();
        plan.episodes(Plan::deploy_workers, Plan::crash_workers, workers);

        let programs = (0..plan.random.u32(1..=2)).map(|_| plan.start(Action::StartProgram)).collect();
        plan.episodes(Plan::deploy_program, Plan::crash_program, programs);

        plan.steps.sort_by_key(|step| step.at);
        plan
    }

    fn episodes(
        &mut self,
        deploy: fn(&mut Plan, &mut [String]),
        fail: fn(&mut Plan, &mut [String]),
        mut names: Vec<String>,
    ) {
        while self.now < LENGTH {
            // A crash within 15 s of another worker's start cannot be told from a deploy.
            self.wait(20..40);
            self.random.shuffle(&mut names);
            if self.has_failures && self.random.bool() { fail(self, &mut names) } else { deploy(self, &mut names) }
        }
        self.now = 0;
    }

    fn wait(&mut self, seconds: Range<u64>) {
        self.now += self.random.u64(seconds);
    }

    fn act(&mut self, action: Action, subject: &str) {
        self.steps.push(Step { at: self.now, action, subject: subject.to_owned() });
    }

    /// Starts something under a new name.
    fn start(&mut self, action: Action) -> String {
        let name = format!("n{}", self.steps.len());
        self.act(action, &name);
        name
    }

    /// Notes a failure that ends now.
    fn failed(&mut self, service: &'static str, member: &str, instance: Option<&str>, from: u64, bound: u64) {
        let (member, instance) = (member.to_owned(), instance.map(str::to_owned));
        self.failures.push(Failure { service, member, instance, time: from..self.now, bound });
    }

    fn restart_agent(&mut self) {
        self.act(Action::Leave, CHECKED_HOST);
        self.wait(3..10);
        self.act(Action::Restart, CHECKED_HOST);
    }

    fn deploy_check(&mut self, ids: &mut [String]) {
        if self.random.u32(..3) == 0 {
            return self.restart_agent();
        }
        self.act(Action::DrainCheck, &ids[0]);
        self.wait(0..6);
        self.act(Action::FailCheck, &ids[0]);
        self.wait(0..6);
        self.act(Action::UndrainCheck, &ids[0]);
        self.wait(0..55);
        self.act(Action::PassCheck, &ids[0]);
    }

    fn fail_check(&mut self, ids: &mut [String]) {
        let mut from = self.now;
        if self.random.u32(..3) == 0 {
            self.act(Action::AddCheck, "w3");
            self.act(Action::FailCheck, "w3");
            self.wait(10..90);
            self.failed("orders", CHECKED_HOST, Some("w3"), from, START_BOUND);
            self.act(Action::DrainCheck, "w3");
            self.wait(0..6);
            return self.act(Action::RemoveCheck, "w3");
        }

        self.act(Action::FailCheck, &ids[0]);
        self.wait(5..30);
        if self.random.bool() {
            self.failed("orders", CHECKED_HOST, Some(&ids[0]), from, INSTANCE_BOUND);
            self.restart_agent();
            from = self.now;
            self.wait(5..30);
        }
        self.failed("orders", CHECKED_HOST, Some(&ids[0]), from, INSTANCE_BOUND);
        self.act(Action::PassCheck, &ids[0]);
    }

    fn deploy_workers(&mut self, ids: &mut [String]) {
        let manner = self.random.u32(..4);
        for id in ids {
            if manner == 0 {
                self.act(Action::StopWorker, id);
                self.wait(0..7);
                *id = self.start(Action::StartWorker);
                continue;
            }

            let old = std::mem::replace(id, self.start(Action::StartWorker));
            self.wait(if manner == 1 { 0..14 } else { 0..30 });
            match manner {
                2 => self.act(Action::DrainWorker, &old),
                3 => self.act(Action::DeleteWorker, &old),
                _ => {}
            }
            self.act(Action::StopWorker, &old);
        }
    }

    fn crash_workers(&mut self, ids: &mut [String]) {
        if self.random.u32(..3) == 0 {
            let standby = self.start(Action::StartWorker);
            self.act(Action::DrainWorker, &standby);
        }
        let (from, count) = (self.now, self.random.usize(1..=ids.len()));
        for id in &ids[..count] {
            self.act(Action::StopWorker, id);
        }

        self.wait(15..40);
        if count == ids.len() {
            self.failed("mail", "", Some(""), from, LEASE_BOUND);
        }
        let keeps_ids = self.random.bool();
        for id in &mut ids[..count] {
            self.failed("mail", LEASED_HOST, Some(id), from, LEASE_BOUND);
            if keeps_ids {
                self.act(Action::StartWorker, id);
                self.wait(0..8);
            } else {
                *id = self.start(Action::StartWorker);
            }
        }
    }

    fn deploy_program(&mut self, names: &mut [String]) {
        let old = std::mem::replace(&mut names[0], self.start(Action::StartProgram));
        self.wait(0..10);
        let ending = if self.random.bool() { Action::DrainOffer } else { Action::WithdrawOffer };
        self.act(ending, &old);
        self.wait(0..4);
        self.act(Action::Leave, &old);
    }

    fn crash_program(&mut self, names: &mut [String]) {
        let (from, old) = (self.now, names[0].clone());
        let ending = [Action::Panic, Action::FailAndDropOffer, Action::Kill][self.random.usize(..3)];
        let is_killed = matches!(ending, Action::Kill);
        self.act(ending, &old);
        if !is_killed {
            self.wait(0..3);
            self.act(Action::Leave, &old);
        }

        self.wait(15..40);
        let (instance, bound) = if is_killed { (None, MEMBER_BOUND) } else { (Some("default"), INSTANCE_BOUND) };
        self.failed("shop", &old, instance, from, bound);
        if names.len() == 1 {
            self.failed("shop", "", Some(""), from, bound);
        }
        names[0] = self.start(Action::StartProgram);
        if is_killed {
            self.act(Action::Forget, &old);
        }
    }
}
