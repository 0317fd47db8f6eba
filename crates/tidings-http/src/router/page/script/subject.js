// The head of the view of a member, a service or this node: its verdict, and its instances.

const INSTANCES_AT_FIRST = 50;
/** Maximum number of services whose instances are read for one member. Each takes a request. */
const MAX_SERVICES_OF_A_MEMBER = 24;
/** @type {Record<string, string>} */
const MOODS = { dead: "alarm", suspect: "worry", "live warm": "worry", live: "calm" };

class Subject {
  #route;
  #keys;
  /** @type {Present | null} */
  #present = null;
  #name = "";
  /** How many services the subject has. */
  #services = 0;
  /** @type {Reading<Instance[]>} */
  #reading = new Reading("the instances", () => this.#drawInstances());
  #list = new Shortened(byId("instances-more"), INSTANCES_AT_FIRST, () => this.#drawInstances());

  /** @param {Route} route @param {Keys} keys */
  constructor(route, keys) {
    this.#route = route;
    this.#keys = keys;
  }

  clear() {
    this.#reading.clear();
  }

  /** @param {Session} session @param {Present} present */
  show(session, present) {
    const { view } = this.#route;
    const name = view === "node" ? present.seen.self : this.#route.name;
    if (name !== this.#name) this.#list.reset();
    [this.#present, this.#name] = [present, name];
    tell(byId("subject-kind"), view === "node" ? "this node" : view);
    tell(byId("subject-name"), brief(name));

    const member = view === "service" ? undefined : present.named.get(name);
    showFacts(member, present.seen.self);
    if (view !== "service") this.#keys.show(member, present.seen);
    const entries = view === "service" ? serviceEntries(present, name) : memberEntries(present, name);
    byId("subject").dataset.mood = MOODS[entries[0].mark] ?? "";
    showEntries(byId("subject-state"), entries.slice(0, 2 * PROBLEMS_AT_FIRST));
    if (view === "node") return;
    this.#read(session, present, view, name);
    this.#drawInstances();
  }

  /**
   * Reads the instances of the service in view, or of each service that the member in view has a key for.
   * @param {Session} session @param {Present} present @param {string} view @param {string} name
   */
  #read(session, present, view, name) {
    const offered = Object.keys(this.#keys.held).map((key) => /^(?:agent\.(?:failing\.)?)?service\.(.+)$/s.exec(key)?.[1]);
    const wanted = new Set((view === "service" ? [name] : offered).map((service) => service?.toLowerCase()));
    const services = present.services.filter((service) => wanted.has(service.name));
    this.#services = services.length;

    /** @param {Service} service */
    const read = async (service) => {
      /** @type {ListedInstance[]} */
      const instances = (await session.request(`/v1/services/${pathPart(service.name, "tidings services")}`)).instances;
      return instances.map((instance) => present.instance(service.name, instance));
    };
    this.#reading.update(`${view} ${name}`, `${present.seen.problems.now_ms} ${services.length}`, async () => {
      const listed = await Promise.all(services.slice(0, MAX_SERVICES_OF_A_MEMBER).map(read));
      return [...present.lapsed(), ...listed.flat()].filter(({ service, member }) => (view === "service" ? wanted.has(service) : member === name));
    });
  }

  #drawInstances() {
    const instances = this.#reading.answer ?? [];
    const note = this.#reading.note || (this.#services > MAX_SERVICES_OF_A_MEMBER ? `These are its first ${MAX_SERVICES_OF_A_MEMBER} services.` : "");
    tell(byId("instances-note"), note);
    byId("instances").hidden = instances.length === 0 && (this.#services === 0 || !note);
    showEach(byId("instance-rows"), this.#list.of(instances), instanceRow, {
      tick: (row, { at }) => tell(allOf(row, ".since")[0], at === null ? "" : ` (${age(this.#present?.since(at) ?? 0)})`),
    });
  }
}

/** @param {Instance} instance */
const instanceRow = ({ service, id, member, state, at, address, why }) => make("tr", "",
  make("td", "", make("span", "", ...instanceSaid(service, id, member))),
  make("td", "", make("span", "badge", markOf(instanceMark(state)), state)),
  make("td", "", make("span", "", at === null ? "" : dayAndTime(at), make("span", "quiet since"))),
  make("td", "", address === null ? make("span", "quiet", state === "invalid" ? "unusable" : "withdrawn") : make("bdi", "", brief(address, 300))),
  make("td", "rest", make("bdi", "", brief(why ?? "", 300))));

/** @param {Present} present @param {string} name @returns {Entry[]} */
function memberEntries(present, name) {
  const [member, absence] = [present.named.get(name), present.absence(name)];
  const evidence = absence ? [{ mark: "none", said: [`Since ${dayAndTime(absence.at_ms)}`], more: `, ${brief(absence.text, 500)}` }] : [];
  const problems = present.problems.filter(({ members }) => members.includes(name)).map((problem) => problemEntry(present, problem));
  if (!member) return [...problems, { mark: "left", said: ["This node does not list it."] }, ...evidence];

  const { state, drained, since, why } = member;
  const more = why ? `: ${brief(why.replace(/^drained: /, ""), 300)}` : "";
  if (state === "left") return [...problems, { mark: state, said: ["It has left"], since, more }, ...evidence];
  if (drained) return [...problems, { mark: "drained", said: [state === "live" ? "It is drained" : `It is drained, and ${state}`], more }, ...evidence];
  return [...(problems.length ? problems : [{ mark: state, said: [`It is ${state}`], since, more }]), ...evidence];
}

/** @param {Present} present @param {string} name @returns {Entry[]} */
function serviceEntries(present, name) {
  const isThis = (/** @type {string | null} */ other) => other?.toLowerCase() === name.toLowerCase();
  const problems = present.problems.filter((problem) => isThis(problem.service)).map((problem) => problemEntry(present, problem));
  const service = present.services.find((listed) => isThis(listed.name));
  if (!service) return problems.length ? problems : [{ mark: "left", said: ["No member offers it."] }];
  if (service.severity === "critical") return problems;
  return [{ mark: serviceMark(service), said: [`${count(service.serving)} of ${plural(service.total, "instance")} serving`] }, ...problems];
}

/** @param {Member | undefined} member @param {string} self */
function showFacts(member, self) {
  /** @type {[string, string | null][]} */
  const facts = !member ? [] : [
    ["address", brief(member.address)], ["last heard", member.name === self ? null : lastHeard(member)],
    ["phi", member.phi === null ? null : phiText(member.phi)], ["software", member.software && brief(member.software)], ["run", member.run],
    ["heartbeat", count(member.heartbeat)], ["version", count(member.max_version)], ["generation", String(member.generation_id)],
  ];
  showEach(byId("facts"), facts.filter(([, text]) => text), ([term]) => make("div", "", make("dt", "", term), make("dd")), {
    identify: ([term]) => term, tick: (fact, [, text]) => tell(fact.children[1], text ?? ""),
  });
}

/** Formats the time since a member's last sign of life, with the member that relayed it, if any. @param {Member} member */
function lastHeard({ name, silent_for: silentFor, heard_from: from }) {
  if (silentFor === null) return null;
  return `${age(silentFor)} ago${from && from !== name ? `, through ${brief(from, 60)}` : ""}`;
}
