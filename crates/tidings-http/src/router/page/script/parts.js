// The elements that all views are built from.

const byId = (id) => document.getElementById(id);

/** Creates an element with the given classes and children. */
function make(tag, className, ...children) {
  const element = document.createElement(tag);
  if (className) element.className = className;
  element.append(...children);
  return element;
}

/** Sets an element's text only if it differs, to avoid needless layout. */
function tell(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** Gives `parent` these children. It touches only those that differ, so that the others keep the focus. */
function arrange(parent, children) {
  const kept = new Set(children);
  for (const child of [...parent.children]) if (!kept.has(child)) child.remove();
  children.forEach((child, i) => {
    if (parent.children[i] !== child) parent.insertBefore(child, parent.children[i] ?? null);
  });
}

/**
 * Gives `parent` a child for each item. An item that has not changed keeps its child, and with it the focus and an open
 * fold. `tick(child, item)` updates what changes by the second, which `identify` leaves out.
 */
function showEach(parent, items, build, { identify = (item) => item, tick = () => {} } = {}) {
  const before = parent.built ?? new Map();
  parent.built = new Map();
  for (const item of items) {
    const key = JSON.stringify(identify(item));
    const child = before.get(key) ?? build(item);
    tick(child, item);
    parent.built.set(key, child);
  }
  arrange(parent, [...parent.built.values()]);
}

/** Returns the symbol of a state. The text beside it always says the same. */
function markOf(kind) {
  const mark = make("i", `mark ${kind}`);
  mark.setAttribute("aria-hidden", "true");
  return mark;
}

/** Returns a link to the view of a member or a service. */
function linkTo(kind, name, most = 60) {
  const link = make("a", "to", make("bdi", "", brief(name, most)));
  link.href = `?${kind}=${segment(name)}`;
  return link;
}

/** Lists links to the first of `names`, as in `a, b, c and 7 more`. */
function linksTo(kind, names, most = 3, total = names.length) {
  const links = names.slice(0, total === most + 1 ? total : most).map((name) => linkTo(kind, name));
  return [...links.flatMap((link, i) => (i ? [", ", link] : [link])), total > links.length ? ` and ${count(total - links.length)} more` : ""];
}

/** Spells an instance as the commands do: `orders/w1 at web-1`, or `orders at web-1` for the id `default`. */
const instanceSaid = (service, id, member) => [linkTo("service", service), id === "default" ? "" : `/${brief(id, 63)}`, " at ", linkTo("member", member)];

/** Splits advice into its text and its commands, each of which has a line of its own. */
const adviceParts = (advice) => advice.split(/^(tidings .*)$/m).map((part, at) => (at % 2 ? make("code", "", part) : part)).filter(Boolean);

/** Shows sentences in a list. Each is `{mark, said, since, more, advice}`; `since` is in seconds, and follows `said`. */
function showEntries(list, entries) {
  const build = ({ mark, said, more = "", advice = "" }) => make("li", "", markOf(mark),
    make("span", "", make("span", "said", ...said), make("span", "since"), make("span", "quiet cause", more), make("span", "quiet advice", ...adviceParts(advice))));
  showEach(list, entries, build, {
    identify: ({ mark, said, more, advice }) => [mark, more, advice, said.map((part) => part.textContent ?? part)],
    tick: (item, { since = null }) => tell(item.querySelector(".since"), since === null ? "" : ` (for ${age(since)})`),
  });
}

/** Shortens a long list, with a button that lengthens it. No list has a scroll bar of its own. */
class Shortened {
  constructor(button, step, redraw) {
    Object.assign(this, { button, step, most: step });
    button.addEventListener("click", () => {
      this.most = 2 * this.most + step;
      redraw();
    });
  }

  reset(step = this.step) {
    this.most = step;
  }

  /** Returns the items to show. */
  of(items) {
    this.button.hidden = items.length <= this.most;
    tell(this.button, `Show more (${count(Math.max(0, items.length - this.most))} hidden)`);
    return items.slice(0, this.most);
  }
}
