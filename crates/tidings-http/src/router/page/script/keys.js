// The key-values of the member in view. Those of the observed node can be set and deleted.

/** The keys that only nodes and agents write. Users write the others under `agent.`: instances and drains. */
const INTERNAL_KEY = /^(tidings\.|cluster\.(key$|shared$|shared\/)|agent\.(service\.|(absent|forgotten|http|drain-mode)$))/;
/** Checks write the keys with this prefix, but so may users. */
const FAILING_PREFIX = "agent.failing.";
/** A new expiry changes no version, so the node's own keys are read at this interval too, for each thousand of them. */
const EXPIRY_PACE_MS = 3000;

class Keys {
  #name = "";
  #writes = 0;
  #session;
  /** @type {Reading<KeyValues>} */
  #reading;
  #form = new KeyForm("", "tidings set", async (path, options, key) => {
    // The table could not delete it again.
    if (INTERNAL_KEY.test(key)) throw new Error("it is reserved for the node itself; choose another key");
    await this.#session().request(`/v1/keys/${path}`, options);
    this.#writes += 1;
    this.#session().hurry();
  });
  #table = new KeyTable("", "This member has no key-values.", this.#form);

  /** `read` follows each attempt to read them. @param {() => Session} session @param {() => void} read */
  constructor(session, read) {
    this.#session = session;
    this.#reading = new Reading("the key-values", () => {
      this.#table.show(this.#reading, keyEntries);
      if (!this.#reading.note) read();
    });
  }

  /** The key-values that were last read. */
  get held() {
    return this.#reading.answer ?? {};
  }

  clear() {
    this.#reading.clear();
    this.#table.clear();
  }

  /** Shows the keys of a member, and reads them again if its version has changed. @param {Member | undefined} member @param {Seen} seen */
  show(member, { self }) {
    byId("keys").hidden = !member;
    if ((member?.name ?? "") !== this.#name) this.clear();
    this.#name = member?.name ?? "";
    if (!member) return;

    const { name, generation_id, max_version, last_gc_version, keys } = member;
    this.#form.isOffered = name === self && this.#session().isWritable;
    const expiries = name === self ? `${this.#writes} ${every(EXPIRY_PACE_MS * (1 + Math.floor(keys / 1000)))}` : "";
    const read = async () => this.#session().request(`/v1/nodes/${pathPart(name, "tidings keys")}/keys`);
    this.#reading.update(name, `${generation_id} ${max_version} ${last_gc_version} ${keys} ${expiries}`, read);
    this.#table.show(this.#reading, keyEntries);
  }
}

/** @param {KeyValues} held @returns {KeyEntry[]} */
function keyEntries(held) {
  return Object.entries(held).map(([key, { value, version, status, ttl_s: left }]) => {
    // Beside a list of instances, an agent chooses the value of `service.NAME`, unless the instance `default` serves.
    const list = key.startsWith("service.") ? held[`agent.${key.toLowerCase()}`]?.value : undefined;
    const isFixed = INTERNAL_KEY.test(key) || (list !== undefined && !/(^| )default=/.test(list));
    const isInternal = isFixed || key.startsWith(FAILING_PREFIX) || (list !== undefined && !/(^| )default=serving/.test(list));
    const expiresAt = left === undefined ? undefined : performance.now() + 1000 * left;
    const details = [count(version), status === "delete_after_ttl" || left !== undefined ? "expires" : status];
    return { key, value, details, expiresAt, isInternal, isFixed };
  });
}
