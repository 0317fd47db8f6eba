// The selected member's key-values. Those of the observed node can be set and deleted.

class Keys {
  #session = null;
  #name = "";
  #loaded = "";
  #busy = false;
  #isWritable = false;

  #table = new KeyTable({
    prefix: "",
    none: "This member has no key-values.",
    command: "tidings set",
    details: ({ version, status }) => [count(version), status === "delete_after_ttl" ? "expires" : status],
    canDelete: (key) => this.#isWritable && !this.#isReserved(key),
    send: (key, options) => this.#send(key, options),
  });

  observe(session) {
    this.#session = session;
    this.select("");
  }

  select(name) {
    if (name === this.#name) return;
    this.#name = name;
    this.#loaded = "";
    this.#table.clear();
  }

  /** Shows the selected member, and reloads its keys if its version has changed. */
  show(member, { self }) {
    if (!member) return;
    this.#isWritable = member.name === self && !this.#session.node.read_only;
    byId("setter").hidden = !this.#isWritable;
    rebuild(byId("keys-of"), member.name, () => [linkTo("member", member.name, 120)]);
    this.#facts(member);
    const version = `${member.name} ${member.generation_id} ${member.max_version} ${member.last_gc_version} ${member.keys}`;
    if (version !== this.#loaded && !this.#busy) this.#load(member.name, version);
  }

  #facts(member) {
    const facts = [
      ["state", `${member.state} for ${age(member.since)}${member.why ? `: ${brief(member.why, 200)}` : ""}${member.why && member.busy_for ? ` (for ${age(member.busy_for)})` : ""}`],
      ["last heard", lastHeard(member)], ["phi", phiText(member.phi)],
      ["address", brief(member.address)], ["run", member.run ?? "unknown"], ["heartbeat", count(member.heartbeat)],
      ["version", count(member.max_version)], ["generation", String(member.generation_id)],
      ["software", brief(member.software ?? "unknown")],
    ];
    const list = byId("facts");
    if (!list.children.length) list.append(...facts.map(([term]) => make("div", term === "phi" ? "of-phi" : "", make("dt", "", term), make("dd"))));
    facts.forEach(([, text], i) => tell(list.children[i].lastElementChild, text));
  }

  async #load(name, version) {
    this.#busy = true;
    try {
      const keys = await this.#session.request(`/v1/nodes/${segment(name)}/keys`);
      if (name !== this.#name) return;
      const isNews = this.#loaded !== "";
      this.#loaded = version;
      this.#table.show(Object.entries(keys), isNews);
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

/** Formats the time since a member's last sign of life, with the node that relayed it, if any. */
function lastHeard({ name, silent_for: silentFor, heard_from: from }) {
  if (silentFor === null) return "–";
  return `${age(silentFor)} ago${from && from !== name ? `, through ${brief(from, 60)}` : ""}`;
}
