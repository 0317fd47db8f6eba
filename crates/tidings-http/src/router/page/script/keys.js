// The key-values of the member in view. Those of the observed node can be set and deleted.

class Keys {
  #session = null;
  #name = "";
  #loaded = "";
  #busy = false;
  #isWritable = false;
  /** The key-values that were last read. */
  held = {};

  #table = new KeyTable({
    prefix: "",
    none: "This member has no key-values.",
    command: "tidings set",
    details: ({ version, status }) => [count(version), status === "delete_after_ttl" ? "expires" : status],
    canDelete: (key) => this.#isWritable && !this.#isReserved(key),
    send: (key, options) => this.#send(key, options),
  });

  /** `loaded` is called when other key-values have arrived. */
  constructor(loaded) {
    this.loaded = loaded;
  }

  observe(session) {
    this.#session = session;
    this.select("");
  }

  select(name) {
    if (name === this.#name) return;
    this.#name = name;
    this.#loaded = "";
    this.held = {};
    this.#table.clear();
  }

  /** Shows the keys of a member, and reads them again if its version has changed. */
  show(member, { self }) {
    byId("keys").hidden = !member;
    this.select(member?.name ?? "");
    if (!member) return;
    this.#isWritable = member.name === self && !this.#session.node.read_only;
    byId("setter").hidden = !this.#isWritable;
    const version = `${member.name} ${member.generation_id} ${member.max_version} ${member.last_gc_version} ${member.keys}`;
    if (version !== this.#loaded && !this.#busy) this.#load(member.name, version);
  }

  async #load(name, version) {
    this.#busy = true;
    try {
      const keys = await this.#session.request(`/v1/nodes/${segment(name)}/keys`);
      if (name !== this.#name) return;
      const isNews = this.#loaded !== "";
      this.#loaded = version;
      this.held = keys;
      this.#table.show(Object.entries(keys), isNews);
      this.loaded();
    } catch (error) {
      if (error instanceof Refused && name === this.#name) this.#table.note(`Cannot read the key-values: ${error.message}`);
    } finally {
      this.#busy = false;
    }
  }

  #isReserved(key) {
    return key.startsWith("tidings.") || key === "cluster.key" || (this.#session.node.shared && /^cluster\.shared(\/|$)/.test(key));
  }

  async #send(key, options) {
    const ttl = options.method === "PUT" ? byId("set-ttl").value.trim() : "";
    await this.#session.request(`/v1/keys/${segment(key)}${ttl ? `?ttl_s=${segment(ttl)}` : ""}`, options);
    this.#session.hurry();
  }
}
