// Shows the agents' views of the members side by side, if they disagree.

/** Polling interval. It is long because each poll makes the agent query the other agents. */
const VIEWS_EVERY_MS = 10000;
/** A longer list of names is shortened. */
const MAX_OF_A_SIDE = 2;

class Views {
  /** @type {Reading<Comparison>} */
  #reading = new Reading("their present views", () => this.#draw());

  /** Whether the agents disagree. */
  get differ() {
    return !byId("views").hidden;
  }

  clear() {
    this.#reading.clear();
    this.#draw();
  }

  /** Compares the views again, unless that has just been done. @param {Session} session */
  refresh(session) {
    this.#reading.update("", every(VIEWS_EVERY_MS), () => session.request("/v1/views"));
  }

  #draw() {
    const { answer, note } = this.#reading;
    byId("views").hidden = !answer?.differences.length;
    if (!answer) return;

    const { sides, differences, left_out: leftOut, asked } = answer;
    showEach(byId("views-heads"), [null, ...sides], (side) => headCell("col", side ? linksTo("member", side, MAX_OF_A_SIDE) : ["seen by"]));
    showEach(byId("views-rows"), differences, ({ members, count: total, states }) => make("tr", "",
      headCell("row", linksTo("member", members, MAX_OF_A_SIDE, total)),
      ...states.map((state) => make("td", "", make("span", "badge", markOf(state === "unknown" ? "none" : state), state)))));

    const silent = asked.flatMap(({ name, problem }) => (problem ? [`${brief(name, 40)} (${brief(problem, 120)})`] : []));
    const notes = [
      leftOut > 0 && `And ${plural(leftOut, "more member")}.`,
      silent.length > 0 && `No answer from ${silent.slice(0, MAX_OF_A_SIDE).join(", ")}${silent.length > MAX_OF_A_SIDE ? " and others" : ""}.`,
      note,
    ];
    tell(byId("views-note"), notes.filter(Boolean).join(" "));
  }
}

/** @param {string} scope @param {Part[]} children */
function headCell(scope, children) {
  const cell = make("th", "", ...children);
  cell.scope = scope;
  return cell;
}
