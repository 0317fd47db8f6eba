// The list of problems at the top of the page. It is hidden if there are none.

/** Maximum number of members in the list. The table shows all of them in the same order. */
const MAX_NAMED = 3;
/** Maximum number of services that are down, and of those that are lost. */
const MAX_EFFECTS = 5;
/** The sort rank of each state, most severe first. */
const GRAVITY = { dead: 0, suspect: 1, live: 3, left: 4 };

/** The agent's `why` text for a member whose only problem is that it is CPU-starved. */
const BUSY = "CPU-starved";

/** Returns a member's sort rank. A live member with a warning ranks between suspect and healthy. */
const gravity = ({ state, why }) => (state === "live" && why ? 2 : GRAVITY[state] ?? 3);

/** Orders members by severity, then dead and suspect ones by most recent change, then by name. */
function byTrouble(a, b) {
  const order = gravity(a) - gravity(b);
  return order || (gravity(a) < 2 ? a.since - b.since : 0) || collator.compare(a.name, b.name);
}

class Troubles {
  constructor() {
    this.list = byId("troubles-list");
  }

  /** Lists the effects on services, then severe warnings, members with problems, notices and minor warnings. */
  show(members, { services, warnings, notices }, { incidents, lost_services: lost }) {
    const dead = new Set(members.filter(({ state }) => state === "dead").map(({ name }) => name));
    const stillDead = ({ absences }) => absences.filter((it) => it.ongoing && it.instance === null && dead.has(it.member)).map((it) => it.member);
    const together = incidents.filter((incident) => stillDead(incident).length > 1).slice(0, MAX_NAMED);
    const covered = new Set(together.flatMap(stillDead));

    const inTrouble = members.filter((member) => gravity(member) < 3 && !covered.has(member.name)).sort(byTrouble);
    const named = inTrouble.slice(0, MAX_NAMED);
    const isGrave = ({ code }) => code !== "settings-differ";
    const entries = [
      ...effects(services?.services ?? [], lost), ...warnings.filter(isGrave).map(warningSaid),
      ...together.map((incident) => incidentSaid(incident, stillDead(incident))), ...named.map((member) => this.#memberSaid(member)),
    ];
    const more = inTrouble.length - named.length;
    if (more > 0) entries.push({ mark: "none", said: [`and ${count(more)} more; the table lists them first`] });
    entries.push(...[...notices, ...warnings.filter((warning) => !isGrave(warning))].map(warningSaid));
    byId("troubles").hidden = entries.length === 0;
    while (this.list.children.length > entries.length) this.list.lastElementChild.remove();
    entries.forEach((entry, i) => this.#entry(i, entry));
  }

  /** Updates entry `i`. Rebuilds it only if more than the time changed, to not disturb clicks or screen readers. */
  #entry(i, { mark, said, since, more, of }) {
    let element = this.list.children[i];
    const text = JSON.stringify([mark, of, more, said.map((part) => part.textContent ?? part)]);
    if (element?.dataset.text !== text) {
      const sign = make("i", `mark ${mark}`);
      sign.setAttribute("aria-hidden", "true");
      const made = make("li", "", sign, make("span", "", ...said, make("span", "since"), ...(more ? [make("span", "quiet", more)] : [])));
      made.dataset.text = text;
      if (element) element.replaceWith(made);
      else this.list.append(made);
      element = made;
    }
    tell(element.querySelector(".since"), since === undefined || since === null ? "" : of ? ` for ${age(since)}` : ` (for ${age(since)})`);
  }

  #memberSaid({ name, state, since, why, busy_for: busyFor }) {
    const link = linkTo("member", name);
    if (why === BUSY) return { of: name, mark: "live warm", said: [link, ` has been ${BUSY}`], since: busyFor, more: "" };
    const isLive = state === "live";
    return {
      of: name, mark: isLive ? "live warm" : state, said: [link, isLive ? " is live but has a problem" : ` has been ${state}`],
      since: isLive ? null : since, more: why ? `: ${brief(why, 200)}` : "",
    };
  }
}

/** Returns the entries for services that nothing serves. One that is wholly drained is meant to be so. */
function effects(services, lost) {
  const down = services.filter(({ total, serving, drained }) => serving === 0 && total > drained).map((service) => ({
    mark: "dead", said: ["The service ", linkTo("service", service.name), " has no instance that is known to serve"],
    more: `: ${SERVICE_COLUMNS.filter((state) => service[state]).map((state) => `${count(service[state])} ${state}`).join(", ")}`,
  }));
  const gone = lost.map((loss) => ({ mark: "dead", said: ["The service ", linkTo("service", loss.name), ...lossSaid(loss)] }));

  const firstOf = (entries, rest) => entries.length <= MAX_EFFECTS ? entries
    : [...entries.slice(0, MAX_EFFECTS), { mark: "none", said: [`and ${count(entries.length - MAX_EFFECTS)} more; ${rest}`] }];
  return [...firstOf(down, "the table lists them first"), ...firstOf(gone, "'tidings services' lists them")];
}

const incidentSaid = ({ total, zone, at_ms: at }, names) => ({
  mark: "dead",
  said: [
    `${plural(total, "member")}${zone === null ? "" : ` of zone ${brief(zone)}`} went away together on ${dayAndTime(at)}. Still dead: `,
    ...withCommas(names.slice(0, MAX_NAMED).map((name) => linkTo("member", name))), names.length > MAX_NAMED ? " and others" : "",
  ],
});

const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** The notices that may begin with a name, which must keep its case. */
const NAME_FIRST = new Set(["crash-loop", "unreachable", "was-isolated", "was-paused", "wrong-key"]);

const warningSaid = ({ code, text, since, advice }) => ({
  mark: "warning", said: [brief(NAME_FIRST.has(code) ? text : sentence(text), 600)], since, more: `. ${sentence(brief(advice, 300))}.`,
});

/** Formats a duration in its largest unit, adding the next smaller unit for values below ten. */
function age(seconds) {
  const [s, min, h, d] = [1, 60, 3600, 86400].map((unit) => Math.floor(seconds / unit));
  if (min < 1) return `${s} s`;
  if (min < 10) return `${min} min ${s % 60} s`;
  if (h < 1) return `${min} min`;
  if (h < 10) return `${h} h ${min % 60} min`;
  return d < 1 ? `${h} h` : d < 10 ? `${d} d ${h % 24} h` : `${d} d`;
}
