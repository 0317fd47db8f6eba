// The cluster's shared keys, as the observed node holds them. They can be set and deleted.

/** Changes that arrive within this time are drawn together. */
const SHARED_DRAW_MS = 100;

class SharedKeys {
  #session = null;
  #values = new Map();
  #drawing = 0;

  #table = new KeyTable({
    prefix: "shared-",
    none: "There are no shared keys.",
    command: "tidings shared set",
    details: ({ value, stamp }) => [bytes(new Blob([value]).size), stampText(Number(stamp))],
    canDelete: () => !this.#session.node.read_only,
    send: (key, options) => this.#session.request(`/v1/shared/${segment(key)}`, options),
  });

  observe(session) {
    this.#session = session;
    this.#values = new Map();
    this.#table.clear();
    byId("shared").hidden = !session.node.shared;
    byId("shared-setter").hidden = Boolean(session.node.read_only);
    if (session.node.shared) this.#follow(session);
  }

  async #follow(session) {
    while (!session.ended) {
      // Each stream lists all values. They replace the former ones only when complete, which reveals missed deletions.
      const values = new Map();
      try {
        await session.stream("/v1/shared-events", (event) => session.ended || this.#hear(event, values));
      } catch (error) {
        if (session.ended || error.status === 401) return;
        if (error instanceof Refused) this.#table.note(`Cannot read them: ${error.message}.`);
      }
      await pauseFor(PACE_MS);
    }
  }

  #hear({ kind, data }, values) {
    if (kind === "shared-set") values.set(data.key, data);
    else if (kind === "shared-deleted") values.delete(data.key);

    if (kind === "shared-listed") {
      this.#table.show(values, this.#values.size > 0);
      this.#values = values;
    } else if (values === this.#values) {
      this.#drawing ||= setTimeout(() => this.#draw(), SHARED_DRAW_MS);
    }
  }

  #draw() {
    this.#drawing = 0;
    this.#table.show(this.#values, true);
  }
}

/** Formats a stamp as a time, if it looks like one: a writer may use any number instead. */
function stampText(stamp) {
  const isTime = stamp > Date.UTC(2020) && stamp < Date.UTC(2100);
  if (!isTime) return String(stamp);
  return `${new Date(stamp).toISOString().slice(0, 19).replace("T", " ")} UTC`;
}
