// The elements that all views are built from.

/** Returns a part of index.html. @template {Element} T @param {string} id @param {new () => T} type */
function byIdAs(id, type) {
  const found = document.getElementById(id);
  if (!(found instanceof type)) throw new TypeError(`the page has no ${type.name} with the id ${id}`);
  return found;
}

/** @param {string} id */
const byId = (id) => byIdAs(id, HTMLElement);

/** Returns the elements within `parent` that match. @param {ParentNode} parent @param {string} selector */
const allOf = (parent, selector) => [...parent.querySelectorAll(selector)].filter((found) => found instanceof HTMLElement);

/** Returns the event's target, or its nearest ancestor, that matches. @param {Event} event @param {string} selector */
const closest = ({ target }, selector) => (target instanceof Element ? target.closest(selector) : null);

/**
 * Creates an element with the given classes and children.
 * @template {keyof HTMLElementTagNameMap} Tag @param {Tag} tag @param {...Part} children
 */
function make(tag, className = "", ...children) {
  const made = document.createElement(tag);
  if (className) made.className = className;
  made.append(...children);
  return made;
}

/**
 * Sets a text only if it differs. Each write costs a layout, and screen readers may announce it.
 * @param {Node} target @param {string} text
 */
function tell(target, text) {
  if (target.textContent !== text) target.textContent = text;
}

/**
 * Gives `parent` these children. It touches only those that differ, so that the others keep the focus.
 * @param {Element} parent @param {Element[]} children
 */
function arrange(parent, children) {
  const kept = new Set(children);
  for (const child of Array.from(parent.children)) if (!kept.has(child)) child.remove();
  children.forEach((child, i) => {
    if (parent.children[i] !== child) parent.insertBefore(child, parent.children[i] ?? null);
  });
}

/** The children that `showEach` has given each parent, by their items. @type {WeakMap<Element, Map<string, HTMLElement>>} */
const builtChildren = new WeakMap();

/**
 * Gives `parent` a child for each item. An item that has not changed keeps its child, and with it the focus and an open fold.
 * @template Item @param {Element} parent @param {Item[]} items @param {(item: Item) => HTMLElement} build @param {Upkeep<Item>} upkeep
 */
function showEach(parent, items, build, { identify = (item) => item, tick = () => {} } = {}) {
  const [before, built] = [builtChildren.get(parent), new Map()];
  for (const item of items) {
    const key = JSON.stringify(identify(item));
    const child = before?.get(key) ?? build(item);
    tick(child, item);
    built.set(key, child);
  }
  builtChildren.set(parent, built);
  arrange(parent, [...built.values()]);
}

/** Returns the symbol of a state. The text beside it always says the same. @param {string} kind */
function markOf(kind) {
  const mark = make("i", `mark ${kind}`);
  mark.ariaHidden = "true";
  return mark;
}

/** Returns a link to the view of a member or a service. @param {string} kind @param {string} name */
function linkTo(kind, name, most = 60) {
  const anchor = make("a", "to", make("bdi", "", brief(name, most)));
  anchor.href = `?${kind}=${segment(name)}`;
  return anchor;
}

/** Lists links to the first of `names`, as in `a, b, c and 7 more`. @param {string} kind @param {string[]} names */
function linksTo(kind, names, most = 3, total = names.length) {
  const links = names.slice(0, total === most + 1 ? total : most).map((name) => linkTo(kind, name));
  return [...links.flatMap((anchor, i) => (i ? [", ", anchor] : [anchor])), total > links.length ? ` and ${count(total - links.length)} more` : ""];
}

/**
 * Spells an instance as the commands do: `orders/w1 at web-1`, or `orders at web-1` for the id `default`.
 * @param {string} service @param {string} id @param {string} member
 */
const instanceSaid = (service, id, member) => [linkTo("service", service), id === "default" ? "" : `/${brief(id, 63)}`, " at ", linkTo("member", member)];

/** Splits advice into its text and its commands, each of which has a line of its own. @param {string} advice */
const adviceParts = (advice) => advice.split(/^(tidings .*)$/m).map((part, at) => (at % 2 ? make("code", "", part) : part)).filter(Boolean);

/** Shows sentences in a list. @param {Element} list @param {Entry[]} entries */
function showEntries(list, entries) {
  showEach(list, entries, ({ mark, said, more = "", advice = "" }) => make("li", "", markOf(mark),
    make("span", "", make("span", "said", ...said), make("span", "since"), make("span", "quiet cause", more), make("span", "quiet advice", ...adviceParts(advice)))), {
    identify: ({ mark, said, more, advice }) => [mark, more, advice, said.map((part) => (part instanceof Node ? part.textContent : part))],
    tick: (item, { since = null }) => tell(allOf(item, ".since")[0], since === null ? "" : ` (for ${age(since)})`),
  });
}

/** Shortens a long list, with a button that lengthens it. No list has a scroll bar of its own. */
class Shortened {
  /** @param {HTMLElement} button @param {number} step @param {() => void} redraw */
  constructor(button, step, redraw) {
    this.button = button;
    this.step = step;
    this.most = step;
    button.addEventListener("click", () => {
      const firstNew = this.most;
      this.most = 2 * this.most + step;
      redraw();
      focusOn(button.parentElement?.querySelector("tbody, ul, ol")?.children[firstNew]);
    });
  }

  reset(step = this.step) {
    this.most = step;
  }

  /** Returns the items to show. @template Item @param {Item[]} items */
  of(items) {
    this.button.hidden = items.length <= this.most;
    tell(this.button, `Show more (${count(Math.max(0, items.length - this.most))} hidden)`);
    return items.slice(0, this.most);
  }
}
