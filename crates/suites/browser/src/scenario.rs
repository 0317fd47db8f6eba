//! The browser scenarios. Each is a function that drives the page.

mod cluster;
mod demo;
mod forms;
mod history;
mod hostile;
mod keys;
mod large;
mod link;
mod looks;
mod many;
mod readme;
mod services;
mod shared;
mod status;
mod table;
mod token;

use anyhow::Result;
use tidings_harness::scenarios::{self, Outcome};

use crate::stage::Stage;

pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    about: &'static str,
    play: fn(&Stage) -> Result<()>,
}

impl scenarios::Scenario for Scenario {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.about
    }
}

/// All scenarios, in the order in which they are played.
pub(crate) const ALL: &[Scenario] = &[
    Scenario {
        name: "members",
        about: "three agents appear, and who gossips with whom is drawn",
        play: cluster::members,
    },
    Scenario {
        name: "keys",
        about: "a key set at another agent shows; one is set and deleted in the page, and others read it",
        play: cluster::keys,
    },
    Scenario {
        name: "shared",
        about: "shared keys are shown, set and deleted; a deletion that the page has missed shows too",
        play: shared::shared,
    },
    Scenario {
        name: "values",
        about: "columns for chosen keys, a search over values, the footer, the guide",
        play: cluster::values,
    },
    Scenario {
        name: "services",
        about: "services are listed with their failing, drained and held instances; a drained host is marked",
        play: services::services,
    },
    Scenario {
        name: "status",
        about: "the headline and 'tidings status' list the same problems",
        play: status::status,
    },
    Scenario { name: "colours", about: "red means critical, in the headline and the history", play: status::colours },
    Scenario {
        name: "history",
        about: "a lost zone: effects come first, and members and services have URLs",
        play: history::history,
    },
    Scenario {
        name: "deploy",
        about: "a deploy is no problem, and one line that opens to its rows",
        play: history::deploy,
    },
    Scenario { name: "death", about: "a killed agent is shown and announced as dead", play: cluster::death },
    Scenario {
        name: "split",
        about: "two agents disagree about who is live, and the page shows that while it lasts",
        play: cluster::split,
    },
    Scenario {
        name: "restart",
        about: "the observed agent is killed: the page says so; started again, its events go on",
        play: cluster::restart,
    },
    Scenario { name: "search", about: "1,000 members are searched and sorted", play: table::search },
    Scenario {
        name: "keyboard",
        about: "everything can be reached by keyboard alone, with a visible focus",
        play: table::keyboard,
    },
    Scenario { name: "many", about: "1,000 members are shown at a bounded cost", play: many::frames },
    Scenario { name: "still", about: "nothing is animated if the user prefers reduced motion", play: many::still },
    Scenario {
        name: "looks",
        about: "each view of 6 and of 40 agents, light, dark and on a phone: enough contrast, no overflow; screenshots are kept",
        play: looks::looks,
    },
    Scenario { name: "readme", about: "the overview of a small shop in trouble, as page.png", play: readme::readme },
    Scenario { name: "hostile", about: "names, keys and values that are markup stay texts", play: hostile::hostile },
    Scenario { name: "token", about: "the page asks for the agent's token and sends it", play: token::token },
    Scenario {
        name: "ui",
        about: "the link from `tidings ui` opens the page, which hides the token; a restart needs a new link",
        play: token::ui,
    },
    Scenario {
        name: "mistyped",
        about: "a token outside ASCII is refused, and the page asks again",
        play: token::mistyped,
    },
    Scenario {
        name: "locked",
        about: "without the prompt, the page says that it is locked, and offers the prompt",
        play: token::locked,
    },
    Scenario {
        name: "read-only",
        about: "a read token is offered no changes, but another token, and outlasts a mistyped one",
        play: token::read_only,
    },
    Scenario { name: "tabs", about: "eight tabs of one agent with shared keys all stay live", play: link::tabs },
    Scenario {
        name: "stale",
        about: "while the agent is down, every view marks stale and missing data",
        play: link::stale,
    },
    Scenario {
        name: "own-restart",
        about: "the observed agent restarts while a member is dead: that stays, and the restart has its own line",
        play: history::own_restart,
    },
    Scenario {
        name: "expiry",
        about: "an expiry is read as people write it, and applies to one key",
        play: forms::expiry,
    },
    Scenario { name: "twice", about: "a double press neither deletes nor writes twice", play: forms::twice },
    Scenario { name: "focus", about: "the focus stays nearby when its button goes", play: forms::focus },
    Scenario {
        name: "internal",
        about: "internal and derived keys are folded away, and cannot be deleted",
        play: keys::internal,
    },
    Scenario { name: "text", about: "joiners and emoji stay intact, and long keys are shortened", play: keys::text },
    Scenario { name: "expiring", about: "a key with an expiry says how long it has left", play: forms::expiring },
    Scenario {
        name: "slow",
        about: "a key that is typed before the previous answer gets no expiry",
        play: forms::slow,
    },
    Scenario { name: "deletable", about: "what the form sets, the table can delete", play: keys::deletable },
    Scenario { name: "dots", about: "a member named .. does not show the agent's own keys", play: keys::dots },
    Scenario { name: "marks", about: "stacked marks do not cover other rows", play: keys::marks },
    Scenario { name: "columns", about: "long keys fit the table of members, and many scroll", play: looks::columns },
    Scenario { name: "hidden", about: "a hidden tab's title shows a death", play: link::hidden },
    Scenario { name: "routes", about: "a tab notices that --shared was added or removed", play: link::routes },
    Scenario {
        name: "new-tab",
        about: "a new tab gets the token from an open one of the same agent",
        play: token::new_tab,
    },
    Scenario { name: "forgotten", about: "the absence of a forgotten member stops counting", play: history::forgotten },
    Scenario { name: "parts", about: "the history's filters take parts of names", play: history::parts },
    Scenario {
        name: "large",
        about: "200 agents, one with 10,000 keys: the page stays usable; the times of its views are printed",
        play: large::large,
    },
    Scenario { name: "demo", about: "the demo's page shows all its nodes, and one that it killed", play: demo::demo },
];

impl Scenario {
    pub(crate) fn run(&self, stage: &Stage) -> Outcome {
        Outcome::from((self.play)(stage))
    }
}
