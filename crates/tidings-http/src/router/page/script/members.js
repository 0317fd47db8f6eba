// The member table, with search, sorting, keyboard navigation and a column for each chosen key.

/** Maximum number of rows to render. The search finds the other members. */
const MAX_ROWS = 600;
/** So many rows are more than the card shows at once. */
const LONG_TABLE = 20;
const COLUMNS_SLOT = "tidings-columns";
/** Unless the user names keys, this many of the most common ones get a column. */
const COMMON_KEYS = 4;

/** The fixed columns before and after the key columns. Narrow screens hide those of kind `less`. Those that
 * `tick` change with every poll. */
const BEFORE_KEYS = [
  { by: "name", says: (member) => brief(member.name) },
  { by: "state", says: stateText },
  { by: "address", says: (member) => brief(member.address) },
];
const AFTER_KEYS = [
  { by: "since", head: "in this state for", kind: "number", ticks: true, says: (member) => age(member.since) },
  { by: "phi", kind: "number of-phi", ticks: true, says: (member, { self }) => (member.name === self && member.phi === null ? "self" : phiText(member.phi)) },
  { by: "keys", kind: "number less", says: (member) => count(member.keys) },
];

/** Members choose the keys, so one may be named like an inherited property, such as `constructor`. */
const valueOf = ({ values = {} }, key) => (Object.hasOwn(values, key) ? values[key] : null);
const columnOf = (key) => ({ by: `key:${key}`, head: brief(key, 40), kind: "key", says: (member) => brief(valueOf(member, key) ?? "–") });

class Members {
  #rows = new Map();
  #shown = [];
  #sort = { by: "state", down: false };
  #chosen = "";
  #here = null;
  #common = [];

  /** `ask` is called when the search or the key columns change, to refetch the members. */
  constructor(choose, ask) {
    this.choose = choose;
    this.ask = ask;
    this.body = byId("rows");
    this.search = byId("search");
    this.scrolled = new IntersectionObserver((entries) => this.#scrolled(entries), { root: byId("members-scroll"), rootMargin: "50% 0%" });
    this.search.addEventListener("input", () => {
      this.#arrange();
      this.ask();
    });
    this.search.addEventListener("keydown", (event) => this.#searchKey(event));
    byId("columns").value = localStorage.getItem(COLUMNS_SLOT) ?? "";
    byId("columns").addEventListener("change", (event) => {
      if (event.target.value.trim()) localStorage.setItem(COLUMNS_SLOT, event.target.value);
      else localStorage.removeItem(COLUMNS_SLOT);
      this.#readKeys();
      this.ask();
    });
    byId("heads").addEventListener("click", (event) => {
      const head = event.target.closest("th");
      if (head) this.#sortBy(head.dataset.sort);
    });
    this.body.addEventListener("click", (event) => this.#click(event));
    this.body.addEventListener("keydown", (event) => this.#key(event));
    this.#readKeys();
  }

  /** The query string that selects the key-values to fetch with each member. */
  get query() {
    const parts = [...this.keys.map((key) => `show=${segment(key)}`), ...this.#words().map((word) => `search=${segment(word)}`)];
    if (!this.keys.length) parts.push(`common=${COMMON_KEYS}`);
    return `?${parts.join("&")}`;
  }

  /** Updates the table. The members must have distinct names. */
  show(members, { self, threshold }) {
    this.self = self;
    this.threshold = threshold;
    const gone = new Set(this.#rows.keys());
    for (const member of members) {
      const { name } = member;
      gone.delete(name);
      if (!this.#rows.has(name)) {
        const row = new MemberRow(this.columns);
        this.#rows.set(name, row);
        this.scrolled.observe(row.element);
      }
      this.#rows.get(name).show(member, this);
    }
    for (const name of gone) {
      this.scrolled.unobserve(this.#rows.get(name).element);
      this.#rows.delete(name);
    }
    this.#arrange();
  }

  /** The column by which the rows are sorted. */
  get sortedBy() {
    return this.#sort.by;
  }

  #scrolled(entries) {
    for (const { target, isIntersecting } of entries) {
      const row = this.#rows.get(target.dataset.name);
      if (row?.element !== target) continue;
      row.isInView = isIntersecting;
      if (isIntersecting) row.show(row.member, this);
    }
  }

  /** Takes the most common keys, as the agent reports them. */
  setCommon(keys) {
    // By name, so that the columns stay in place when a member loses a key.
    const sorted = [...keys].sort(collator.compare);
    if (JSON.stringify(sorted) === JSON.stringify(this.#common)) return;
    this.#common = sorted;
    this.#setColumns();
  }

  select(name) {
    this.#chosen = name;
    this.#markChosen();
  }

  #readKeys() {
    this.keys = byId("columns").value.split(",").map((key) => key.trim()).filter(Boolean);
    this.#setColumns();
  }

  #setColumns() {
    const keys = this.keys.length ? this.keys : this.#common;
    this.columns = [...BEFORE_KEYS, ...keys.map(columnOf), ...AFTER_KEYS];
    byId("heads").replaceChildren(...this.columns.map(({ by, head, kind }) => {
      const button = make("button", "", head ?? by);
      button.type = "button";
      const cell = make("th", kind, button);
      cell.scope = "col";
      cell.dataset.sort = by;
      return cell;
    }));
    if (!this.columns.some(({ by }) => by === this.#sort.by)) this.#sort = { by: "state", down: false };
    this.#markHead();
    for (const row of this.#rows.values()) row.setColumns(this.columns);
    const members = [...this.#rows.values()].map((row) => row.member);
    if (members.length) this.show(members, this);
  }

  #words() {
    return this.search.value.trim().toLowerCase().split(/\s+/).filter(Boolean);
  }

  #arrange() {
    const words = this.#words();
    const found = [...this.#rows.values()].filter((row) => words.every((word) => row.text.includes(word)));
    found.sort((a, b) => this.#compare(a.member, b.member));
    const rows = found.slice(0, MAX_ROWS);
    for (const row of rows) row.tellWhy(words);
    if (rows.length !== this.#shown.length || rows.some((row, i) => row !== this.#shown[i])) {
      const focused = rows.find((row) => row.button === document.activeElement);
      this.body.replaceChildren(...rows.map((row) => row.element));
      focused?.button.focus({ preventScroll: true });
      this.#shown = rows;
      this.body.closest(".members").classList.toggle("long", rows.length >= LONG_TABLE);
    }
    const all = this.#rows.size;
    tell(byId("members-count"), words.length ? `${count(found.length)} of ${count(all)}` : count(all));
    const empty = byId("members-empty");
    empty.hidden = found.length > 0 && found.length <= MAX_ROWS;
    if (all > 0) {
      tell(empty, found.length ? `and ${count(found.length - MAX_ROWS)} more; use the search to find them`
        : "No member matches in its name, address, state, keys or values.");
    }
    this.#markChosen();
  }

  #compare(a, b) {
    const { by, down } = this.#sort;
    if (by === "state") return down ? byTrouble(b, a) : byTrouble(a, b);
    const names = collator.compare(a.name, b.name);
    if (by === "name") return down ? -names : names;
    const [x, y] = by.startsWith("key:") ? [a, b].map((member) => valueOf(member, by.slice(4))) : [a[by], b[by]];
    // Unknown values sort last in both directions.
    if (x === null || y === null) return (x === null) - (y === null) || names;
    const order = typeof x === "string" ? collator.compare(x, y) : x - y;
    return (down ? -order : order) || names;
  }

  #sortBy(by) {
    const same = this.#sort.by === by;
    const numbers = ["phi", "keys"].includes(by);
    this.#sort = { by, down: same ? !this.#sort.down : numbers };
    this.#markHead();
    for (const row of this.#rows.values()) row.show(row.member, this);
    this.#arrange();
  }

  #markHead() {
    for (const head of byId("heads").children) {
      if (head.dataset.sort === this.#sort.by) head.setAttribute("aria-sort", this.#sort.down ? "descending" : "ascending");
      else head.removeAttribute("aria-sort");
    }
  }

  /** Marks the selected row, and makes one row the tab stop: the last used, else the selected, else the first. */
  #markChosen() {
    for (const row of this.#shown) row.mark(row.member.name === this.#chosen);
    const stop = this.#shown.find((row) => row === this.#here)
      ?? this.#shown.find((row) => row.member.name === this.#chosen) ?? this.#shown[0];
    for (const row of this.#shown) row.button.tabIndex = row === stop ? 0 : -1;
  }

  #click(event) {
    const row = this.#shown.find((row) => row.element === event.target.closest("tr"));
    if (!row) return;
    this.#here = row;
    this.choose(row.member.name);
  }

  #key(event) {
    const at = this.#shown.findIndex((row) => row.button === event.target);
    const step = { ArrowDown: 1, ArrowUp: -1, PageDown: 10, PageUp: -10, Home: -Infinity, End: Infinity }[event.key];
    if (at < 0 || step === undefined || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    this.#here = this.#shown[Math.max(0, Math.min(this.#shown.length - 1, at + step))];
    this.#markChosen();
    this.#here.button.focus();
  }

  #searchKey(event) {
    if (event.key === "ArrowDown" && this.#shown.length) {
      event.preventDefault();
      this.#here = this.#shown[0];
      this.#markChosen();
      this.#here.button.focus();
    } else if (event.key === "Enter" && this.#shown.length === 1) {
      this.choose(this.#shown[0].member.name);
    } else if (event.key === "Escape") {
      this.search.value = "";
      this.#arrange();
      this.ask();
    }
  }
}

class MemberRow {
  isInView = true;

  constructor(columns) {
    this.button = make("button");
    this.button.type = "button";
    this.mark_ = make("i", "mark");
    this.mark_.setAttribute("aria-hidden", "true");
    this.state = make("span");
    this.found = make("span", "found");
    this.element = make("tr", "", ...BEFORE_KEYS.map((column) => this.#cell(column)));
    this.setColumns(columns);
  }

  /** Keeps the row and its first cells, so that a new column takes away neither the focus nor a click. */
  setColumns(columns) {
    this.columns = columns;
    for (const cell of [...this.element.cells].slice(BEFORE_KEYS.length)) cell.remove();
    this.element.append(...columns.slice(BEFORE_KEYS.length).map((column) => this.#cell(column)));
  }

  #cell({ by, kind }) {
    const cell = make("td", kind);
    cell.dataset.of = by;
    if (by === "name") cell.append(this.button, this.found);
    if (by === "state") cell.append(make("span", "badge", this.mark_, this.state));
    return cell;
  }

  show(member, shared) {
    this.member = member;
    const { name, state, phi, why, address, values = {} } = member;
    this.plain = `${name} ${address} ${stateText(member)}`.toLowerCase();
    this.values = Object.entries(values).map(([key, value]) => `${key}=${value}`);
    this.text = [this.plain, ...this.values].join("\n").toLowerCase();
    this.element.dataset.state = state;
    this.element.dataset.name = name;
    this.element.toggleAttribute("data-self", name === shared.self);
    const title = why ? `${state}: ${brief(why, 300)}` : "";
    if (this.element.title !== title) this.element.title = title;
    const heat = state !== "live" ? "" : phi >= shared.threshold ? " hot" : why || phi >= shared.threshold / 2 ? " warm" : "";
    const mark = `mark ${state === "live" && member.drained && !heat ? "drained" : state}${heat}`;
    if (this.mark_.className !== mark) this.mark_.className = mark;
    this.columns.forEach(({ by, says, ticks }, i) => {
      const cell = by === "name" ? this.button : by === "state" ? this.state : this.element.cells[i];
      // Laying out hundreds of changed rows is most of what the page costs.
      if (ticks && !this.isInView && by !== shared.sortedBy && cell.textContent) return;
      tell(cell, says(member, shared));
    });
  }

  /** Shows the matching key-value if a search word is not in the name, address or state. */
  tellWhy(words) {
    const hidden = words.filter((word) => !this.plain.includes(word));
    const found = this.values.find((value) => hidden.some((word) => value.toLowerCase().includes(word)));
    tell(this.found, found ? brief(found, 80) : "");
  }

  mark(isChosen) {
    this.element.setAttribute("aria-selected", isChosen);
    if (isChosen) this.button.setAttribute("aria-current", "true");
    else this.button.removeAttribute("aria-current");
  }
}
