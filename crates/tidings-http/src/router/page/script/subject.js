// The view of one member or one service. Its URL ends in `?member=NAME` or `?service=NAME`.

/** Maximum number of instances to render. Those that need attention come first. */
const MAX_INSTANCE_ROWS = 600;
const INSTANCE_MARKS = { serving: "live", failing: "live warm", held: "suspect", invalid: "warning" };

/** Returns a link to the view of a member or a service. */
function linkTo(kind, name, most = 60) {
  const link = make("a", "to", make("bdi", "", brief(name, most)));
  link.href = `?${kind}=${segment(name)}`;
  return link;
}

const withCommas = (parts) => parts.flatMap((part, i) => (i ? [", ", part] : [part]));

/** Replaces an element's children only if `data` has changed, so that they keep the focus. */
function rebuild(element, data, children) {
  const text = JSON.stringify(data);
  if (element.builtFrom === text) return;
  element.builtFrom = text;
  element.replaceChildren(...children());
}

class Subject {
  /** `member` or `service`, or undefined for the whole cluster. */
  kind;
  name = "";

  constructor(changed) {
    const follow = () => {
      const before = this.query;
      this.#read();
      if (this.query !== before) changed();
    };
    addEventListener("popstate", follow);
    document.addEventListener("click", (event) => {
      const link = event.target.closest("a.to");
      if (!link || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
      event.preventDefault();
      history.pushState(null, "", location.pathname + link.search + location.hash);
      follow();
      byId(this.kind ? "subject" : "members").focus({ preventScroll: true });
      scrollTo(0, 0);
    });
    this.#read();
  }

  /** The parameter that selects this subject in `/v1/history`. */
  get query() {
    return this.kind ? `&${this.kind}=${segment(this.name)}` : "";
  }

  #read() {
    const parameters = new URLSearchParams(location.search);
    this.kind = ["member", "service"].find((kind) => parameters.get(kind));
    this.name = this.kind ? parameters.get(this.kind) : "";
    document.body.dataset.view = this.kind ?? "cluster";
    byId("subject").hidden = !this.kind;
    byId("instances").hidden = true;
    tell(byId("subject-kind"), this.kind ?? "");
    tell(byId("subject-name"), brief(this.name));
    this.#say("…");
  }

  #say(...parts) {
    rebuild(byId("subject-state"), parts.map((part) => part.textContent ?? part), () => parts);
  }

  /** `members` maps names to members, and `lost` lists the lost services. */
  show(session, { services }, members, lost) {
    const member = members.get(this.name);
    byId("keys").hidden = this.kind === "member" && !member;
    if (this.kind === "member") this.#say(member ? `It is ${stateText(member)}.` : "This node does not list it.");
    if (this.kind !== "service") return;

    const isThis = ({ name }) => name.toLowerCase() === this.name.toLowerCase();
    const [service, loss] = [services?.services.find(isThis), lost.find(isThis)];
    if (service && !loss) return void this.#showInstances(session);
    byId("instances").hidden = true;
    this.#say(...(loss ? ["It", ...lossSaid(loss), "."] : ["No member offers it."]));
  }

  async #showInstances(session) {
    const asked = this.query;
    const { serving, total, instances, error } = await session.request(`/v1/services/${segment(this.name)}?ids=true`).catch((error) => ({ error }));
    if (asked !== this.query || session.ended) return;
    if (error) return this.#say(`Cannot read its instances: ${error.message}`);

    const shown = instances.slice(0, MAX_INSTANCE_ROWS);
    this.#say(`${count(serving)} of ${count(total)} serving.${shown.length < instances.length ? ` The table has the first ${count(shown.length)}.` : ""}`);
    byId("instances").hidden = false;
    rebuild(byId("instance-rows"), shown, () => shown.map(({ member, id, state, address, why }) => make("tr", "",
      make("td", "", linkTo("member", member), instanceSuffix(id)),
      make("td", "", make("span", "badge", make("i", `mark ${INSTANCE_MARKS[state] ?? state}`), state)),
      make("td", "", make("bdi", "", brief([address, why].filter(Boolean).join(": "), 300))))));
  }
}

const instanceSuffix = (id) => (id && id !== "default" ? ` (${brief(id, 63)})` : "");

const lossSaid = ({ members, at_ms: at }) => [" is lost: it ended with ", ...withCommas(members.map((name) => linkTo("member", name))), ` on ${dayAndTime(at)}`];
