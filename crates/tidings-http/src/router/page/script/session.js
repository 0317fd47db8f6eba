// A session with the observed node: polls its API, follows its events, and passes the results to `hears`.

const PACE_MS = 1000;
/** Above this many members, responses are large, so the page polls half as often. */
const MANY_MEMBERS = 150;
/** Maximum number of the page's other nodes whose exchanges are also polled. */
const MAX_WITNESSES = 11;
const LONGEST_PAUSE_MS = 10000;
/** Number of past events to load when the page opens. */
const EARLIER_EVENTS = 50;

class Session {
  #end = new AbortController();
  #seen = new Map();
  #generations = new Map();
  /** The names of members that are not live. They are not polled. */
  #absent = new Set();
  #lastId = null;
  #hasHeard = false;
  #wake = () => {};

  /** `query` returns further parameters for `/v1/members`, each after an `&`. */
  constructor(node, witnesses, hears, query) {
    this.node = node;
    this.witnesses = [node, ...witnesses.slice(0, MAX_WITNESSES)];
    this.hears = hears;
    this.query = query;
    this.pace = PACE_MS;
  }

  start() {
    this.#watch();
  }

  stop() {
    this.#end.abort();
  }

  get ended() {
    return this.#end.signal.aborted;
  }

  request(path, options = {}) {
    return request(`${this.node.api}${path}`, { ...options, signal: this.#end.signal });
  }

  /** Reads an event stream that has no ids to its end. */
  stream(path, hear) {
    return stream(`${this.node.api}${path}`, null, this.#end.signal, () => {}, hear);
  }

  /** Polls as soon as possible instead of waiting for the interval. */
  hurry() {
    this.#wake();
  }

  async #watch() {
    let failures = 0;
    let listening = false;
    while (!this.ended) {
      let pause = this.pace;
      try {
        const seen = await this.#look();
        if (this.ended) return;
        failures = 0;
        this.hears.saw(seen);
        if (!listening) {
          listening = true;
          this.#listen(seen.sequence);
        }
      } catch (error) {
        if (this.ended) return;
        if (error.status === 401) return this.hears.locked(error);
        pause = Math.min(PACE_MS * 2 ** failures, LONGEST_PAUSE_MS);
        failures += 1;
        this.hears.lost(error, pause);
      }
      await this.#rest(pause);
      if (document.hidden) await this.#shown();
    }
  }

  async #look() {
    const others = this.witnesses.slice(1).filter(({ name }) => !this.#absent.has(name)).map((node) => this.#exchanges(node).catch(() => []));
    const [services, ongoing, members, stats, exchanges, ...more] = await Promise.all([
      this.node.services ? this.request("/v1/services") : null,
      this.node.history ? this.request("/v1/history?since_s=0") : null,
      this.request(`/v1/members?problems=true${this.query()}`), this.request("/v1/stats"), this.#exchanges(this.node), ...others,
    ]);
    this.pace = members.members.length > MANY_MEMBERS ? 2 * PACE_MS : PACE_MS;
    this.#noteGenerations(members);
    this.#absent = new Set(members.members.filter(({ state }) => state !== "live").map(({ name }) => name));
    for (const { name, state } of members.members) if (state === "live") this.#absent.delete(name);
    return { ...members, services, ongoing, stats, exchanges: [...exchanges, ...more.flat()] };
  }

  /** Fetches a node's exchanges since the last poll, each tagged with that node's name as `witness`. */
  async #exchanges(node) {
    const after = this.#seen.get(node.api);
    const query = after === undefined ? "" : `?after=${after}`;
    const answer = await request(`${node.api}/v1/exchanges${query}`, { signal: this.#end.signal });
    const newest = answer.exchanges.at(-1);
    if (newest) this.#seen.set(node.api, newest.seq);
    return answer.exchanges.map((exchange) => ({ ...exchange, witness: node.name }));
  }

  /** Resets the exchange cursor of each node that has restarted, because its numbering starts over. */
  #noteGenerations({ self, members }) {
    for (const node of this.witnesses) {
      const name = node === this.node ? self : node.name;
      const generation = newest(members.filter((member) => member.name === name))?.generation_id;
      if (generation === undefined || this.#generations.get(node.api) === generation) continue;
      if (this.#generations.has(node.api)) this.#seen.delete(node.api);
      this.#generations.set(node.api, generation);
    }
  }

  async #listen(sequence) {
    let failures = 0;
    while (!this.ended) {
      const path = this.#lastId ? "/v1/events" : `/v1/events?after=${Math.max(0, Number(sequence) - EARLIER_EVENTS)}`;
      try {
        await stream(`${this.node.api}${path}`, this.#lastId, this.#end.signal, () => {
          failures = 0;
          this.hears.listens(true);
        }, (event) => this.#heard(event));
      } catch (error) {
        if (error.status === 401) return;
      }
      if (this.ended) return;
      this.hears.listens(false);
      await pauseFor(Math.min(PACE_MS / 2 * 2 ** failures, LONGEST_PAUSE_MS));
      failures += 1;
    }
  }

  #heard(event) {
    if (this.ended) return;
    if (event.id) this.#lastId = event.id;
    if (!event.data) return;
    const isFirst = !this.#hasHeard;
    this.#hasHeard = true;
    // Ignore an initial `lagged` event, because the state was just loaded.
    if (event.kind === "lagged" && isFirst) return;
    this.hears.heard(event);
    if (event.kind !== "key-changed" || this.pace === PACE_MS) this.hurry();
  }

  #rest(ms) {
    return new Promise((resolve) => {
      const earliest = pauseFor(Math.min(ms, PACE_MS / 4));
      const timer = setTimeout(resolve, ms);
      this.#wake = () => earliest.then(() => {
        clearTimeout(timer);
        resolve();
      });
    });
  }

  #shown() {
    return new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
  }
}

/** Picks the live generation of a member, or else the newest. Generation ids may be strings or numbers. */
function newest(members) {
  const weight = (member) => [member.state === "live" ? 1n : 0n, BigInt(member.generation_id)];
  return members.reduce((best, member) => {
    if (!best) return member;
    const [a, b] = [weight(best), weight(member)];
    return b[0] > a[0] || (b[0] === a[0] && b[1] > a[1]) ? member : best;
  }, undefined);
}

const pauseFor = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
