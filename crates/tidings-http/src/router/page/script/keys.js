// The key-values of the member in view. Those of the observed node can be set and deleted.

/** The keys that nodes and agents write for themselves. Users write the others under `agent.`: instances and drains. */
const INTERNAL_KEY = /^(tidings\.|cluster\.(key$|shared$|shared\/)|agent\.(service\.|failing\.|(absent|forgotten|http|drain-mode)$))/;

class Keys {
  #name = "";
  #session;
  /** @type {Reading<KeyValues>} */
  #reading;
  #form = new KeyForm("", "tidings set", async (path, options) => {
    await this.#session().request(`/v1/keys/${path}`, options);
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
    this.#reading.update(name, `${generation_id} ${max_version} ${last_gc_version} ${keys}`, () => this.#session().request(`/v1/nodes/${segment(name)}/keys`));
    this.#table.show(this.#reading, keyEntries);
  }
}

/** @param {KeyValues} held @returns {KeyEntry[]} */
function keyEntries(held) {
  /** Beside a list of instances, an agent chooses the value of `service.NAME`, unless the instance `default` serves. @param {string} key */
  const isDerived = (key) => {
    const list = key.startsWith("service.") ? held[`agent.${key.toLowerCase()}`] : undefined;
    return list !== undefined && !/(^| )default=serving/.test(list.value);
  };
  return Object.entries(held).map(([key, { value, version, status }]) => (
    { key, value, details: [count(version), status === "delete_after_ttl" ? "expires" : status], isInternal: INTERNAL_KEY.test(key) || isDerived(key) }));
}
