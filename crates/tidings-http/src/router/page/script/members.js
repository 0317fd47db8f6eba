// The member table, with search, sorting, keyboard navigation and a column for each chosen key.

const MEMBERS_AT_FIRST = 100;
const COLUMNS_SLOT = "tidings-columns";
/** Unless the user names keys, this many of the most common ones get a column, if most members have them. */
const COMMON_KEYS = 4;

/** The fixed columns before and after the key columns. Narrow screens hide those of kind `less`. @type {Column[]} */
const BEFORE_KEYS = [
  { by: "name", head: "member" },
  { by: "state" },
  { by: "since", head: "for", kind: "number", says: (member) => age(member.since) },
];
/** @type {Column[]} */
const AFTER_KEYS = [
  { by: "address", kind: "less", says: (member) => brief(member.address) },
  { by: "phi", kind: "number less of-phi", says: (member, { self }) => (member.name === self && member.phi === null ? "self" : phiText(member.phi)) },
  { by: "keys", kind: "number less", says: (member) => count(member.keys) },
];

/**
 * Members choose the keys, so one may be named like an inherited property, such as `constructor`.
 * @param {Member} member @param {string} key
 */
const valueOf = ({ values = {} }, key) => (Object.hasOwn(values, key) ? values[key] : null);
/** A key that the user has named keeps its column on a narrow screen. @param {string} key @param {boolean} isNamed @returns {Column} */
const columnOf = (key, isNamed) => ({ by: `key:${key}`, head: brief(key, 40), kind: isNamed ? "key" : "key less", says: (member) => brief(valueOf(member, key) ?? "–") });

class Members {
  self = "";
  threshold = 0;
  /** The keys that the user has named. @type {string[]} */
  keys = [];
  /** @type {Column[]} */
  columns = [];
  #named = byIdAs("columns", HTMLInputElement);
  /** @type {Map<string, MemberRow>} */
  #rows = new Map();
  /** @type {MemberRow[]} */
  #shown = [];
  #sort = { by: "state", down: false };
  /** @type {MemberRow | null} */
  #here = null;
  /** @type {string[]} */
  #common = [];
  #list = new Shortened(byId("members-more"), MEMBERS_AT_FIRST, () => this.#arrange());

  /** `ask` is called when the search or the key columns change, to refetch the members. @param {() => void} ask */
  constructor(ask) {
    this.ask = ask;
    this.body = byId("rows");
    this.search = byIdAs("search", HTMLInputElement);
    this.search.addEventListener("input", () => {
      this.#arrange();
      this.ask();
    });
    this.search.addEventListener("keydown", (event) => this.#searchKey(event));
    this.#named.value = localStorage.getItem(COLUMNS_SLOT) ?? "";
    this.#named.addEventListener("change", () => {
      if (this.#named.value.trim()) localStorage.setItem(COLUMNS_SLOT, this.#named.value);
      else localStorage.removeItem(COLUMNS_SLOT);
      this.#readKeys();
      this.ask();
    });
    byId("heads").addEventListener("click", (event) => {
      const by = closest(event, "th")?.getAttribute("data-sort");
      if (by) this.#sortBy(by);
    });
    this.body.addEventListener("keydown", (event) => this.#key(event));
    this.#readKeys();
  }

  /** The parameters that select the key-values to fetch with each member. */
  get query() {
    const parts = [...this.keys.map((key) => `show=${segment(key)}`), ...this.#words().map((word) => `search=${segment(word)}`)];
    if (!this.keys.length) parts.push(`common=${COMMON_KEYS}`);
    return parts.map((part) => `&${part}`).join("");
  }

  /** Updates the table. The members must have distinct names. @param {Member[]} members @param {Viewpoint} viewpoint */
  show(members, { self, threshold }) {
    this.self = self;
    this.threshold = threshold;
    this.#rows = new Map(members.map((member) => [member.name, (this.#rows.get(member.name) ?? new MemberRow(member)).take(member)]));
    this.#arrange();
  }

  /** Takes the most common keys, as the agent reports them. @param {string[]} keys @param {Member[]} members */
  setCommon(keys, members) {
    const isUsual = (/** @type {string} */ key) => 2 * members.filter((member) => valueOf(member, key) !== null).length > members.length;
    // By name, so that the columns stay in place when a member loses a key.
    const sorted = keys.filter(isUsual).toSorted(collator.compare);
    if (JSON.stringify(sorted) === JSON.stringify(this.#common)) return;
    this.#common = sorted;
    this.#setColumns();
  }

  #readKeys() {
    this.keys = this.#named.value.split(",").map((key) => key.trim()).filter(Boolean);
    this.#setColumns();
  }

  #setColumns() {
    const keys = this.keys.length ? this.keys : this.#common;
    this.columns = [...BEFORE_KEYS, ...keys.map((key) => columnOf(key, keys === this.keys)), ...AFTER_KEYS];
    byId("heads").replaceChildren(...this.columns.map(({ by, head, kind }) => {
      const button = make("button", "", ...(head ?? by).split(/(?<=[./])/).flatMap((part) => [part, make("wbr")]));
      button.type = "button";
      const cell = make("th", kind, button);
      cell.scope = "col";
      cell.dataset.sort = by;
      return cell;
    }));
    if (!this.columns.some(({ by }) => by === this.#sort.by)) this.#sort = { by: "state", down: false };
    this.#markHead();
    this.#arrange();
  }

  #words() {
    return this.search.value.trim().toLowerCase().split(/\s+/).filter(Boolean);
  }

  #arrange() {
    const words = this.#words();
    const found = [...this.#rows.values()].filter((row) => words.every((word) => row.text.includes(word)));
    found.sort((a, b) => this.#compare(a.member, b.member));
    this.#shown = this.#list.of(found);
    for (const row of this.#shown) row.show(this, words);
    arrange(this.body, this.#shown.map((row) => row.element));

    const all = this.#rows.size;
    tell(byId("members-count"), words.length ? `${count(found.length)} of ${count(all)}` : count(all));
    byId("members-empty").hidden = found.length > 0 || all === 0;
    this.#placeStop();
  }

  /** @param {Member} a @param {Member} b */
  #compare(a, b) {
    const { by, down } = this.#sort;
    if (by === "state") return down ? byTrouble(b, a) : byTrouble(a, b);
    const names = collator.compare(a.name, b.name);
    if (by === "name") return down ? -names : names;
    const [x, y] = [a, b].map((member) => (by.startsWith("key:") ? valueOf(member, by.slice(4)) : Reflect.get(member, by)));
    // Unknown values sort last in both directions.
    if (x === null || y === null) return Number(x === null) - Number(y === null) || names;
    const order = typeof x === "string" ? collator.compare(x, y) : x - y;
    return (down ? -order : order) || names;
  }

  /** @param {string} by */
  #sortBy(by) {
    const same = this.#sort.by === by;
    const numbers = ["phi", "keys"].includes(by);
    this.#sort = { by, down: same ? !this.#sort.down : numbers };
    this.#markHead();
    this.#arrange();
  }

  #markHead() {
    for (const head of allOf(byId("heads"), "th")) {
      if (head.dataset.sort === this.#sort.by) head.setAttribute("aria-sort", this.#sort.down ? "descending" : "ascending");
      else head.removeAttribute("aria-sort");
    }
  }

  /** Makes one row the tab stop: the last used, or else the first. */
  #placeStop() {
    const stop = this.#shown.find((row) => row === this.#here) ?? this.#shown[0];
    for (const row of this.#shown) row.link.tabIndex = row === stop ? 0 : -1;
  }

  /** @param {KeyboardEvent} event */
  #key(event) {
    const at = this.#shown.findIndex((row) => row.link === event.target);
    const step = { ArrowDown: 1, ArrowUp: -1, PageDown: 10, PageUp: -10, Home: -Infinity, End: Infinity }[event.key];
    if (at < 0 || step === undefined || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    this.#here = this.#shown[Math.max(0, Math.min(this.#shown.length - 1, at + step))];
    this.#placeStop();
    this.#here.link.focus();
  }

  /** @param {KeyboardEvent} event */
  #searchKey(event) {
    if (event.key === "ArrowDown" && this.#shown.length) {
      event.preventDefault();
      this.#here = this.#shown[0];
      this.#placeStop();
      this.#here.link.focus();
    } else if (event.key === "Enter" && this.#shown.length === 1) {
      this.#shown[0].link.click();
    } else if (event.key === "Escape") {
      this.search.value = "";
      this.#arrange();
      this.ask();
    }
  }
}

/** A member's row. Its cells are made when it is first shown, since most rows of a large cluster never are. */
class MemberRow {
  element = make("tr");
  /** All that a search looks at, in lower case. */
  text = "";
  #plain = "";
  /** @type {string[]} */
  #values = [];
  /** @type {Column[]} */
  #columns = [];
  /** @type {ReturnType<typeof firstCells> | null} */
  #cells = null;

  /** @param {Member} member */
  constructor(member) {
    this.member = member;
    this.element.dataset.name = member.name;
  }

  get link() {
    return this.#first.link;
  }

  get #first() {
    return (this.#cells ??= firstCells(this.element, this.member.name));
  }

  /** @param {Member} member */
  take(member) {
    this.member = member;
    this.#plain = `${member.name} ${member.address} ${stateText(member)}`.toLowerCase();
    this.#values = Object.entries(member.values ?? {}).map(([key, value]) => `${key}=${value}`);
    this.text = [this.#plain, ...this.#values].join("\n").toLowerCase();
    return this;
  }

  /** @param {Members} table @param {string[]} words */
  show(table, words) {
    const { member } = this;
    const { mark, state, why, found } = this.#first;
    if (this.#columns !== table.columns) this.#setColumns(table.columns);
    this.element.dataset.state = member.state;
    this.element.toggleAttribute("data-self", member.name === table.self);

    const heat = member.state === "live" ? (member.phi ?? 0) / table.threshold : 0;
    const kind = `mark ${heat >= 1 ? "live hot" : heat >= 0.5 ? "live warm" : memberMark(member)}`;
    if (mark.className !== kind) mark.className = kind;
    tell(state, stateText(member));
    tell(why, brief(member.why ?? "", 120));
    this.#columns.forEach(({ says }, i) => says && tell(this.element.cells[i], says(member, table)));

    // Show the matching key-value if a search word is not in the name, address or state.
    const hidden = words.filter((word) => !this.#plain.includes(word));
    tell(found, brief(this.#values.find((value) => hidden.some((word) => value.toLowerCase().includes(word))) ?? "", 80));
  }

  /** Keeps the row and its first cells, so that a new column takes away neither the focus nor a click. @param {Column[]} columns */
  #setColumns(columns) {
    this.#columns = columns;
    for (const cell of [...this.element.cells].slice(BEFORE_KEYS.length)) cell.remove();
    this.element.append(...columns.slice(BEFORE_KEYS.length).map((column) => cellOf(column, [])));
  }
}

/** Adds the cells before the keys to a member's row, and returns their parts. @param {HTMLElement} row @param {string} name */
function firstCells(row, name) {
  const parts = { link: linkTo("member", name, 120), found: make("span", "found"), mark: markOf(""), state: make("span"), why: make("bdi", "why") };
  const contents = [[parts.link, parts.found], [make("span", "badge", parts.mark, parts.state), parts.why]];
  row.append(...BEFORE_KEYS.map((column, i) => cellOf(column, contents[i] ?? [])));
  return parts;
}

/** @param {Column} column @param {Part[]} children */
function cellOf({ by, kind }, children) {
  const cell = make("td", kind, ...children);
  cell.dataset.of = by;
  return cell;
}
