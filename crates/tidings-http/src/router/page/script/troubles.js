// The list of problems at the top of the page. It is hidden if there are none.

/** Maximum number of members in the list. The table shows all of them in the same order. */
const MAX_NAMED = 3;
/** The sort rank of each state, most severe first. */
const GRAVITY = { dead: 0, suspect: 1, live: 3, left: 4 };

/** The agent's `why` text for a member whose only problem is that it is CPU-starved. */
const BUSY = "CPU-starved";

/** Returns a member's sort rank. A live member with a warning ranks between suspect and healthy. */
const gravity = ({ state, why }) => (state === "live" && why ? 2 : GRAVITY[state] ?? 3);

/** Orders members by severity, then dead and suspect ones by most recent change, then by name. */
function byTrouble(a, b) {
  const order = gravity(a) - gravity(b);
  return order || (gravity(a) < 2 ? a.since - b.since : 0) || collator.compare(a.name, b.name);
}

class Troubles {
  constructor(choose) {
    this.choose = choose;
    this.list = byId("troubles-list");
  }

  /** Lists severe warnings, then members with problems, then notices and minor warnings. */
  show(members, warnings, notices) {
    const inTrouble = members.filter((member) => gravity(member) < 3).sort(byTrouble);
    const named = inTrouble.slice(0, MAX_NAMED);
    const isGrave = ({ code }) => code !== "settings-differ";
    const entries = [...warnings.filter(isGrave).map(warningSaid), ...named.map((member) => this.#memberSaid(member))];
    const more = inTrouble.length - named.length;
    if (more > 0) entries.push({ mark: "none", said: [`and ${count(more)} more; the table lists them first`] });
    entries.push(...[...notices, ...warnings.filter((warning) => !isGrave(warning))].map(warningSaid));
    byId("troubles").hidden = entries.length === 0;
    while (this.list.children.length > entries.length) this.list.lastElementChild.remove();
    entries.forEach((entry, i) => this.#entry(i, entry));
  }

  /** Updates entry `i`. Rebuilds it only if more than the time changed, to not disturb clicks or screen readers. */
  #entry(i, { mark, said, since, more, of }) {
    let element = this.list.children[i];
    const text = JSON.stringify([mark, of, more, said.map((part) => part.textContent ?? part)]);
    if (element?.dataset.text !== text) {
      const sign = make("i", `mark ${mark}`);
      sign.setAttribute("aria-hidden", "true");
      const made = make("li", "", sign, make("span", "", ...said, make("span", "since"), ...(more ? [make("span", "quiet", more)] : [])));
      made.dataset.text = text;
      if (element) element.replaceWith(made);
      else this.list.append(made);
      element = made;
    }
    tell(element.querySelector(".since"), since === undefined || since === null ? "" : of ? ` for ${age(since)}` : ` (for ${age(since)})`);
  }

  #memberSaid({ name, state, since, why, busy_for: busyFor }) {
    const button = make("button", "", make("bdi", "", brief(name, 60)));
    button.type = "button";
    button.addEventListener("click", () => this.choose(name));
    if (why === BUSY) return { of: name, mark: "live warm", said: [button, ` has been ${BUSY}`], since: busyFor, more: "" };
    const isLive = state === "live";
    return {
      of: name, mark: isLive ? "live warm" : state, said: [button, isLive ? " is live but has a problem" : ` has been ${state}`],
      since: isLive ? null : since, more: why ? `: ${brief(why, 200)}` : "",
    };
  }
}

const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** The notices that may begin with a name, which must keep its case. */
const NAME_FIRST = new Set(["unreachable", "was-isolated", "was-paused", "wrong-key"]);

const warningSaid = ({ code, text, since, advice }) => ({
  mark: "warning", said: [brief(NAME_FIRST.has(code) ? text : sentence(text), 600)], since, more: `. ${sentence(brief(advice, 300))}.`,
});

/** Formats a duration in its largest unit, adding the next smaller unit for values below ten. */
function age(seconds) {
  const [s, min, h, d] = [1, 60, 3600, 86400].map((unit) => Math.floor(seconds / unit));
  if (min < 1) return `${s} s`;
  if (min < 10) return `${min} min ${s % 60} s`;
  if (h < 1) return `${min} min`;
  if (h < 10) return `${h} h ${min % 60} min`;
  return d < 1 ? `${h} h` : d < 10 ? `${d} d ${h % 24} h` : `${d} d`;
}
