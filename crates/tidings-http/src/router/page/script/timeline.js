// The history, the latest first. A deploy, a series or a group is one line, which opens to its absences.

const HISTORY_PACE_MS = 3000;
const INCIDENTS_PER_PAGE = { overview: 5, member: 10, service: 10, history: 50 };
/** The parameters of `/v1/history` that the URL of the view `history` may have. */
const HISTORY_FILTERS = ["member", "service", "since_s", "trouble"];

class Timeline {
  #before = null;
  #next = null;
  #askedAt = -Infinity;
  /** Draws the last answer again, since its colours follow the present problems. */
  #redraw = null;

  /** `present` returns what holds now, once the first poll has been answered. */
  constructor(route, present) {
    Object.assign(this, { route, present });
    this.list = byId("timeline");
    this.form = byId("history-filter");
    byId("history-older").addEventListener("click", () => this.turnTo(this.#next));
    byId("history-latest").addEventListener("click", () => this.turnTo(null));
    for (const kind of ["change", "submit"]) {
      this.form.addEventListener(kind, (event) => {
        event.preventDefault();
        const filters = [...new FormData(this.form)].map(([name, value]) => [name, value.trim()]).filter(([, value]) => value);
        route.refine(`?${new URLSearchParams([["view", "history"], ...filters])}`);
      });
    }
    tell(byId("history-zone"), `times in ${Intl.DateTimeFormat().resolvedOptions().timeZone}`);
  }

  observe(session) {
    this.session = session;
    this.turnTo(null);
  }

  /** Shows the page that ends at `before`, or the latest. */
  turnTo(before) {
    const { view, name, parameters } = this.route;
    this.#before = before;
    this.#askedAt = -Infinity;
    this.#redraw = null;
    byId("history").hidden = !this.session?.node.history && view !== "history";
    showEach(this.list, []);
    this.#note(this.session && !this.session.node.history ? "This node keeps no history." : "");

    tell(byId("history-title"), view === "overview" ? "Latest trouble" : "History");
    byId("history-all").href = `?view=history${name ? `&${view}=${segment(name)}` : ""}`;
    for (const field of this.form.elements) {
      if (field.type === "checkbox") field.checked = parameters.has(field.name);
      else field.value = parameters.get(field.name) ?? "";
    }
    if (this.route.shows("history")) this.refresh();
  }

  /** Updates the colours, and reads the history again unless it has just been read. */
  async refresh() {
    this.#redraw?.();
    if (!this.session?.node.history || !this.present() || performance.now() - this.#askedAt < HISTORY_PACE_MS) return;
    const askedAt = (this.#askedAt = performance.now());
    const { view, parameters } = this.route;
    const filters = view === "overview" ? [["trouble", "true"]] : [...parameters].filter(([name]) => HISTORY_FILTERS.includes(name));
    const query = new URLSearchParams([["limit", INCIDENTS_PER_PAGE[view]], ...filters, ...(this.#before ? [["before_ms", this.#before]] : [])]);

    const answer = await this.session.request(`/v1/history?${query}`).catch((error) => ({ error }));
    if (askedAt !== this.#askedAt) return;
    if (answer.error) {
      // The session reports an agent that does not answer.
      if (answer.error.status === 400) this.#note(`Cannot read the history: ${answer.error.message}`);
      return;
    }
    this.#redraw = () => this.#show(answer, view === "overview" ? "This node has recorded no trouble." : "Nothing in this node's history matches.");
    this.#redraw();
  }

  #note(text) {
    tell(byId("history-empty"), text);
    byId("history-empty").hidden = text === "";
  }

  #show({ incidents, now_ms: now, next_before_ms: next }, ifEmpty) {
    const start = incidents.at(-1)?.at_ms ?? now;
    const end = Math.max(this.#before ?? now, start + 1);
    const percent = (at) => Math.max(0, Math.min(100, (100 * (at - start)) / (end - start)));

    const items = incidents.flatMap((incident, i) => {
      const day = dayOf(incident.at_ms);
      return i > 0 && day === dayOf(incidents[i - 1].at_ms) ? [incident] : [{ day }, incident];
    });
    showEach(this.list, items, (item) => (item.day ? make("li", "day", item.day) : incidentEntry()), {
      identify: ({ day, at_ms: at, absences: [first] = [] }) => day ?? [at, first.member, first.instance, first.services[0]],
      tick: (entry, item) => item.day || fillEntry(entry, item, item.absences.some((absence) => this.present()?.isCritical(absence)), percent(item.at_ms), percent(item.until_ms ?? now)),
    });

    this.#next = next;
    byId("history-older").hidden = next === null;
    byId("history-latest").hidden = this.#before === null;
    this.#note(incidents.length ? "" : ifEmpty);
  }
}

const dayOf = (ms) => new Date(ms).toLocaleDateString("en-GB", { weekday: "long", day: "numeric", month: "long" });

function incidentEntry() {
  const track = make("span", "track", make("i"));
  track.setAttribute("aria-hidden", "true");
  return make("li", "incident", make("time"), markOf(""), make("div", "what"), make("span", "length"), track);
}

/** Updates an incident's entry. A fold that is open stays so while the incident grows. */
function fillEntry(entry, incident, isCritical, left, right) {
  const [time, mark, what, length, track] = entry.children;
  const { at_ms: at, text, routine, absences } = incident;
  entry.classList.toggle("routine", routine);
  entry.dataset.mood = routine ? "" : isCritical ? "alarm" : "worry";
  mark.className = `mark ${routine ? "" : isCritical ? "dead" : "warm"}`;
  tell(time, clock(at));
  tell(length, lengthSaid(incident));
  Object.assign(track.firstChild.style, { left: `${left}%`, right: `${100 - right}%` });

  const isFold = absences.length > 1;
  showEach(what, [isFold], () => (isFold ? make("details", "", make("summary"), make("div")) : make("p")));
  const [part] = what.children;
  const rows = isFold ? [" ", make("span", "rows", plural(absences.length, "row"))] : [];
  showEach(isFold ? part.firstChild : part, [[text, incident.until_ms, absences.length]], () => make("span", "", ...incidentSaid(incident), ...rows));
  if (!isFold) return;

  // The rows are made only once the fold is open.
  part.ontoggle = () => showEach(part.lastChild, part.open ? absences : [], absenceEntry, {
    identify: (absence) => ({ ...absence, length_ms: 0 }), tick: (row, absence) => tell(row.lastChild, lengthSaid(absence) && ` (${lengthSaid(absence)})`),
  });
  part.ontoggle();
}

function incidentSaid({ text, routine, until_ms: until, absences }) {
  const distinct = (pick) => [...new Set(absences.flatMap(pick))];
  const subjects = distinct(({ member, instance, services }) => JSON.stringify([member, instance, instance === null ? "" : services]));
  const times = absences.reduce((sum, absence) => sum + absence.times, 0);
  const last = times > subjects.length && !routine && until !== null ? `; the last ended on ${dayAndTime(until)}` : "";
  const services = distinct(({ services }) => services);
  const offered = (who) => (services.length && !routine && absences[0].instance === null ? [`; ${who} offered `, ...linksTo("service", services)] : []);
  if (subjects.length === 1) return [...subjectSaid(absences[0]), ` ${brief(text, 600)}${last}`, ...offered("it")];

  if (absences[0].member === "") return [`${brief(text, 600)}${last}: `, ...linksTo("service", services)];

  // The text of a service's instances begins with its name.
  const [service] = services;
  const said = text.startsWith(`${service}: `) ? [linkTo("service", service), brief(text.slice(service.length), 600)] : [brief(text, 600)];
  const names = routine ? [] : [absences[0].instance === null ? "; " : "; at ", ...linksTo("member", distinct(({ member }) => member).sort(collator.compare))];
  return [...said, last, ...names, ...offered("they")];
}

const absenceEntry = (absence) => make("p", "", make("time", "", clock(absence.at_ms)), " ", ...subjectSaid(absence), ` ${brief(absence.text, 500)}`, make("span", "quiet"));

function subjectSaid({ member, instance, services: [service] }) {
  return member === "" ? [linkTo("service", service)] : instance === null ? [linkTo("member", member)] : instanceSaid(service, instance, member);
}

const lengthSaid = ({ length_ms: length, ongoing }) => (length === null ? "" : `${length < 950 ? `${(length / 1000).toFixed(1)} s` : age(Math.round(length / 1000))}${ongoing ? " so far" : ""}`);
