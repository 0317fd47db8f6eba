// A session with the observed node: polls its API, and tells the link and the page what came of it.
//
// A browser allows six connections to a host, for all its tabs together. So a session keeps no stream open.

const PACE_MS = 1000;
/** Above this many members, responses are large, so the page polls half as often. */
const MANY_MEMBERS = 150;
/** Maximum number of the page's other nodes whose exchanges are also polled. */
const MAX_WITNESSES = 11;
/** A hidden tab shows only its title. After some minutes, browsers may slow it to one poll a minute. */
const HIDDEN_PACE_MS = 5000;
const LONGEST_PAUSE_MS = 10000;
/** Number of past events to load when the page opens. */
const EARLIER_EVENTS = 50;

class Session {
  pace = PACE_MS;
  #end = new AbortController();
  /** The number of each node's latest exchange, by its API's path. @type {Map<string, number>} */
  #cursors = new Map();
  /** @type {Map<string, Member["generation_id"]>} */
  #generations = new Map();
  /** The names of members that are not live. They are not polled. */
  #absent = new Set();
  /** @type {string | null} */
  #lastId = null;
  /** The run and the sequence number up to which the events have been read. */
  #heardUntil = "";
  #isListening = false;
  #wake = () => {};

  /** @param {PageNode} node @param {PageNode[]} witnesses @param {Link} link @param {Listener} listener */
  constructor(node, witnesses, link, listener) {
    this.node = node;
    this.witnesses = [node, ...witnesses.slice(0, MAX_WITNESSES)];
    this.link = link;
    this.listener = listener;
  }

  stop() {
    this.#end.abort();
  }

  get ended() {
    return this.#end.signal.aborted;
  }

  /** The API's address, as `--api` takes it. Behind a proxy or a tunnel, only the browser knows it. */
  get #location() {
    return urlOf(this.node.api).href.replace(/\/$/, "");
  }

  get isWritable() {
    return !this.node.read_only && !this.link.isReadToken;
  }

  /** Returns the answer to a request. A rejected token locks the page. @param {string} path @param {RequestInit} options */
  async request(path, options = {}) {
    if (this.link.state === "locked") throw new Refused(401, { detail: "the page is locked" });
    const token = storedToken();
    try {
      const { answer, isReadToken } = await request(`${this.node.api}${path}`, { ...options, signal: this.#end.signal });
      if (token === storedToken()) this.link.accepted(isReadToken);
      return answer;
    } catch (error) {
      if (needsToken(error) && token === storedToken()) this.link.lock(asError(error));
      throw error;
    }
  }

  /** Polls as soon as possible instead of waiting for the interval. */
  hurry() {
    this.#wake();
  }

  /** Polls until the session ends. */
  async run() {
    let failures = 0;
    while (!this.ended) {
      const hurried = new Promise((resolve) => (this.#wake = () => resolve(null)));
      let pause = this.pace;
      try {
        const seen = await this.#look();
        if (this.ended) return;
        this.link.answered();
        this.listener.saw(seen);
        this.#listen(seen);
        failures = 0;
      } catch (error) {
        if (this.ended) return;
        pause = retryPause(failures++);
        if (!needsToken(error)) this.link.failed(this.node.name, asError(error), pause);
      }
      if (document.hidden) pause = Math.max(pause, HIDDEN_PACE_MS);
      await Promise.all([pauseFor(PACE_MS / 4), Promise.race([pauseFor(pause), hurried])]);
    }
  }

  /** @returns {Promise<Seen>} */
  async #look() {
    await this.#describe();
    const others = this.witnesses.slice(1).filter(({ name }) => !this.#absent.has(name)).map((node) => this.#exchanges(node).catch(() => []));
    /** @type {Promise<MemberList>} */
    const listed = this.request(`/v1/members?problems=true&api=${segment(this.#location)}${this.listener.query()}`);
    const [list, services, ongoing, stats, ...exchanges] = await Promise.all([
      listed,
      this.node.services ? this.request("/v1/services") : null,
      this.node.history ? this.request("/v1/history?since_s=0") : null,
      this.request("/v1/stats"), this.#exchanges(this.node), ...others,
    ]);
    this.pace = list.members.length > MANY_MEMBERS ? 2 * PACE_MS : PACE_MS;
    this.#noteGenerations(list);
    this.#absent = new Set(list.members.filter(({ state }) => state !== "live").map(({ name }) => name));
    for (const { name, state } of list.members) if (state === "live") this.#absent.delete(name);
    return { ...list, services, ongoing, stats, exchanges: exchanges.flat() };
  }

  /** Reads which routes the node has. It may have restarted with others, even between two polls. */
  async #describe() {
    if (this.link.state === "locked") return;
    /** @type {PageNode[]} */
    const nodes = (await request("page.json", { signal: this.#end.signal })).answer.nodes;
    const { read_only, services, shared, history } = nodes.find(({ api }) => api === this.node.api) ?? this.node;
    Object.assign(this.node, { read_only, services, shared, history });
  }

  /** Fetches a node's exchanges since the last poll. @param {PageNode} node */
  async #exchanges(node) {
    const after = this.#cursors.get(node.api);
    const path = `/v1/exchanges${after === undefined ? "" : `?after=${after}`}`;
    const answer = node === this.node ? await this.request(path) : (await request(node.api + path, { signal: this.#end.signal })).answer;
    /** @type {Exchange[]} */
    const exchanges = answer.exchanges;
    for (const exchange of exchanges) {
      exchange.witness = node.name;
      this.#cursors.set(node.api, exchange.seq);
    }
    return exchanges;
  }

  /** Resets the exchange cursor of each node that has restarted, because its numbering starts over. @param {MemberList} list */
  #noteGenerations({ self, members }) {
    for (const node of this.witnesses) {
      const name = node === this.node ? self : node.name;
      const runs = members.filter((member) => member.name === name);
      if (runs.length === 0) continue;
      const generation = newest(runs).generation_id;
      if ((this.#generations.get(node.api) ?? generation) !== generation) this.#cursors.delete(node.api);
      this.#generations.set(node.api, generation);
    }
  }

  /** Reads the events up to a poll. After a failure, the next poll tries again. @param {Seen} seen */
  async #listen({ sequence }) {
    const goal = `${this.#generations.get(this.node.api)}-${sequence}`;
    if (this.#isListening || goal === this.#heardUntil) return;
    this.#isListening = true;
    try {
      const path = `${this.node.api}/v1/events?after=${Math.max(0, sequence - EARLIER_EVENTS)}`;
      for await (const event of pastEvents(path, this.#lastId, this.#end.signal)) {
        if (this.ended) return;
        // Events from before the page was opened are not missed.
        if (event.kind !== "lagged" || this.#heardUntil) this.listener.heard(event);
        this.#lastId = event.id ?? this.#lastId;
        if (Number(event.id?.split("-")[1]) >= sequence) break;
      }
      this.#heardUntil = goal;
      this.listener.readEvents(null);
    } catch (error) {
      if (!this.ended) this.listener.readEvents(asError(error));
    } finally {
      this.#isListening = false;
    }
  }
}

/** @param {number} failures */
const retryPause = (failures) => Math.min(PACE_MS * 2 ** failures, LONGEST_PAUSE_MS);

/** Picks the live run of a member, or else the newest. @param {Member[]} runs */
function newest(runs) {
  return runs.reduce((best, run) => {
    const order = Number(run.state === "live") - Number(best.state === "live");
    return order > 0 || (order === 0 && BigInt(run.generation_id) > BigInt(best.generation_id)) ? run : best;
  });
}
