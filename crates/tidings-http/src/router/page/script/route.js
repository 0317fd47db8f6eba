// The view that the URL names: `?view=NAME`, `?member=NAME` or `?service=NAME`. Without any, it is the overview.

const VIEW_TITLES = new Map([["services", "Services"], ["members", "Members"], ["history", "History"], ["node", "This node"]]);

class Route {
  view = "overview";
  /** The name of the member or the service in view. */
  name = "";
  parameters = new URLSearchParams();
  #search = "";

  /** @param {() => void} changed */
  constructor(changed) {
    this.changed = changed;
    addEventListener("popstate", () => this.#follow());
    document.addEventListener("click", (event) => {
      const anchor = closest(event, "a.to");
      if (!(anchor instanceof HTMLAnchorElement) || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
      event.preventDefault();
      this.go(anchor.search);
    });
    byId("skip").addEventListener("click", (event) => {
      // The URL's fragment names the observed node.
      event.preventDefault();
      byId("main").focus();
    });
    if (location.hash === "#members" && !location.search) history.replaceState(null, "", "?view=members");
    this.#read();
  }

  get title() {
    return this.name ? brief(this.name, 40) : VIEW_TITLES.get(this.view) ?? "Overview";
  }

  /** Whether the element with this id is part of the view. @param {string} id */
  shows(id) {
    return !byId(id).classList.contains("elsewhere");
  }

  /** Opens another view. @param {string} search */
  go(search) {
    this.refine(search);
    byId("main").focus({ preventScroll: true });
    scrollTo(0, 0);
  }

  /** Changes the URL, and leaves the focus where it is. @param {string} search */
  refine(search) {
    if (search !== location.search) history.pushState(null, "", location.pathname + search + location.hash);
    this.#follow();
  }

  /** Hides each element whose `data-views` lacks the view. */
  apply() {
    const isListed = (list = "") => list.split(" ").includes(this.view);
    for (const part of allOf(document, "[data-views]")) part.classList.toggle("elsewhere", !isListed(part.dataset.views));
    for (const anchor of allOf(byId("nav"), "a")) anchor.ariaCurrent = isListed(anchor.dataset.for) ? "page" : null;
    tell(byId("view-title"), this.title);
  }

  #follow() {
    if (location.search === this.#search) return;
    this.#read();
    this.changed();
  }

  #read() {
    this.#search = location.search;
    this.parameters = new URLSearchParams(location.search);
    const named = this.parameters.get("view") ?? "";
    const kind = VIEW_TITLES.has(named) ? undefined : ["member", "service"].find((name) => this.parameters.get(name));
    this.view = kind ?? (VIEW_TITLES.has(named) ? named : "overview");
    this.name = kind ? this.parameters.get(kind) ?? "" : "";
    this.apply();
  }
}
