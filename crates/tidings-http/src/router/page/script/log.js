// The event log, newest first.

const MAX_ENTRIES = 300;
const ENTRIES_AT_FIRST = 14;
/** Delay for batching screen reader announcements. Key changes are not announced. */
const GATHERED_FOR_MS = 1200;

class Log {
  #entries = [];
  #told = 0;
  #gathered = [];
  #timer = 0;
  #drawn = false;
  #list = new Shortened(byId("log-more"), ENTRIES_AT_FIRST, () => this.#draw());

  constructor(announce) {
    this.announce = announce;
    for (const id of ["show-members", "show-keys"]) byId(id).addEventListener("change", () => this.#draw());
  }

  clear() {
    this.#entries = [];
    this.#told = 0;
    this.#draw();
  }

  /** Adds an event from the stream to the log. */
  heard({ id, kind, data }) {
    // A member that stops publishing a write changes no shared key.
    if (kind === "key-deleted" && sharedWrite(data.key, data.previous?.value)) return;
    const isKey = kind.startsWith("key-");
    const said = isKey ? keySaid(kind, data) : memberSaid(kind, data);
    const at = data.at_ms ?? Date.now();
    const time = make("time", "", clock(at));
    time.dateTime = new Date(at).toISOString();
    const element = make("li", "", time, markOf(MARKS[kind] ?? ""), make("span", "what", ...said));
    element.dataset.kind = kind;
    if (id) element.title = `event ${id}`;
    this.#entries.unshift({ isKey, isAlways: kind === "lagged", element });
    this.#told += 1;
    if (this.#entries.length > MAX_ENTRIES) this.#entries.pop();
    if (!isKey && Date.now() - at < 10000) this.#announce(element.lastElementChild.textContent);
    this.#drawSoon();
  }

  #announce(text) {
    this.#gathered.push(text);
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      const many = this.#gathered.length;
      this.announce(many > 4 ? `${many} members changed` : this.#gathered.join(". "));
      this.#gathered = [];
    }, GATHERED_FOR_MS);
  }

  /** Schedules one redraw for a burst of events. */
  #drawSoon() {
    if (this.#drawn) return;
    this.#drawn = true;
    setTimeout(() => {
      this.#drawn = false;
      this.#draw();
    }, 60);
  }

  #draw() {
    const [members, keys] = ["show-members", "show-keys"].map((id) => byId(id).checked);
    const shown = this.#entries.filter(({ isKey, isAlways }) => isAlways || (isKey ? keys : members));
    arrange(byId("log"), this.#list.of(shown).map(({ element }) => element));
    byId("log-empty").hidden = shown.length > 0;
    tell(byId("log-empty"), this.#entries.length ? "No events of the selected kinds." : "No events yet.");
    tell(byId("events-count"), this.#told > MAX_ENTRIES ? `the last ${count(MAX_ENTRIES)} of ${count(this.#told)}` : "");
  }
}

const MARKS = {
  "member-live": "live", "member-restarted": "live", "member-moved": "live", "member-dead": "dead", "member-left": "left", "member-forgotten": "left",
  "member-suspected": "suspect", "member-recovered": "live", "name-conflict": "dead", "name-refused": "dead", isolated: "dead", reconnected: "live", "dialect-changed": "live", "key-changed": "key", "key-deleted": "key", lagged: "lag",
};

const SAID = {
  "member-live": "is live", "member-dead": "is dead", "member-left": "has left",
  "member-forgotten": "had a former process, which is no longer listed", "member-restarted": "has restarted", "member-moved": "has a new address",
  "member-suspected": "is suspected", "member-recovered": "has recovered",
  "name-conflict": "has a name conflict: another process uses its name",
  "name-refused": "keeps its name: a node with another certificate tried to use it",
};

function memberSaid(kind, data) {
  if (kind === "isolated" || kind === "reconnected") {
    const again = kind === "reconnected" ? " again" : "";
    return [linkTo("member", data.name ?? "?", 120), ` reaches ${count(data.reachable)} of ${count(data.known)} known members${again}`];
  }
  if (kind === "dialect-changed") {
    return [linkTo("member", data.name ?? "?", 120), ` now speaks the ${data.dialect} dialect`];
  }
  if (kind === "lagged") {
    const missed = data.missed === null || data.missed === undefined ? "Some events were missed" : `${plural(data.missed, "event was", "events were")} missed`;
    return [`${missed}; the state was read again.`];
  }
  return [linkTo("member", data.name ?? "?", 120), ` ${SAID[kind] ?? kind}`];
}

/** Returns the write of a shared key that a member's key publishes, if it is one. A deletion has the value null. */
function sharedWrite(key, text) {
  const parts = key?.startsWith("cluster.shared/") && /^\d+ (\d+) (.+)$/s.exec(text ?? "");
  if (!parts) return null;
  const [length, bytes] = [Number(parts[1]), new TextEncoder().encode(parts[2])];
  const decode = (from, to) => new TextDecoder().decode(bytes.subarray(from, to));
  return { key: decode(0, length), value: bytes.length > length ? decode(length + 1) : null };
}

function keySaid(kind, data) {
  const owner = linkTo("member", data.name ?? "?", 120);
  const shared = sharedWrite(data.key, data.value);
  const { key, value } = shared ?? data;
  const code = (text) => make("code", "", make("bdi", "", text || "(empty)"));
  const name = code(brief(key ?? "", 80));
  const scope = shared ? [" (shared)"] : [];
  if (kind === "key-deleted" || shared?.value === null) return [owner, " deleted ", name, ...scope];
  return [owner, " set ", name, " to ", code(brief(value ?? "")), ...scope];
}
