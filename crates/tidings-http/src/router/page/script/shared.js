// The cluster's shared keys, as the observed node holds them. They can be set and deleted.

/** They are read after each of the node's events, and at this interval, since a repair of the map causes no event. */
const SHARED_PACE_MS = 5000;

class SharedKeys {
  #session;
  #writes = 0;
  /** @type {Reading<SharedValues>} */
  #reading = new Reading("the shared keys", () => this.#table.show(this.#reading, sharedEntries));
  #form = new KeyForm("shared-", "tidings shared set", async (path, options) => {
    await this.#session().request(`/v1/shared/${path}`, options);
    this.#writes += 1;
    this.#session().hurry();
  });
  #table = new KeyTable("shared-", "There are no shared keys.", this.#form);

  /** @param {() => Session} session */
  constructor(session) {
    this.#session = session;
  }

  clear() {
    this.#reading.clear();
    this.#table.clear();
  }

  /** @param {Seen} seen */
  show({ sequence }) {
    const session = this.#session();
    byId("shared").hidden = !session.node.shared;
    if (!session.node.shared) return this.clear();
    this.#form.isOffered = session.isWritable;
    this.#reading.update("", `${sequence} ${this.#writes} ${every(SHARED_PACE_MS)}`, () => session.request("/v1/shared"));
    this.#table.show(this.#reading, sharedEntries);
  }
}

/** @param {SharedValues} values @returns {KeyEntry[]} */
function sharedEntries(values) {
  const encoder = new TextEncoder();
  return Object.entries(values).map(([key, { value, stamp }]) => ({ key, value, details: [bytes(encoder.encode(value).length), stampText(stamp)] }));
}

/** Formats a stamp as a time, if it looks like one: a writer may use any number instead. @param {number | string} stamp */
function stampText(stamp) {
  const isTime = typeof stamp === "number" && stamp > Date.UTC(2020) && stamp < Date.UTC(2100);
  if (!isTime) return String(stamp);
  return `${new Date(stamp).toISOString().slice(0, 19).replace("T", " ")} UTC`;
}
