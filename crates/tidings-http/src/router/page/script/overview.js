// The overview: what is wrong now, and the totals. Drains, deploys and the past are no problems.

/** Maximum number of entries of one kind. */
const MAX_OF_A_KIND = 5;
/** The notices that advise, while everything works. */
const ADVICE = new Set(["settings-differ", "open-to-all"]);
/** The notices that may begin with a name, which must keep its case. */
const NAME_FIRST = new Set(["crash-loop", "unreachable", "wrong-key"]);

/** Returns the entries of the `grave` problems, effects first, and of those that are `minor`. */
function problemsOf(present, viewsDiffer) {
  const { warnings, notices } = present.seen;
  const down = present.services.filter(({ isDown }) => isDown);
  const isPast = ({ code, since }) => code.startsWith("was-") || (code === "crash-loop" && since === null);
  const hasEntry = ({ code }) => code === "check-failing" || (code === "members-held" && down.length > 0) || (code.endsWith("lapsed") && present.lapsed().length > 0);
  const current = [...warnings, ...notices].filter((notice) => !isPast(notice) && !hasEntry(notice));
  const isMinor = ({ code }) => ADVICE.has(code);

  const grave = [
    ...firstOf(down.map((service) => outageSaid(present, service)), "services"),
    ...firstOf(present.lost.map((loss) => ({ mark: "dead", said: [linkTo("service", loss.name), ...lossSaid(loss)] })), "history"),
    ...memberProblems(present),
    ...firstOf(present.services.filter(({ failing, isDown }) => failing > 0 && !isDown).flatMap((service) => failuresSaid(present, service)), "services"),
    ...firstOf(present.lapsed().filter(({ service }) => !present.lost.some(({ name }) => name === service)).map((instance) => instanceEntry(present, instance)), "history"),
    ...firstOf(present.services.flatMap(({ named }) => named).filter(({ state }) => state === "invalid").map((instance) => instanceEntry(present, instance)), "services"),
    ...starvedSaid(present.members.filter(({ state, why }) => state === "live" && why?.startsWith(BUSY))),
    ...current.filter((notice) => !isMinor(notice)).map(noticeSaid),
    ...(viewsDiffer ? [{ mark: "warning", said: ["The agents disagree on who is live"] }] : []),
  ];
  return { grave, minor: current.filter(isMinor).map(noticeSaid) };
}

function showOverview(present, { grave, minor }) {
  const { members, services, seen } = present;
  const sum = (state) => services.reduce((total, service) => total + service[state], 0);
  const inState = (state) => members.filter((member) => member.state === state).length;
  const totals = { live: members.filter(isUp).length, dead: inState("dead"), left: inState("left"), failing: sum("failing"), drained: sum("drained") };
  for (const [name, total] of Object.entries(totals)) tell(byId(`count-${name}`), count(total));
  tell(byId("count-serving"), `${count(sum("serving"))} of ${count(sum("total"))}`);
  byId("count-dead").dataset.mood = totals.dead ? "alarm" : "";
  byId("count-failing").dataset.mood = totals.failing ? "worry" : "";
  byId("main").toggleAttribute("data-services", services.length > 0);

  const isUnsure = seen.synced === false && grave.length === 0;
  const verdict = isUnsure ? "This node is not synced yet" : minor.length ? "Nothing is down" : "Nothing is wrong";
  tell(byId("troubles-title"), grave.length ? "Present problems" : verdict);
  const working = `${plural(totals.live, "member is", "members are")} live${services.length ? `, and ${plural(sum("serving"), "instance serves", "instances serve")}` : ""}.`;
  tell(byId("troubles-note"), grave.length ? "" : isUnsure ? "Members and services may be missing." : working);
  byId("troubles").dataset.mood = grave.some(({ mark }) => mark === "dead") ? "alarm" : grave.length ? "worry" : isUnsure ? "" : "calm";
  showEntries(byId("troubles-list"), [...grave, ...minor]);
}

/** Keeps the first entries, and links to the view that has the rest. */
function firstOf(entries, view) {
  if (entries.length <= MAX_OF_A_KIND) return entries;
  const link = make("a", "to", `${count(entries.length - MAX_OF_A_KIND + 1)} more like this`);
  link.href = `?view=${view}`;
  return [...entries.slice(0, MAX_OF_A_KIND - 1), { mark: "none", said: ["and ", link] }];
}

function outageSaid(present, service) {
  const states = ["failing", "dead", "held", "drained"].filter((state) => service[state]).map((state) => `${count(service[state])} ${state === "held" ? "held after the end of their members" : state}`);
  const why = service.named.find(({ state }) => state === "failing")?.why;
  const since = present.since(present.outage(service.name)?.at_ms);
  const said = [linkTo("service", service.name), since === null ? " has no serving instance" : " has had no serving instance"];
  return { mark: "dead", said, since, more: `: ${states.join(", ")}${why ? ` (${brief(why, 200)})` : ""}` };
}

const lossSaid = ({ members, at_ms: at }) => [" is lost: it ended with ", ...linksTo("member", members, 8), ` on ${dayAndTime(at)}`];

/** Returns an entry for each failing instance of a service, or one for all if they are many. */
function failuresSaid(present, { name, named, failing, total }) {
  const instances = named.filter(({ state }) => state === "failing");
  if (failing <= 2 && instances.length === failing) return instances.map((instance) => instanceEntry(present, instance));
  const reasons = [...new Set(instances.map(({ why }) => brief(why ?? "", 100)))].join("; ");
  return [{ mark: "live warm", said: [`${count(failing)} of ${count(total)} instances of `, linkTo("service", name), " are failing"], more: reasons && `: ${reasons}` }];
}

function instanceEntry(present, { service, id, member, state, why, at }) {
  const said = [...instanceSaid(service, id, member), at === null ? ` is ${state}` : ` has been ${state}`];
  return { mark: instanceMark(state), said, since: present.since(at), more: why ? `: ${brief(why, 200)}` : "" };
}

/** Returns the entries of the members that died together, and then of the others in trouble. */
function memberProblems(present) {
  const isDead = (name) => present.named.get(name)?.state === "dead" && !present.named.get(name).drained;
  const groups = present.incidents.filter(({ routine }) => !routine).map((incident) => ({
    ...incident, dead: incident.absences.filter(({ member, instance }) => instance === null && isDead(member)).map(({ member }) => member),
  })).filter(({ dead }) => dead.length > 1);
  const covered = new Set(groups.flatMap(({ dead }) => dead));
  const together = groups.map(({ dead, zone, at_ms: at }) => ({
    mark: "dead", since: present.since(at),
    said: [`${plural(dead.length, "member")}${zone === null ? "" : ` of zone ${brief(zone)}`} went away together: `, ...linksTo("member", dead.sort(collator.compare)), " have been dead"],
  }));

  const others = present.members.filter((member) => gravity(member) < 3 && !covered.has(member.name) && (member.state === "live" || !member.drained));
  return firstOf([...together, ...others.sort(byTrouble).flatMap((member) => memberEntries(member, present))], "members");
}

function memberEntries(member, present) {
  const { name, state, since } = member;
  const { own, checks } = reasonsOf(member);
  const link = linkTo("member", name);
  if (state !== "live") return [{ mark: state, said: [link, ` has been ${state}`], since, more: own && `: ${brief(own, 200)}` }];

  // The check of a service has its instance's entry.
  const reasons = [own === BUSY ? "" : own, ...checks.filter((check) => !present.seen.services || !/^check (service|agent\.instance)\./.test(check))].filter(Boolean);
  return reasons.length ? [{ mark: "live warm", said: [link, " has a problem"], more: `: ${brief(reasons.join("; "), 200)}` }] : [];
}

/** Returns one entry for all members that are CPU-starved, since they tend to share the cause. */
function starvedSaid(members) {
  if (members.length === 0) return [];
  const links = linksTo("member", members.map(({ name }) => name));
  return [{ mark: "live warm", said: [...links, ` ${members.length === 1 ? "has been" : "are"} ${BUSY}`], since: members.length === 1 ? members[0].busy_for : null }];
}

const noticeSaid = ({ code, text, since, advice }) => ({
  mark: "warning", said: [brief(NAME_FIRST.has(code) ? text : sentence(text), 600), since === null ? "" : ","], since, more: `. ${sentence(brief(advice, 300))}.`,
});
