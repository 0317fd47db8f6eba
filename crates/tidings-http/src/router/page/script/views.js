// Shows the agents' views of the members side by side, if they disagree.

/** Polling interval. It is long because each poll makes the agent query the other agents. */
const VIEWS_EVERY_MS = 10000;
/** A longer list of names is shortened. */
const MAX_OF_A_SIDE = 2;

class Views {
  #shown = "";

  /** Whether the agents disagree. */
  get differ() {
    return !byId("views").hidden;
  }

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
    byId("views-heads").replaceChildren(head("col", "seen by"), ...sides.map((side) => head("col", ...linksTo("member", side, MAX_OF_A_SIDE))));
    byId("views-rows").replaceChildren(...differences.map(({ members, count: total, states }) => make("tr", "",
      head("row", ...linksTo("member", members, MAX_OF_A_SIDE, total)),
      ...states.map((state) => make("td", "", make("span", "badge", markOf(state === "unknown" ? "none" : state), state))))));
    const silent = asked.filter(({ problem }) => problem);
    const notes = [
      ...(leftOut ? [`And ${plural(leftOut, "more member")}.`] : []),
      ...(silent.length ? [`No answer from ${silent.slice(0, MAX_OF_A_SIDE).map(({ name, problem }) => `${brief(name, 40)} (${brief(problem, 120)})`).join(", ")}${silent.length > MAX_OF_A_SIDE ? " and others" : ""}.`] : []),
    ];
    tell(byId("views-note"), notes.join(" "));
  }
}
