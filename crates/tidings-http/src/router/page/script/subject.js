// The head of the view of a member, a service or this node: its verdict, and its instances.

const INSTANCES_AT_FIRST = 50;
/** Maximum number of services whose instances are read for one member. Each takes a request. */
const MAX_SERVICES_OF_A_MEMBER = 24;
const MOODS = { dead: "alarm", suspect: "worry", "live warm": "worry", live: "calm" };

class Subject {
  #instances = [];
  #isReading = false;
  #list = new Shortened(byId("instances-more"), INSTANCES_AT_FIRST, () => this.#drawInstances());

  constructor(route, keys) {
    Object.assign(this, { route, keys });
  }

  /** Clears what belongs to the previous subject. */
  reset() {
    this.#instances = [];
    this.#list.reset();
    byId("instances").hidden = true;
  }

  show(session, present) {
    const { view } = this.route;
    this.present = present;
    this.name = view === "node" ? present.seen.self : this.route.name;
    tell(byId("subject-kind"), view === "node" ? "this node" : view);
    tell(byId("subject-name"), brief(this.name));

    const member = view === "service" ? undefined : present.named.get(this.name);
    showFacts(member, present.seen.self);
    if (view !== "service") this.keys.show(member, present.seen);
    this.#draw();
    if (view !== "node" && session.node.services) this.#read(session);
  }

  #draw() {
    const entries = this.route.view === "service" ? this.#serviceSaid() : this.#memberSaid();
    byId("subject").dataset.mood = MOODS[entries[0].mark] ?? "";
    showEntries(byId("subject-state"), entries.slice(0, 2 * PROBLEMS_AT_FIRST));
    this.#drawInstances();
  }

  #memberSaid() {
    const { present } = this;
    const [member, absence] = [present.named.get(this.name), present.absence(this.name)];
    const evidence = absence ? [{ mark: "none", said: [`Since ${dayAndTime(absence.at_ms)}`], more: `, ${brief(absence.text, 500)}` }] : [];
    const problems = this.#problems(({ members }) => members.includes(this.name));
    if (!member) return [...problems, { mark: "left", said: ["This node does not list it."] }, ...evidence];

    const { state, drained, since, why } = member;
    const more = why ? `: ${brief(why.replace(/^drained: /, ""), 300)}` : "";
    if (state === "left") return [...problems, { mark: state, said: ["It has left"], since, more }, ...evidence];
    if (drained) return [...problems, { mark: "drained", said: [state === "live" ? "It is drained" : `It is drained, and ${state}`], more }, ...evidence];
    return [...(problems.length ? problems : [{ mark: state, said: [`It is ${state}`], since, more }]), ...evidence];
  }

  #serviceSaid() {
    const isThis = (name) => name?.toLowerCase() === this.name.toLowerCase();
    const problems = this.#problems(({ service }) => isThis(service));
    const service = this.present.services.find(({ name }) => isThis(name));
    if (!service) return problems.length ? problems : [{ mark: "left", said: ["No member offers it."] }];
    if (service.severity === "critical") return problems;
    return [{ mark: serviceMark(service), said: [`${count(service.serving)} of ${plural(service.total, "instance")} serving`] }, ...problems];
  }

  #problems(isWanted) {
    return this.present.problems.filter(isWanted).map((problem) => problemEntry(this.present, problem));
  }

  /** Reads the instances of the service in view, or of each service that the member in view has a key for. */
  async #read(session) {
    if (this.#isReading) return;
    const [{ view }, { name }] = [this.route, this];
    const offered = Object.keys(this.keys.held).map((key) => /^(?:agent\.(?:failing\.)?)?service\.(.+)$/s.exec(key)?.[1]);
    const wanted = new Set((view === "service" ? [name] : offered).map((service) => service?.toLowerCase()));
    const services = this.present.services.filter((service) => wanted.has(service.name));

    this.#isReading = true;
    const read = (service) => session.request(`/v1/services/${segment(service.name)}`).catch((error) => ({ error }));
    const answers = await Promise.all(services.slice(0, MAX_SERVICES_OF_A_MEMBER).map(read));
    this.#isReading = false;
    if (session.ended || view !== this.route.view || name !== this.route.name) return;

    const all = answers.flatMap((answer) => (answer.instances ?? []).map((instance) => this.present.instance(answer.name, instance)));
    const isWanted = ({ service, member }) => (view === "service" ? wanted.has(service) : member === name);
    this.#instances = [...this.present.lapsed(), ...all].filter(isWanted);
    const error = answers.find((answer) => answer.error)?.error;
    const note = error ? `Cannot read all instances: ${error.message}` : services.length > answers.length ? `These are its first ${answers.length} services.` : "";
    tell(byId("instances-note"), note);
    byId("instances-note").hidden = !note;
    byId("instances").hidden = this.#instances.length === 0 && !note;
    this.#drawInstances();
  }

  #drawInstances() {
    const build = ({ service, id, member, state, at, address, why }) => make("tr", "",
      make("td", "", make("span", "", ...instanceSaid(service, id, member))),
      make("td", "", make("span", "badge", markOf(instanceMark(state)), state)),
      make("td", "", make("span", "", at === null ? "" : dayAndTime(at), make("span", "quiet since"))),
      make("td", "", address === null ? make("span", "quiet", state === "invalid" ? "unusable" : "withdrawn") : make("bdi", "", brief(address, 300))),
      make("td", "rest", make("bdi", "", brief(why ?? "", 300))));
    const tick = (row, { at }) => tell(row.querySelector(".since"), at === null ? "" : ` (${age(this.present.since(at))})`);
    showEach(byId("instance-rows"), this.#list.of(this.#instances), build, { tick });
  }
}

function showFacts(member, self) {
  const facts = !member ? [] : [
    ["address", brief(member.address)], ["last heard", member.name === self ? null : lastHeard(member)],
    ["phi", member.phi === null ? null : phiText(member.phi)], ["software", member.software && brief(member.software)], ["run", member.run],
    ["heartbeat", count(member.heartbeat)], ["version", count(member.max_version)], ["generation", String(member.generation_id)],
  ];
  showEach(byId("facts"), facts.filter(([, text]) => text), ([term]) => make("div", "", make("dt", "", term), make("dd")), {
    identify: ([term]) => term, tick: (fact, [, text]) => tell(fact.lastElementChild, text),
  });
}

/** Formats the time since a member's last sign of life, with the member that relayed it, if any. */
function lastHeard({ name, silent_for: silentFor, heard_from: from }) {
  if (silentFor === null) return null;
  return `${age(silentFor)} ago${from && from !== name ? `, through ${brief(from, 60)}` : ""}`;
}
