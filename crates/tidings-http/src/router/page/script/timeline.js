// The history as a timeline, the latest first. Each incident has a bar from its beginning to its end.

const HISTORY_PACE_MS = 3000;
const INCIDENTS_PER_PAGE = 50;
/** Maximum number of services that are named for one absence. */
const MAX_OFFERED = 5;
const NO_HISTORY = { incidents: [], lost_services: [] };

class Timeline {
  /** The first page of the whole cluster's history, whatever is shown. */
  latest = NO_HISTORY;
  #entries = new Map();
  #before = null;
  #next = null;
  #askedAt = -Infinity;

  constructor(subject) {
    this.subject = subject;
    this.list = byId("timeline");
    byId("history-older").addEventListener("click", () => this.turnTo(this.#next));
    byId("history-latest").addEventListener("click", () => this.turnTo(null));
  }

  observe(session) {
    this.session = session;
    this.latest = NO_HISTORY;
    byId("history").hidden = !session.node.history;
    this.#reset(null);
  }

  /** Shows the page that ends at `before`, or the latest. */
  turnTo(before) {
    this.#reset(before);
    this.refresh();
  }

  #reset(before) {
    this.#before = before;
    this.#askedAt = -Infinity;
    this.list.replaceChildren();
  }

  /** Reads the history again, unless it has just been read. */
  async refresh() {
    if (!this.session?.node.history || performance.now() - this.#askedAt < HISTORY_PACE_MS) return;
    const askedAt = (this.#askedAt = performance.now());
    const read = (query) => this.session.request(`/v1/history?limit=${INCIDENTS_PER_PAGE}${query}`);
    const query = this.subject.query + (this.#before ? `&before_ms=${this.#before}` : "");

    // The session reports an agent that does not answer.
    const [latest, chosen] = await Promise.all([read(""), query && read(query)]).catch(() => []);
    if (!latest || askedAt !== this.#askedAt) return;
    this.latest = latest;
    this.#show(chosen || latest);
  }

  #show({ incidents, now_ms: now, next_before_ms: next }) {
    const start = incidents.at(-1)?.at_ms ?? now;
    const end = Math.max(this.#before ?? now, start + 1);
    const percent = (at) => `${Math.max(0, Math.min(100, (100 * (at - start)) / (end - start)))}%`;

    this.#entries = new Map(incidents.map((incident) => {
      const key = JSON.stringify(incident, (name, value) => (name === "length_ms" ? 0 : value));
      const entry = this.#entries.get(key) ?? incidentEntry(incident);
      const { absences } = incident;
      const longest = absences.reduce((a, b) => (b.at_ms + b.length_ms > a.at_ms + a.length_ms ? b : a));
      entry.querySelectorAll(".length").forEach((element, i) => tell(element, lengthSaid(i ? absences[i - 1] : longest)));
      Object.assign(entry.querySelector(".track i").style, {
        left: percent(incident.at_ms), right: `calc(100% - ${percent(longest.at_ms + longest.length_ms)})`,
      });
      return [key, entry];
    }));
    arrange(this.list, [...this.#entries.values()]);

    this.#next = next;
    byId("history-older").hidden = next === null;
    byId("history-latest").hidden = this.#before === null;
    byId("history-empty").hidden = incidents.length > 0;
    tell(byId("history-span"), incidents.length ? `${dayAndTime(start)} to ${this.#before ? dayAndTime(end) : "now"}` : "");
  }
}

function incidentEntry({ at_ms: at, text, routine, total, absences }) {
  let what = make("span", "what", ...absenceSaid(absences[0]));
  if (total > 1) {
    const lines = absences.map((absence) => make("p", "", ...absenceSaid(absence), " ", make("span", "length")));
    if (total > absences.length) lines.push(make("p", "quiet", `and ${count(total - absences.length)} more`));
    what = make("details", "what", make("summary", "", brief(text, 300)), ...lines);
    what.open = absences.length === 1;
  }

  const track = make("span", "track", make("i"));
  track.setAttribute("aria-hidden", "true");
  const entry = make("li", "", make("time", "", dayAndTime(at)), make("span", "length"), what, track);
  entry.dataset.mood = routine ? "" : absences.some(({ ongoing }) => ongoing) ? "alarm" : "worry";
  return entry;
}

function absenceSaid({ member, instance, services, text }) {
  const named = withCommas(services.slice(0, MAX_OFFERED).map((name) => linkTo("service", name)));
  if (services.length > MAX_OFFERED) named.push(` and ${count(services.length - MAX_OFFERED)} more`);
  const said = [linkTo("member", member), ` ${brief(text, 500)}`];
  if (instance !== null) return [...named, `${instanceSuffix(instance)} at `, ...said];
  return named.length ? [...said, "; it offered ", ...named] : said;
}

const lengthSaid = ({ length_ms: length, ongoing }) => (length === null ? "" : `${age(Math.round(length / 1000))}${ongoing ? " so far" : ""}`);
