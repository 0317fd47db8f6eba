// The table of services at the top of the page. It is hidden if there are none.

/** Maximum number of rows. Services in trouble come first. */
const MAX_SERVICE_ROWS = 200;
/** The states that have a column, besides `serving`. */
const SERVICE_COLUMNS = ["failing", "drained", "dead", "held"];

/** Returns a service's sort rank: 0 if nothing serves, 1 if an instance is in trouble, 3 if it has no instance, else 2. */
function serviceRank({ total, serving, failing, dead, held }) {
  if (total === 0) return 3;
  return serving === 0 ? 0 : failing + dead + held > 0 ? 1 : 2;
}

const SERVICE_MARKS = ["dead", "live warm", "live", "left"];

class Services {
  /** By name: the row, and the data from which it was built. */
  #rows = new Map();

  constructor(choose) {
    this.choose = choose;
    this.body = byId("service-rows");
  }

  /** Shows the answer of `/v1/services`, which is null if the node has no such route. */
  show(answer) {
    const all = answer?.services ?? [];
    const sorted = all.toSorted((a, b) => serviceRank(a) - serviceRank(b) || collator.compare(a.name, b.name));
    const shown = sorted.slice(0, MAX_SERVICE_ROWS);
    this.#rows = new Map(shown.map((service) => [service.name, this.#row(service)]));
    arrange(this.body, [...this.#rows.values()].map(({ element }) => element));

    const part = shown.length < all.length ? `the first ${count(shown.length)} of ` : "";
    tell(byId("services-count"), `${part}${count(all.length)}${answer?.synced === false ? ", not synced yet" : ""}`);
    byId("services").hidden = all.length === 0;
  }

  #row(service) {
    const data = JSON.stringify(service);
    const known = this.#rows.get(service.name);
    if (known?.data === data) return known;

    const mark = make("i", `mark ${service.total && service.drained === service.total ? "drained" : SERVICE_MARKS[serviceRank(service)]}`);
    mark.setAttribute("aria-hidden", "true");
    const element = make("tr", "",
      make("td", "name", linkTo("service", service.name)),
      make("td", "share", make("span", "badge", mark, `${count(service.serving)} of ${count(service.total)}`)),
      ...SERVICE_COLUMNS.map((state) => make("td", `number less${service[state] ? "" : " quiet"}`, count(service[state]))),
      make("td", "not-serving", ...this.#notServing(service)));
    element.dataset.name = service.name;
    return { data, element };
  }

  #notServing({ total, serving, left, invalid, not_serving: named }) {
    const parts = named.map(({ member, id = "default", state, why }) => {
      const button = make("button", "", make("bdi", "", brief(member, 60)));
      button.type = "button";
      button.addEventListener("click", () => this.choose(member));
      return make("span", "", button, id === "default" ? "" : `/${id}`, ` ${state}`, ...(why ? [make("span", "quiet", ": ", make("bdi", "", brief(why, 80)))] : []));
    });

    const more = total + invalid - serving - named.length;
    if (more > 0) parts.push(make("span", "quiet", `and ${count(more)} more`));
    if (left > 0) parts.push(make("span", "quiet", `${count(left)} ${left === 1 ? "has" : "have"} left`));
    return parts.flatMap((part) => [part, " "]);
  }
}
