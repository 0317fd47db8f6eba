// The page's entry point: connects the session with the observed node to all components.

const page = {
  /** @type {PageNode[]} */
  nodes: [],
  /** @type {Session | null} */
  session: null,
  /** The latest poll. @type {Present | null} */
  present: null,
  /** The member that is selected in the picture. */
  chosen: "",
  /** The counters from which the next rates of traffic follow. @type {Record<"sent" | "received" | "uptime", number> | null} */
  before: null,
};

/** Returns the session, for the parts that act only once there is one. */
function session() {
  if (!page.session) throw new Silent();
  return page.session;
}

const route = new Route(() => {
  services.reset(route.view);
  timeline.reset();
  show();
  page.session?.hurry();
});
const link = new Link(show, () => page.session?.hurry());
const picker = byIdAs("node", HTMLSelectElement);
const picture = new Picture(byIdAs("picture", HTMLCanvasElement), byId("tip"), choose, (name) => route.go(`?member=${segment(name)}`));
const members = new Members(() => page.session?.hurry());
const services = new Services();
const problemList = new Shortened(byId("troubles-more"), PROBLEMS_AT_FIRST, show);
const keys = new Keys(session, show);
const subject = new Subject(route, keys);
const timeline = new Timeline(route, show);
const views = new Views();
const sharedKeys = new SharedKeys(session);
const log = new Log((text) => tell(byId("said"), text));
const traffic = new Chart(byIdAs("traffic", SVGSVGElement), byId("traffic-legend"), {
  series: [{ name: "sent", label: "sent" }, { name: "received", label: "received" }], unit: rate, least: 100,
  says: ([sent, received]) => `Traffic over the last minutes; now ${rate(sent ?? 0)} sent, ${rate(received ?? 0)} received`,
});
const phi = new Chart(byIdAs("phi", SVGSVGElement), byId("phi-legend"), {
  series: [{ name: "highest", label: "highest of all live members" }, { name: "chosen", label: "selected member" }],
  unit: (n) => String(Number(n.toFixed(2))), least: 2,
  says: ([highest]) => `Phi over the last minutes; the highest of all live members is now ${phiText(highest)}`,
});

/** @param {string} name */
function choose(name) {
  if (page.chosen !== name) {
    phi.restart(1);
    phi.rename(1, brief(name, 24));
  }
  page.chosen = name;
  picture.select(name);
  const member = page.present?.named.get(name);
  if (member && document.activeElement === byId("picture")) {
    tell(byId("said"), `${brief(name)}, ${stateText(member)}${phiSuffix(member)}`);
  }
}

/** Draws the view that the URL names, unless the tab is hidden. The others cost nothing meanwhile. */
function show() {
  const { present } = page;
  showTitle(present);
  byId("nav-services").hidden = page.session !== null && !page.session.node.services;
  byId("nav-history").hidden = page.session !== null && !page.session.node.history;
  if (!present || document.hidden) return;
  const { seen } = present;
  const viewpoint = { self: seen.self, threshold: seen.stats.phi_threshold };
  showHead(present);
  views.refresh(session());

  if (route.view === "overview") showOverview(present, problemList, views.differ, link.staleSince);
  if (route.shows("services")) services.show(present, route.view);
  if (route.shows("subject")) subject.show(session(), present);
  if (route.shows("shared")) sharedKeys.show(seen);
  if (route.shows("history")) timeline.show(session(), present);
  if (route.shows("members")) {
    members.show(present.members, viewpoint);
    if (seen.common_keys) members.setCommon(seen.common_keys, present.members);
  }
  if (route.shows("gossip")) {
    picture.show(present.members, viewpoint);
    byId("picture").ariaLabel = `${plural(present.members.length, "member")} in a picture: ${counts(present.members)}`;
    tell(byId("picture-note"), pictureNote(present));
  }
}

/** @type {Listener} */
const listener = {
  query: () => (route.shows("members") ? members.query : ""),

  saw(seen) {
    // Phi decides about deaths only in aiocluster's dialect.
    if (seen.stats.dialect !== "aiocluster") for (const member of seen.members) member.phi = null;
    const present = (page.present = new Present(seen));
    if (!present.named.has(page.chosen)) choose(seen.self);
    byId("main").dataset.dialect = seen.stats.dialect;
    show();
    showAbout(seen);
    showFigures(present);
    if (route.shows("gossip") && !document.hidden) picture.exchanged(exchangesOf(present), session().pace);
  },

  heard: (event) => log.heard(event),
  readEvents: (error) => log.setError(error),
};

/** A tab in the background shows only its title. @param {Present | null} present */
function showTitle(present) {
  const dead = present?.members.filter((member) => member.state === "dead" && !isSwitchedOff(member)).length;
  const trouble = dead ? `(${count(dead)} dead) ` : present?.problems.length ? "(!) " : "";
  const mark = { down: "(no answer) ", locked: "(locked) ", starting: document.hidden && present ? "(paused) " : trouble, up: trouble }[link.state];
  document.title = `${mark}${route.title}${present ? ` · ${brief(present.seen.cluster_id, 40)}` : ""} · tidings`;
}

/** @param {Present} present */
function showHead({ seen, problems, named }) {
  tell(byId("cluster"), brief(seen.cluster_id));
  tell(byId("self"), page.nodes.length > 1 ? "" : brief(seen.self));
  byId("nav-problems").hidden = problems.length === 0;
  byId("nav-problems").dataset.severity = problems[0]?.severity ?? "";
  tell(byId("nav-problems"), count(problems.length));
  byId("nav-problems").ariaLabel = plural(problems.length, "problem");
  for (const option of picker.options) {
    const state = named.get(option.value)?.state;
    tell(option, `${brief(option.value, 60)}${state && state !== "live" ? ` (${state})` : ""}`);
  }
}

/** @param {Member[]} list */
function counts(list) {
  const inState = (/** @type {string} */ state) => list.filter((member) => member.state === state && !isSwitchedOff(member)).length;
  const suspect = inState("suspect");
  const drained = list.filter((member) => member.drained).length;
  return `${inState("live")} live, ${suspect ? `${suspect} suspect, ` : ""}${inState("dead")} dead, ${inState("left")} left${drained ? `, ${drained} drained` : ""}`;
}

/** @param {Present} present */
function pictureNote({ members: [first], named: { size: many } }) {
  if (many === 1) return `No other members yet. Start another node with --seed ${brief(first.address)}`;
  const witnesses = session().witnesses.length;
  const by = witnesses > 1 ? `${count(witnesses)} nodes` : "this node";
  const rows = picture.isGrid ? `${count(many)} members by name, row by row. ` : "";
  return `${rows}Lines show exchanges of ${by} in the last ${picture.isGrid ? 10 : 30} s, dashed if they failed. Moving dots start at the node that dialled.`;
}

/**
 * Converts exchanges to edges between member names. If both ends report one, the dialler's report is used.
 * @param {Present} present
 */
function exchangesOf({ seen, named }) {
  const byAddress = new Map([...named.values()].map(({ address, name }) => [address, name]));
  const witnesses = new Set(session().witnesses.map(({ name }) => name));
  const told = [];
  for (const exchange of seen.exchanges) {
    const witness = exchange.witness || seen.self;
    const peer = exchange.peer ?? byAddress.get(exchange.address);
    const isDialled = exchange.direction === "dialled";
    if (peer === undefined || (!isDialled && witnesses.has(peer))) continue;
    // Skipped and cancelled exchanges reached no peer.
    if (exchange.outcome === "skipped" || exchange.outcome === "cancelled") continue;
    const [from, to] = isDialled ? [witness, peer] : [peer, witness];
    told.push({ from, to, went: exchange.outcome === "completed", ago: exchange.ended_ms_ago });
  }
  return told;
}

/** @param {Present} present */
function showFigures({ seen: { stats, self }, members: list, named }) {
  const now = performance.now();
  const phis = list.filter(isUp).flatMap((member) => member.phi ?? []);
  const highest = phis.length ? Math.max(...phis) : null;
  const threshold = stats.phi_threshold;
  tell(byId("figure-phi"), phiText(highest));
  byId("figure-phi").dataset.mood = phis.some((value) => value >= threshold) ? "alarm" : phis.some((value) => value >= threshold / 2) ? "worry" : "";
  tell(byId("ramp-top"), String(threshold));
  tell(byId("figure-round"), duration(stats.gossip_interval_ms));
  tell(byId("figure-uptime"), duration(Math.floor(stats.uptime_ms / 1000) * 1000 || 1));
  phi.least = threshold * 1.1;
  phi.setLimit(threshold, `dead above ${threshold}`);
  phi.add(now, [highest, named.get(page.chosen)?.phi ?? null]);

  const { bytes_sent: sent, bytes_received: received } = stats.driver;
  const before = page.before;
  const passed = before ? stats.uptime_ms - before.uptime : 0;
  // Skip samples too close together to give a rate. After a restart, the counters begin at 0 again.
  if (before && passed > 0 && passed < 300) return;
  page.before = { sent, received, uptime: stats.uptime_ms };
  if (!before || passed <= 0) return;
  const rates = [sent - before.sent, received - before.received].map((more) => (Math.max(0, more) / passed) * 1000);
  tell(byId("figure-sent"), rate(rates[0]));
  tell(byId("figure-received"), rate(rates[1]));
  tell(byId("traffic-of"), `of ${brief(self, 40)}`);
  traffic.add(now, rates);
}

/** Observes the node that the URL's fragment names, or else the first. */
function observe() {
  const node = page.nodes.find(({ name }) => `#${segment(name)}` === location.hash) ?? page.nodes[0];
  if (page.nodes.length > 1) history.replaceState(null, "", `#${segment(node.name)}`);
  picker.value = node.name;
  if (node === page.session?.node) return;

  page.session?.stop();
  Object.assign(page, { present: null, before: null, chosen: "" });
  for (const part of [log, traffic, phi, picture, keys, sharedKeys, subject, views]) part.clear();
  timeline.reset();
  page.session = new Session(node, page.nodes.filter((other) => other !== node), link, listener);
  link.reset();
  page.session.run();
}

document.addEventListener("keydown", (event) => {
  const isTyping = closest(event, "input, select, textarea, dialog");
  if (event.key !== "/" || isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  event.preventDefault();
  if (route.view !== "members") route.go("?view=members");
  byId("search").focus();
});

async function start() {
  ignoreSecondPresses();
  keepFocusNearby();
  services.reset(route.view);
  const guide = byIdAs("guide", HTMLAnchorElement);
  guide.href = urlOf(`guide${guide.hash}`).href;
  for (let failures = 0; !page.nodes.length; failures += 1) {
    try {
      page.nodes = (await request("page.json")).answer.nodes;
    } catch (error) {
      link.failed("The agent", asError(error), retryPause(failures));
      await pauseFor(retryPause(failures));
    }
  }

  if (page.nodes.length > 1) {
    // Only the demo has several nodes. It opens on what moves.
    for (const id of ["gossip", "events"]) byId(id).dataset.views += " overview";
    byId("services").before(byId("gossip"), byId("events"));
    route.apply();
    picker.hidden = false;
    picker.append(...page.nodes.map(({ name }) => new Option(brief(name, 60), name)));
    picker.addEventListener("change", () => (location.hash = segment(picker.value)));
    addEventListener("popstate", observe);
  }
  observe();
}

start();
