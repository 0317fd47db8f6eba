// The page's entry point: connects the session with the observed node to all components.

const page = { nodes: [], session: null, seen: null, present: null, foremost: new Map(), chosen: "", before: null, failing: null };

const route = new Route(() => {
  subject.reset();
  services.reset(route.view);
  timeline.turnTo(null);
  show();
  page.session?.hurry();
});
const picture = new Picture(byId("picture"), byId("tip"), choose, (name) => route.go(`?member=${segment(name)}`));
const members = new Members(() => page.session?.hurry());
const services = new Services();
const problemList = new Shortened(byId("troubles-more"), PROBLEMS_AT_FIRST, show);
const keys = new Keys(show);
const subject = new Subject(route, keys);
const timeline = new Timeline(route, () => page.present);
const views = new Views();
const sharedKeys = new SharedKeys();
const log = new Log((text) => tell(byId("said"), text));
const traffic = new Chart(byId("traffic"), byId("traffic-legend"), {
  series: [{ name: "sent", label: "sent" }, { name: "received", label: "received" }], unit: rate, least: 100,
  says: ([sent, received]) => sent === null ? "Traffic over time" : `Traffic over the last minutes; now ${rate(sent)} sent, ${rate(received)} received`,
});
const phi = new Chart(byId("phi"), byId("phi-legend"), {
  series: [{ name: "highest", label: "highest of all live members" }, { name: "chosen", label: "selected member" }],
  unit: (n) => String(Number(n.toFixed(2))), least: 2,
  says: ([highest]) => `Phi over the last minutes; the highest of all live members is now ${phiText(highest)}`,
});

function choose(name) {
  if (page.chosen !== name) {
    phi.restart(1);
    phi.rename(1, brief(name, 24));
  }
  page.chosen = name;
  picture.select(name);
  const member = page.foremost.get(name);
  if (member && document.activeElement === byId("picture")) {
    tell(byId("said"), `${brief(name)}, ${stateText(member)}${phiSuffix(member)}`);
  }
}

/** Draws the view that the URL names. The others cost nothing meanwhile. */
function show() {
  const { seen, present } = page;
  if (!seen) return;
  const shared = { self: seen.self, threshold: seen.stats.phi_threshold };
  showHead(seen, present.problems);

  if (route.view === "overview") showOverview(present, problemList, views.differ);
  if (route.shows("services")) services.show(present, route.view);
  if (route.shows("subject")) subject.show(page.session, present);
  if (route.shows("history")) timeline.refresh();
  if (route.shows("members")) {
    members.show(present.members, shared);
    if (seen.common_keys) members.setCommon(seen.common_keys, present.members);
  }
  if (route.shows("gossip")) {
    picture.show(present.members, shared);
    byId("picture").setAttribute("aria-label", `${plural(present.members.length, "member")} in a picture: ${counts(present.members)}`);
    tell(byId("picture-note"), pictureNote(present.members.length));
  }
}

const hears = {
  saw(seen) {
    // Phi decides about deaths only in aiocluster's dialect.
    if (seen.stats.dialect !== "aiocluster") for (const member of seen.members) member.phi = null;
    page.seen = seen;
    page.foremost = foremostOf(seen.members);
    page.present = new Present(seen, page.foremost);
    recovered();
    if (!page.foremost.has(page.chosen)) choose(seen.self);
    byId("main").dataset.dialect = seen.stats.dialect;
    byId("main").setAttribute("aria-busy", "false");
    show();
    showAbout(seen);
    showFigures(seen, page.present.members);
    if (route.shows("gossip")) picture.exchanged(exchangesOf(seen), page.session.pace);
  },

  heard(event) {
    log.heard(event);
  },

  listens(isOpen) {
    page.listens = isOpen;
    showLink();
  },

  lost(error, pause) {
    page.failing ??= { since: performance.now() };
    page.failing.next = performance.now() + pause;
    const name = brief(page.session.node.name || page.seen?.self || "The agent", 60);
    const what = error instanceof Refused ? `${name} returned an error: ${error.message}.` : `${name} does not answer.`;
    const shown = page.seen ? ` The data shown is from ${clock(page.seenAt)}.` : "";
    const alarm = byId("alarm");
    const text = `${what}${shown} Retrying.`;
    // Write the text only when it changes, because screen readers announce every write.
    if (page.failing.text !== text) {
      page.failing.text = text;
      tell(alarm, text);
    }
    alarm.hidden = false;
    byId("main").dataset.stale = "yes";
    showLink();
  },

  locked(error) {
    askForToken(sessionStorage.getItem(TOKEN_SLOT) ? `The token was rejected: ${error.message}` : "");
  },
};

/** Maps each name to one member, since a restarted node may briefly be listed in several generations. */
function foremostOf(all) {
  const named = new Map();
  for (const member of all) named.set(member.name, [...(named.get(member.name) ?? []), member]);
  return new Map([...named].map(([name, generations]) => [name, newest(generations)]));
}

function recovered() {
  page.seenAt = Date.now();
  if (page.failing) tell(byId("said"), "The agent answers again.");
  page.failing = null;
  byId("alarm").hidden = true;
  byId("main").dataset.stale = "no";
  showLink();
}

function showLink() {
  const link = byId("link");
  const { failing, listens } = page;
  link.dataset.link = failing ? "down" : listens ? "up" : "starting";
  const wait = failing ? Math.max(0, Math.ceil((failing.next - performance.now()) / 1000)) : 0;
  tell(byId("link-text"), failing ? `no answer for ${duration(Math.floor((performance.now() - failing.since) / 1000) * 1000 || 1000)}, retrying ${wait ? `in ${wait} s` : "now"}`
    : listens ? "live" : "connecting");
}

function showHead({ cluster_id, self }, problems) {
  tell(byId("cluster"), brief(cluster_id));
  tell(byId("self"), page.nodes.length > 1 ? "" : brief(self));
  byId("nav-problems").hidden = problems.length === 0;
  byId("nav-problems").dataset.severity = problems[0]?.severity ?? "";
  tell(byId("nav-problems"), count(problems.length));
  byId("nav-problems").setAttribute("aria-label", plural(problems.length, "problem"));
  const dead = page.present.members.filter((member) => member.state === "dead" && !isSwitchedOff(member)).length;
  document.title = `${dead ? `(${count(dead)} dead) ` : problems.length ? "(!) " : ""}${route.title} · ${brief(cluster_id, 40)} · tidings`;
  for (const option of byId("node").options) {
    const state = page.foremost.get(option.value)?.state;
    tell(option, `${brief(option.value, 60)}${state && state !== "live" ? ` (${state})` : ""}`);
  }
}

function counts(list) {
  const inState = (state) => list.filter((member) => member.state === state && !isSwitchedOff(member)).length;
  const suspect = inState("suspect");
  const drained = list.filter((member) => member.drained).length;
  return `${inState("live")} live, ${suspect ? `${suspect} suspect, ` : ""}${inState("dead")} dead, ${inState("left")} left${drained ? `, ${drained} drained` : ""}`;
}

function pictureNote(many) {
  if (many === 1) return `No other members yet. Start another node with --seed ${brief(page.foremost.get(page.seen.self).address)}`;
  const witnesses = page.session.witnesses.length;
  const by = witnesses > 1 ? `${count(witnesses)} nodes` : "this node";
  const rows = picture.isGrid ? `${count(many)} members by name, row by row. ` : "";
  return `${rows}Lines show exchanges of ${by} in the last ${picture.isGrid ? 10 : 30} s, dashed if they failed. Moving dots start at the node that dialled.`;
}

/** Converts exchanges to edges between member names. If both ends report one, the dialler's report is used. */
function exchangesOf(seen) {
  const byAddress = new Map([...page.foremost.values()].map(({ address, name }) => [address, name]));
  const witnesses = new Set(page.session.witnesses.map(({ name }) => name));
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

function showFigures({ stats }, list) {
  const now = performance.now();
  const phis = list.filter((member) => isUp(member) && member.phi !== null).map((member) => member.phi);
  const highest = phis.length ? Math.max(...phis) : null;
  const threshold = stats.phi_threshold;
  tell(byId("figure-phi"), phiText(highest));
  byId("figure-phi").dataset.mood = highest >= threshold ? "alarm" : highest >= threshold / 2 ? "worry" : "";
  tell(byId("ramp-top"), String(threshold));
  tell(byId("figure-round"), duration(stats.gossip_interval_ms));
  tell(byId("figure-uptime"), duration(Math.floor(stats.uptime_ms / 1000) * 1000 || 1));
  phi.least = threshold * 1.1;
  phi.setLimit(threshold, `dead above ${threshold}`);
  phi.add(now, [highest, page.foremost.get(page.chosen)?.phi ?? null]);

  const { bytes_sent: sent, bytes_received: received } = stats.driver;
  const before = page.before;
  const passed = before ? stats.uptime_ms - before.uptime : 0;
  // Skip samples too close together to give a rate. After a restart, the counters begin at 0 again.
  if (before && passed > 0 && passed < 300) return;
  page.before = { sent, received, uptime: stats.uptime_ms };
  if (!before || passed <= 0) return;
  const per = (from, to) => (Math.max(0, to - from) / passed) * 1000;
  const [out, in_] = [per(before.sent, sent), per(before.received, received)];
  tell(byId("figure-sent"), rate(out));
  tell(byId("figure-received"), rate(in_));
  tell(byId("traffic-of"), `of ${brief(page.seen.self, 40)}`);
  traffic.add(now, [out, in_]);
}

function observe(node) {
  page.session?.stop();
  if (page.session && page.session.node !== node) {
    Object.assign(page, { seen: null, before: null, chosen: "", listens: false, failing: null, foremost: new Map() });
    byId("alarm").hidden = true;
    byId("main").dataset.stale = "no";
    log.clear();
    traffic.clear();
    phi.clear();
    picture.forget();
  }
  page.session = new Session(node, page.nodes.filter((other) => other !== node), hears, () => (route.shows("members") ? members.query : ""));
  byId("nav-services").hidden = !node.services;
  byId("nav-history").hidden = !node.history;
  keys.observe(page.session);
  sharedKeys.observe(page.session);
  views.observe(page.session);
  timeline.observe(page.session);
  page.session.start();
  if (page.nodes.length > 1) history.replaceState(null, "", `#${segment(node.name)}`);
}

function askForToken(why) {
  tell(byId("asks-answer"), why);
  byId("asks-answer").dataset.mood = "alarm";
  byId("token").value = "";
  byId("asks").showModal();
}

byId("asks-form").addEventListener("submit", () => {
  sessionStorage.setItem(TOKEN_SLOT, byId("token").value.trim());
  observe(page.session.node);
});
// The dialog cannot be dismissed, because the page shows nothing without a token.
byId("asks").addEventListener("cancel", (event) => event.preventDefault());

byId("node").addEventListener("change", (event) => {
  const node = page.nodes.find(({ name }) => name === event.target.value);
  if (node) observe(node);
});

document.addEventListener("keydown", (event) => {
  const isTyping = event.target.closest("input, select, textarea, dialog");
  if (event.key !== "/" || isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  event.preventDefault();
  if (route.view !== "members") route.go("?view=members");
  byId("search").focus();
});

setInterval(() => page.failing && showLink(), 1000);

async function start() {
  services.reset(route.view);
  byId("guide").href = address(byId("guide").getAttribute("href"));
  for (let tries = 0; !page.nodes.length; tries += 1) {
    try {
      page.nodes = (await request("page.json")).nodes;
    } catch (error) {
      byId("alarm").hidden = false;
      tell(byId("alarm"), `The agent does not list its nodes (${error.message}). Retrying.`);
      await pauseFor(Math.min(1000 * 2 ** tries, 10000));
    }
  }
  byId("alarm").hidden = true;
  const picker = byId("node");
  if (page.nodes.length > 1) {
    // Only the demo has several nodes. It opens on what moves.
    for (const id of ["gossip", "events"]) byId(id).dataset.views += " overview";
    byId("services").before(byId("gossip"), byId("events"));
    route.apply();
    picker.hidden = false;
    picker.append(...page.nodes.map(({ name }) => new Option(brief(name, 60), name)));
  }
  const node = page.nodes.find(({ name }) => `#${segment(name)}` === location.hash) ?? page.nodes[0];
  picker.value = node.name;
  observe(node);
}

start();
