// The table of services, with those in trouble first. The overview has its first rows.

/** @type {Record<string, number>} */
const SERVICES_AT_FIRST = { overview: 8, services: 100 };
/** Maximum number of instances that a row names. */
const MAX_NOT_SERVING = 3;

/**
 * Returns a service's sort rank: 0 if it is down, 1 if an instance is in trouble, 3 if it has no instance, else 2.
 * @param {Service} service
 */
function serviceRank({ total, severity, dead, held }) {
  return severity === "critical" ? 0 : severity || dead + held > 0 ? 1 : total === 0 ? 3 : 2;
}

/** @param {Service} service */
const serviceMark = (service) => (service.serving === 0 && serviceRank(service) === 2 ? "drained" : ["dead", "live warm", "live", "left"][serviceRank(service)]);

class Services {
  /** @type {Service[]} */
  #sorted = [];
  #list = new Shortened(byId("services-more"), SERVICES_AT_FIRST.services, () => this.#draw());

  /** @param {string} view */
  reset(view) {
    this.#list.reset(SERVICES_AT_FIRST[view]);
  }

  /** @param {Present} present @param {string} view */
  show({ services, seen }, view) {
    this.#sorted = services.toSorted((a, b) => serviceRank(a) - serviceRank(b) || collator.compare(a.name, b.name));
    this.#draw();
    tell(byId("services-count"), `${count(services.length)}${seen.services?.synced === false ? ", possibly incomplete" : ""}`);
    byId("services").hidden = services.length === 0 && view === "overview";
    byId("service-table").hidden = services.length === 0;
    byId("services-empty").hidden = services.length > 0;
  }

  #draw() {
    showEach(byId("service-rows"), this.#list.of(this.#sorted), (service) => {
      const row = make("tr", "",
        make("td", "", linkTo("service", service.name)),
        make("td", "", make("span", "badge", markOf(serviceMark(service)), `${count(service.serving)} of ${count(service.total)}`)),
        make("td", "rest", ...notServing(service)));
      row.dataset.name = service.name;
      return row;
    });
  }
}

/** @param {Service} service */
function notServing({ total, serving, left, invalid, named }) {
  const lines = named.slice(0, MAX_NOT_SERVING).map(({ service, id, member, state, why }) => make("span", "",
    ...instanceSaid(service, id, member), ` ${state}`, ...(why ? [make("span", "quiet", ": ", make("bdi", "", brief(why, 80)))] : [])));

  const more = total + invalid - serving - lines.length;
  const rest = [more > 0 && `and ${count(more)} more`, left > 0 && `${count(left)} ${left === 1 ? "has" : "have"} left`].filter(Boolean);
  return rest.length ? [...lines, make("span", "quiet", rest.join("; "))] : lines;
}
