// The overview: the node's list of problems, and the totals.

const PROBLEMS_AT_FIRST = 8;
/** Red stands for a critical problem, in all cards. */
const SEVERITY_MARKS = { critical: "dead", warning: "live warm", note: "left" };
/** A problem's sentences name only the first of its members. */
const MAX_LINKED = 20;

/**
 * `shortened` limits the list. `viewsDiffer` tells whether the card with the agents' views is shown.
 * @param {Present} present @param {Shortened} shortened @param {boolean} viewsDiffer @param {number | null} staleSince
 */
function showOverview(present, shortened, viewsDiffer, staleSince) {
  const { members, services, problems, seen } = present;
  const sum = (/** @type {ServiceCount} */ state) => services.reduce((total, service) => total + service[state], 0);
  const inState = (/** @type {string} */ state) => members.filter((member) => member.state === state && !isSwitchedOff(member)).length;
  const totals = { live: members.filter(isUp).length, dead: inState("dead"), left: inState("left"), failing: sum("failing"), drained: sum("drained") };
  for (const [name, total] of Object.entries(totals)) tell(byId(`count-${name}`), count(total));
  tell(byId("count-serving"), `${count(sum("serving"))} of ${count(sum("total"))}`);
  byId("count-dead").dataset.mood = problems.some(({ code }) => code === "member-dead") ? "alarm" : "";
  byId("count-failing").dataset.mood = totals.failing ? "worry" : "";
  byId("main").toggleAttribute("data-services", services.length > 0);

  const working = `${plural(totals.live, "member is", "members are")} live${services.length ? `, and ${plural(sum("serving"), "instance serves", "instances serve")}` : ""}.`;
  const stale = staleSince !== null && ["The present state is unknown", `This page shows what the node saw at ${clock(staleSince)}.`, ""];
  const [title, note, mood] = stale || {
    problems: ["Present problems", "", problems[0]?.severity === "critical" ? "alarm" : "worry"],
    unknown: ["This node cannot tell", "It is still joining, or is leaving, so members and services may be missing.", ""],
    ok: viewsDiffer ? ["The agents disagree on who is live", "This node sees no problem.", "worry"] : ["Nothing is wrong", working, "calm"],
  }[seen.problems.verdict];
  tell(byId("troubles-title"), title);
  tell(byId("troubles-note"), note);
  byId("troubles").dataset.mood = mood;
  showEntries(byId("troubles-list"), shortened.of(seen.problems.present).map((problem) => problemEntry(present, problem)));
}

/** @param {Present} present @param {Problem} problem @returns {Entry} */
function problemEntry(present, problem) {
  const { severity, text, cause, at_ms: at, advice } = problem;
  return { mark: SEVERITY_MARKS[severity], said: linked(text, problem), since: present.since(at), more: cause ? `: ${brief(cause, 900)}` : "", advice: advice.split("\n").map(visible).join("\n") };
}

/**
 * Splits `text` into its parts, with a link at the first mention of the service and of each member.
 * @param {string} text @param {Problem} problem
 */
function linked(text, { service, members }) {
  const unlinked = [...(service === null ? [] : [["service", service]]), ...members.slice(0, MAX_LINKED).map((name) => ["member", name])];
  return brief(text, 900).split(/([ ,:;/])/).map((word) => {
    const at = unlinked.findIndex(([, name]) => name === word);
    return at < 0 ? word : linkTo(unlinked.splice(at, 1)[0][0], word, 255);
  });
}
