// What holds now: the members and services of one poll, joined with the node's problems and the times in its history.

/** @type {Record<string, string>} */
const INSTANCE_MARKS = { serving: "live", failing: "live warm", lapsed: "live warm", held: "suspect", invalid: "warning" };

/** @param {Member} member */
const isUp = ({ state }) => state === "live" || state === "suspect";
/** A drained host may be switched off, so its death is no trouble. @param {Member} member */
const isSwitchedOff = ({ state, drained }) => state === "dead" && drained;
/** @param {string} state */
const instanceMark = (state) => INSTANCE_MARKS[state] ?? state;

/** Returns a member's sort rank, most severe first. @param {Member} member */
const gravity = (member) => (member.isImpaired ? 2 : isSwitchedOff(member) ? 4 : { dead: 0, suspect: 1, left: 4 }[member.state] ?? 3);

/**
 * Orders members by severity, then dead and suspect ones by most recent change, then by name.
 * @param {Member} a @param {Member} b
 */
function byTrouble(a, b) {
  const order = gravity(a) - gravity(b);
  return order || (gravity(a) < 2 ? Math.round(a.since - b.since) : 0) || collator.compare(a.name, b.name);
}

/** @param {Member} member */
const memberMark = ({ state, drained, isImpaired }) => (isImpaired ? "live warm" : ["live", "dead"].includes(state) && drained ? "drained" : state);

class Present {
  /** @type {Map<string, Absence>} */
  #absences = new Map();

  /** @param {Seen} seen */
  constructor(seen) {
    const incidents = seen.ongoing?.incidents ?? [];
    // A restarted node may briefly be listed in several runs.
    const named = new Map([...Map.groupBy(seen.members, ({ name }) => name)].map(([name, runs]) => [name, newest(runs)]));
    const problems = seen.problems.present.filter(({ severity }) => severity !== "note");
    this.seen = seen;
    this.named = named;
    this.problems = problems;
    for (const absence of incidents.flatMap(({ absences }) => absences).filter(({ ongoing }) => ongoing)) {
      const { member, instance, services } = absence;
      this.#absences.set(JSON.stringify(instance === null ? [member] : [member, services[0], instance]), absence);
    }

    this.members = [...named.values()].toSorted((a, b) => collator.compare(a.name, b.name));
    const troubled = new Set(problems.flatMap(({ members }) => members));
    for (const member of this.members) {
      member.isImpaired = member.state === "live" && troubled.has(member.name);
      // The history counts from the start of the silence, and outlasts a restart of this node.
      const absence = isUp(member) ? undefined : this.absence(member.name);
      if (absence?.length_ms) member.since = absence.length_ms / 1000;
    }
    this.services = (seen.services?.services ?? []).map((service) => this.#service(service));
  }

  /**
   * Returns the absence that still lasts: of a member, or with a service and an id, of its instance.
   * @param {...string} subject
   */
  absence(...subject) {
    return this.#absences.get(JSON.stringify(subject));
  }

  /** Returns whether an absence in the history is a critical problem now. @param {Absence} absence */
  isCritical({ ongoing, member, instance, services }) {
    /** @param {Problem} problem */
    const isSame = (problem) => (member === "" ? problem.service === services[0] : instance === null && problem.service === null && problem.members.includes(member));
    return ongoing && this.problems.some((problem) => problem.severity === "critical" && isSame(problem));
  }

  /**
   * Adds to an instance its service, and since when it is in its state. One that starts does not count as failing.
   * @param {string} service @param {ListedInstance} instance @returns {Instance}
   */
  instance(service, instance) {
    const { member, id = "default" } = instance;
    const own = this.absence(member, service, id);
    const state = instance.state === "failing" && own?.cause === "starting" ? "starting" : instance.state;
    const isWithMember = ["dead", "held"].includes(state) || (state === "left" && !own);
    const absence = state === "serving" ? undefined : isWithMember ? this.absence(member) : own;
    const why = instance.why ?? (isWithMember ? this.#whyAway(member) : null);
    return { ...instance, service, id, state, why, at: absence?.at_ms ?? null };
  }

  /** Returns the instances whose lease has lapsed. Only the history knows them. @returns {Instance[]} */
  lapsed() {
    const lapses = [...this.#absences.values()].filter(({ cause }) => cause === "lapsed");
    return lapses.map(({ member, services, instance, at_ms: at }) => ({ service: services[0], id: instance ?? "default", member, state: "lapsed", address: null, why: "its program crashed, or stopped renewing its lease", at }));
  }

  /** Returns the seconds since `at`, by the agent's clock. @param {number | null} at */
  since(at) {
    return at === null ? null : Math.max(0, this.seen.problems.now_ms - at) / 1000;
  }

  /** @param {string} name */
  #whyAway(name) {
    const member = this.named.get(name);
    if (!member) return null;
    return member.state === "left" ? "its member has left" : `its member is ${member.state}: ${member.why}`;
  }

  /** @param {ListedService} service @returns {Service} */
  #service(service) {
    const named = service.not_serving.map((instance) => this.instance(service.name, instance));
    const starting = [...this.#absences.values()].filter(({ cause, services }) => cause === "starting" && services[0] === service.name).length;
    const failing = Math.max(0, service.failing - starting);
    const severity = this.problems.find((problem) => problem.service === service.name)?.severity;
    return { ...service, named, failing, severity };
  }
}
