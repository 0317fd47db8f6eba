// Shows the agents' views of the members side by side, if they disagree.

/** Polling interval. It is long because each poll makes the agent query the other agents. */
const VIEWS_EVERY_MS = 10000;
/** A heading with more names than this is shortened to its first two. */
const MAX_OF_A_SIDE = 3;

/** Lists names as `one, two, three` or `one, two and 7 more`. */
function some(names, total = names.length) {
  const named = names.slice(0, total > MAX_OF_A_SIDE ? 2 : MAX_OF_A_SIDE).map((name) => brief(name, 40));
  return named.join(", ") + (total > named.length ? ` and ${count(total - named.length)} more` : "");
}

class Views {
  #shown = "";

  /** Polls `/v1/views` until the session ends. */
  async observe(session) {
    this.#show(null);
    while (!session.ended) {
      try {
        const views = await session.request("/v1/views");
        if (!session.ended) this.#show(views);
      } catch {
        // Hide the stale comparison. The main session reports the failure.
        if (!session.ended) this.#show(null);
      }
      await pauseFor(VIEWS_EVERY_MS);
      if (document.hidden) await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
    }
  }

  /** Renders the comparison if it has changed, and hides it if the agents agree. */
  #show(views) {
    const differs = Boolean(views?.differences.length);
    byId("views").hidden = !differs;
    const text = differs ? JSON.stringify(views) : "";
    if (!differs || text === this.#shown) return;
    this.#shown = text;
    const { sides, differences, left_out: leftOut, asked } = views;
    const head = (scope, ...children) => {
      const cell = make("th", "", ...children);
      cell.scope = scope;
      return cell;
    };
    byId("views-heads").replaceChildren(head("col", "seen by"), ...sides.map((side) => head("col", make("bdi", "", some(side)))));
    byId("views-rows").replaceChildren(...differences.map(({ members, count: total, states }) => make("tr", "",
      head("row", make("bdi", "", some(members, total))),
      ...states.map((state) => {
        const mark = make("i", `mark ${state === "unknown" ? "none" : state}`);
        mark.setAttribute("aria-hidden", "true");
        return make("td", "", make("span", "badge", mark, state));
      }))));
    const silent = asked.filter(({ problem }) => problem);
    const notes = [
      ...(leftOut ? [`And ${plural(leftOut, "more member")}.`] : []),
      ...(silent.length ? [`No answer from ${silent.slice(0, MAX_OF_A_SIDE).map(({ name, problem }) => `${brief(name, 40)} (${brief(problem, 120)})`).join(", ")}${silent.length > MAX_OF_A_SIDE ? " and others" : ""}.`] : []),
    ];
    tell(byId("views-note"), notes.join(" "));
  }
}
