// The history, the latest first. A deploy, a series or a group is one line, which opens to its absences.

const HISTORY_PACE_MS = 3000;
/** @type {Record<string, number>} */
const INCIDENTS_PER_PAGE = { overview: 5, member: 10, service: 10, history: 50 };
/** The parameters of `/v1/history` that the URL of the view `history` may have. */
const HISTORY_FILTERS = ["member", "service", "since_s", "trouble"];

class Timeline {
  #route;
  #form = byIdAs("history-filter", HTMLFormElement);
  /** Where the page in view ends, unless it is the latest. @type {number | null} */
  #before = null;
  /** @type {Present | null} */
  #present = null;
  /** @type {Reading<HistoryPage>} */
  #reading = new Reading("the history", () => this.#draw(this.#reading.note));

  /** `turned` is called when the user wants another page. @param {Route} route @param {() => void} turned */
  constructor(route, turned) {
    this.#route = route;
    const turnTo = (/** @type {number | null} */ before) => {
      this.#before = before;
      turned();
    };
    byId("history-older").addEventListener("click", () => turnTo(this.#reading.answer?.next_before_ms ?? this.#before));
    byId("history-latest").addEventListener("click", () => turnTo(null));
    for (const kind of ["change", "submit"]) {
      this.#form.addEventListener(kind, (event) => {
        event.preventDefault();
        const filters = [...new FormData(this.#form)].map(([name, value]) => [name, String(value).trim()]).filter(([, value]) => value);
        route.refine(`?${new URLSearchParams([["view", "history"], ...filters])}`);
      });
    }
    tell(byId("history-zone"), `times in ${Intl.DateTimeFormat().resolvedOptions().timeZone}`);
  }

  /** Returns to the latest page, with the filters of the URL. */
  reset() {
    const { view, name, parameters } = this.#route;
    this.#before = null;
    this.#reading.clear();
    tell(byId("history-title"), view === "overview" ? "Latest trouble" : "History");
    byIdAs("history-all", HTMLAnchorElement).href = `?view=history${name ? `&${view}=${segment(name)}` : ""}`;
    for (const field of this.#form.elements) {
      if (field instanceof HTMLInputElement && field.type === "checkbox") field.checked = parameters.has(field.name);
      else if (field instanceof HTMLInputElement || field instanceof HTMLSelectElement) field.value = parameters.get(field.name) ?? "";
    }
  }

  /**
   * Draws the history, whose colours follow the present problems. Reads it again unless it has just been read.
   * @param {Session} session @param {Present} present
   */
  show(session, present) {
    const { view, parameters } = this.#route;
    this.#present = present;
    byId("history").hidden = !session.node.history && view !== "history";
    if (!session.node.history) return this.#draw("This node keeps no history.");

    const filters = view === "overview" ? [["trouble", "true"]] : [...parameters].filter(([name]) => HISTORY_FILTERS.includes(name));
    // What the user types may be a part of a name, as in the search for members.
    if (view === "history") filters.push(["exact", "false"]);
    const query = new URLSearchParams([["limit", `${INCIDENTS_PER_PAGE[view]}`], ...filters, ...(this.#before ? [["before_ms", `${this.#before}`]] : [])]);
    const path = `/v1/history?${query}`;
    this.#reading.update(path, every(HISTORY_PACE_MS), () => session.request(path));
    this.#draw(this.#reading.note);
  }

  /** @param {string} note */
  #draw(note) {
    const { answer } = this.#reading;
    const { incidents, now_ms: now } = answer ?? { incidents: [], now_ms: 0 };
    const start = incidents.at(-1)?.at_ms ?? now;
    const end = Math.max(this.#before ?? now, start + 1);
    const percent = (/** @type {number} */ at) => Math.max(0, Math.min(100, (100 * (at - start)) / (end - start)));

    // Each day's name comes before its incidents.
    const items = incidents.flatMap((incident, i) => {
      const day = dayOf(incident.at_ms);
      return i > 0 && day === dayOf(incidents[i - 1].at_ms) ? [incident] : [day, incident];
    });
    showEach(byId("timeline"), items, (item) => (typeof item === "string" ? make("li", "day", item) : incidentEntry()), {
      identify: (item) => (typeof item === "string" ? item : [item.at_ms, item.absences[0].member, item.absences[0].instance, item.absences[0].services[0]]),
      tick: (entry, item) => typeof item === "string"
        || fillEntry(entry, item, item.absences.some((absence) => this.#present?.isCritical(absence)), percent(item.at_ms), percent(item.until_ms ?? now)),
    });

    // The button keeps the focus while its page is read.
    byId("history-older").hidden = (answer ? answer.next_before_ms : this.#before) === null;
    byId("history-latest").hidden = this.#before === null;
    const none = this.#route.view === "overview" ? "This node has recorded no trouble." : "Nothing in this node's history matches.";
    tell(byId("history-empty"), note || (incidents.length ? "" : none));
  }
}

/** @param {number} ms */
const dayOf = (ms) => new Date(ms).toLocaleDateString("en-GB", { weekday: "long", day: "numeric", month: "long" });

function incidentEntry() {
  const track = make("span", "track", make("i"));
  track.ariaHidden = "true";
  return make("li", "incident", make("time"), markOf(""), make("div", "what"), make("span", "length"), track);
}

/**
 * Updates an incident's entry. A fold that is open stays so while the incident grows.
 * @param {HTMLElement} entry @param {Incident} incident @param {boolean} isCritical @param {number} left @param {number} right
 */
function fillEntry(entry, incident, isCritical, left, right) {
  const [time, mark, what, length, track] = entry.children;
  const { at_ms: at, text, routine, absences } = incident;
  entry.classList.toggle("routine", routine);
  entry.dataset.mood = routine ? "" : isCritical ? "alarm" : "worry";
  mark.className = `mark ${routine ? "" : isCritical ? "dead" : "warm"}`;
  tell(time, clock(at));
  tell(length, lengthSaid(incident));
  Object.assign(allOf(track, "i")[0].style, { left: `${left}%`, right: `${100 - right}%` });

  const isFold = absences.length > 1;
  showEach(what, [isFold], () => (isFold ? make("details", "", make("summary"), make("div")) : make("p")));
  const [part] = what.children;
  const rows = isFold ? [" ", make("span", "rows", plural(absences.length, "row"))] : [];
  showEach(isFold ? part.children[0] : part, [[text, incident.until_ms, absences.length]], () => make("span", "", ...incidentSaid(incident), ...rows));
  if (!(part instanceof HTMLDetailsElement)) return;

  // The rows are made only once the fold is open.
  const showRows = () => showEach(part.children[1], part.open ? absences : [], absenceEntry, {
    identify: (absence) => ({ ...absence, length_ms: 0 }), tick: (row, absence) => tell(allOf(row, ".quiet")[0], lengthSaid(absence) && ` (${lengthSaid(absence)})`),
  });
  // oxlint-disable-next-line unicorn/prefer-add-event-listener -- it replaces the handler with the previous rows
  part.ontoggle = showRows;
  showRows();
}

/** @param {Incident} incident */
function incidentSaid({ text, routine, until_ms: until, absences }) {
  /** @param {(absence: Absence) => string | string[]} pick */
  const distinct = (pick) => [...new Set(absences.flatMap(pick))];
  const subjects = distinct(({ member, instance, services }) => JSON.stringify([member, instance, instance === null ? "" : services]));
  const times = absences.reduce((sum, absence) => sum + absence.times, 0);
  const last = times > subjects.length && !routine && until !== null ? `; the last ended on ${dayAndTime(until)}` : "";
  const services = distinct((absence) => absence.services);
  const offered = (/** @type {string} */ who) => (services.length && !routine && absences[0].instance === null ? [`; ${who} offered `, ...linksTo("service", services)] : []);
  if (subjects.length === 1) return [...subjectSaid(absences[0]), ` ${brief(text, 600)}${last}`, ...offered("it")];

  if (absences[0].member === "") return [`${brief(text, 600)}${last}: `, ...linksTo("service", services)];

  // The text of a service's instances begins with its name.
  const [service] = services;
  const said = text.startsWith(`${service}: `) ? [linkTo("service", service), brief(text.slice(service.length), 600)] : [brief(text, 600)];
  const names = routine ? [] : [absences[0].instance === null ? "; " : "; at ", ...linksTo("member", distinct(({ member }) => member).toSorted(collator.compare))];
  return [...said, last, ...names, ...offered("they")];
}

/** @param {Absence} absence */
const absenceEntry = (absence) => make("p", "", make("time", "", clock(absence.at_ms)), " ", ...subjectSaid(absence), ` ${brief(absence.text, 500)}`, make("span", "quiet"));

/** @param {Absence} absence */
function subjectSaid({ member, instance, services: [service] }) {
  return member === "" ? [linkTo("service", service)] : instance === null ? [linkTo("member", member)] : instanceSaid(service, instance, member);
}

/** @param {Incident | Absence} span */
const lengthSaid = ({ length_ms: length, ongoing }) => (length === null ? "" : `${length < 950 ? `${(length / 1000).toFixed(1)} s` : age(Math.round(length / 1000))}${ongoing ? " so far" : ""}`);
