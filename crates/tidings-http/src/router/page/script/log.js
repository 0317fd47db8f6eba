// The event log, newest first.

const MAX_ENTRIES = 300;
const ENTRIES_AT_FIRST = 14;
/** Delay for batching screen reader announcements. Key changes are not announced. */
const GATHERED_FOR_MS = 1200;

class Log {
  /** @type {LogEntry[]} */
  #entries = [];
  /** Why the latest events are missing. @type {Error | null} */
  #error = null;
  #told = 0;
  /** @type {string[]} */
  #gathered = [];
  #timer = 0;
  #drawn = false;
  #list = new Shortened(byId("log-more"), ENTRIES_AT_FIRST, () => this.#draw());

  /** @param {(text: string) => void} announce */
  constructor(announce) {
    this.announce = announce;
    for (const id of ["show-members", "show-keys"]) byId(id).addEventListener("change", () => this.#draw());
  }

  clear() {
    this.#entries = [];
    this.#told = 0;
    this.setError(null);
  }

  /** @param {Error | null} error */
  setError(error) {
    this.#error = error;
    this.#drawSoon();
  }

  /** Adds an event from the stream to the log. @param {StreamEvent} event */
  heard({ id, kind, data }) {
    if (!data) return;
    // The last keys of a member that had ended before are no news.
    if (data.fetched) return;
    // A member that stops publishing a write changes no shared key.
    if (kind === "key-deleted" && sharedWrite(data.key, data.previous?.value)) return;
    const isKey = kind.startsWith("key-");
    const said = isKey ? keySaid(kind, data) : memberSaid(kind, data);
    const at = data.at_ms ?? Date.now();
    const time = make("time", "", clock(at));
    time.dateTime = new Date(at).toISOString();
    const what = make("span", "what", ...said);
    const element = make("li", "", time, markOf(MARKS[kind] ?? ""), what);
    element.dataset.kind = kind;
    if (id) element.title = `event ${id}`;
    this.#entries.unshift({ isKey, isAlways: kind === "lagged", element });
    this.#told += 1;
    if (this.#entries.length > MAX_ENTRIES) this.#entries.pop();
    if (!isKey && Date.now() - at < 10000) this.#announce(what.textContent);
    this.#drawSoon();
  }

  /** @param {string} text */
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
    const [members, keys] = ["show-members", "show-keys"].map((id) => byIdAs(id, HTMLInputElement).checked);
    const shown = this.#entries.filter(({ isKey, isAlways }) => isAlways || (isKey ? keys : members));
    arrange(byId("log"), this.#list.of(shown).map(({ element }) => element));
    const none = shown.length ? "" : this.#entries.length ? "No events of the selected kinds." : "No events yet.";
    tell(byId("log-empty"), this.#error ? `Cannot read the latest events: ${brief(this.#error.message, 300)}.` : none);
    tell(byId("events-count"), this.#told > MAX_ENTRIES ? `the last ${count(MAX_ENTRIES)} of ${count(this.#told)}` : "");
  }
}

/** @type {Record<string, string>} */
const MARKS = {
  "member-live": "live", "member-restarted": "live", "member-moved": "live", "member-dead": "dead", "member-left": "left", "member-forgotten": "left",
  "member-suspected": "suspect", "member-recovered": "live", "name-conflict": "dead", "name-refused": "dead", isolated: "dead", reconnected: "live", "dialect-changed": "live", "key-changed": "key", "key-deleted": "key", lagged: "lag",
};

/** @type {Record<string, string>} */
const SAID = {
  "member-live": "is live", "member-dead": "is dead", "member-left": "has left",
  "member-forgotten": "had a former process, which is no longer listed", "member-restarted": "has restarted", "member-moved": "has a new address",
  "member-suspected": "is suspected", "member-recovered": "has recovered",
  "name-conflict": "has a name conflict: another process uses its name",
  "name-refused": "keeps its name: a node with another certificate tried to use it",
};

/** @param {string} kind @param {EventData} data */
function memberSaid(kind, data) {
  if (kind === "isolated" || kind === "reconnected") {
    const again = kind === "reconnected" ? " again" : "";
    return [linkTo("member", data.name ?? "?", 120), ` reaches ${count(data.reachable ?? 0)} of ${count(data.known ?? 0)} known members${again}`];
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

/**
 * Returns the write of a shared key that a member's key publishes, if it is one. A deletion has the value null.
 * @param {string | undefined} key @param {string | undefined} text
 */
function sharedWrite(key, text) {
  const parts = key?.startsWith("cluster.shared/") && /^(?:alone )?\d+ (\d+) (.+)$/s.exec(text ?? "");
  if (!parts) return null;
  const [length, encoded] = [Number(parts[1]), new TextEncoder().encode(parts[2])];
  const decode = (from = 0, to = encoded.length) => new TextDecoder().decode(encoded.subarray(from, to));
  return { key: decode(0, length), value: encoded.length > length ? decode(length + 1) : null };
}

/** @param {string} text */
const codeOf = (text) => make("code", "", make("bdi", "", text || "(empty)"));

/** @param {string} kind @param {EventData} data */
function keySaid(kind, data) {
  const owner = linkTo("member", data.name ?? "?", 120);
  const shared = sharedWrite(data.key, data.value);
  const { key, value } = shared ?? data;
  const name = codeOf(brief(key ?? "", 80));
  const scope = shared ? [" (shared)"] : [];
  if (kind === "key-deleted" || shared?.value === null) return [owner, " deleted ", name, ...scope];
  return [owner, " set ", name, " to ", codeOf(brief(value ?? "")), ...scope];
}
