// The member table, with search, sorting, keyboard navigation and a column for each chosen key.

const MEMBERS_AT_FIRST = 100;
const COLUMNS_SLOT = "tidings-columns";
/** Unless the user names keys, this many of the most common ones get a column, if most members have them. */
const COMMON_KEYS = 4;

/** The fixed columns before and after the key columns. Narrow screens hide those of kind `less`. */
const BEFORE_KEYS = [
  { by: "name", head: "member" },
  { by: "state" },
  { by: "since", head: "for", kind: "number", says: (member) => age(member.since) },
];
const AFTER_KEYS = [
  { by: "address", kind: "less", says: (member) => brief(member.address) },
  { by: "phi", kind: "number less of-phi", says: (member, { self }) => (member.name === self && member.phi === null ? "self" : phiText(member.phi)) },
  { by: "keys", kind: "number less", says: (member) => count(member.keys) },
];

/** Members choose the keys, so one may be named like an inherited property, such as `constructor`. */
const valueOf = ({ values = {} }, key) => (Object.hasOwn(values, key) ? values[key] : null);
const columnOf = (key) => ({ by: `key:${key}`, head: brief(key, 40), kind: "key less", says: (member) => brief(valueOf(member, key) ?? "–") });

class Members {
  #rows = new Map();
  #shown = [];
  #sort = { by: "state", down: false };
  #here = null;
  #common = [];
  #list = new Shortened(byId("members-more"), MEMBERS_AT_FIRST, () => this.#arrange());

  /** `ask` is called when the search or the key columns change, to refetch the members. */
  constructor(ask) {
    this.ask = ask;
    this.body = byId("rows");
    this.search = byId("search");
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
    this.body.addEventListener("keydown", (event) => this.#key(event));
    this.#readKeys();
  }

  /** The parameters that select the key-values to fetch with each member. */
  get query() {
    const parts = [...this.keys.map((key) => `show=${segment(key)}`), ...this.#words().map((word) => `search=${segment(word)}`)];
    if (!this.keys.length) parts.push(`common=${COMMON_KEYS}`);
    return parts.map((part) => `&${part}`).join("");
  }

  /** Updates the table. The members must have distinct names. */
  show(members, { self, threshold }) {
    this.self = self;
    this.threshold = threshold;
    this.#rows = new Map(members.map((member) => [member.name, (this.#rows.get(member.name) ?? new MemberRow(member.name)).take(member)]));
    this.#arrange();
  }

  /** Takes the most common keys, as the agent reports them. */
  setCommon(keys, members) {
    const isUsual = (key) => 2 * members.filter((member) => valueOf(member, key) !== null).length > members.length;
    // By name, so that the columns stay in place when a member loses a key.
    const sorted = keys.filter(isUsual).sort(collator.compare);
    if (JSON.stringify(sorted) === JSON.stringify(this.#common)) return;
    this.#common = sorted;
    this.#setColumns();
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
    const focused = this.#shown.find((row) => row.link === document.activeElement);
    arrange(this.body, this.#shown.map((row) => row.element));
    focused?.link.focus({ preventScroll: true });

    const all = this.#rows.size;
    tell(byId("members-count"), words.length ? `${count(found.length)} of ${count(all)}` : count(all));
    byId("members-empty").hidden = found.length > 0 || all === 0;
    this.#placeStop();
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
    this.#arrange();
  }

  #markHead() {
    for (const head of byId("heads").children) {
      if (head.dataset.sort === this.#sort.by) head.setAttribute("aria-sort", this.#sort.down ? "descending" : "ascending");
      else head.removeAttribute("aria-sort");
    }
  }

  /** Makes one row the tab stop: the last used, or else the first. */
  #placeStop() {
    const stop = this.#shown.find((row) => row === this.#here) ?? this.#shown[0];
    for (const row of this.#shown) row.link.tabIndex = row === stop ? 0 : -1;
  }

  #key(event) {
    const at = this.#shown.findIndex((row) => row.link === event.target);
    const step = { ArrowDown: 1, ArrowUp: -1, PageDown: 10, PageUp: -10, Home: -Infinity, End: Infinity }[event.key];
    if (at < 0 || step === undefined || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    this.#here = this.#shown[Math.max(0, Math.min(this.#shown.length - 1, at + step))];
    this.#placeStop();
    this.#here.link.focus();
  }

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

/** A member's row. Its elements are made when it is first shown, since most rows of a large cluster never are. */
class MemberRow {
  constructor(name) {
    this.name = name;
  }

  take(member) {
    this.member = member;
    this.plain = `${member.name} ${member.address} ${stateText(member)}`.toLowerCase();
    this.values = Object.entries(member.values ?? {}).map(([key, value]) => `${key}=${value}`);
    this.text = [this.plain, ...this.values].join("\n").toLowerCase();
    return this;
  }

  show(table, words) {
    const { member } = this;
    if (!this.element) this.#build();
    if (this.columns !== table.columns) this.#setColumns(table.columns);
    this.element.dataset.state = member.state;
    this.element.toggleAttribute("data-self", member.name === table.self);

    const isLive = member.state === "live";
    const heat = isLive && member.phi >= table.threshold ? "live hot" : isLive && member.phi >= table.threshold / 2 ? "live warm" : memberMark(member);
    if (this.mark.className !== `mark ${heat}`) this.mark.className = `mark ${heat}`;
    tell(this.state, stateText(member));
    tell(this.why, brief(member.why ?? "", 120));
    this.columns.forEach(({ says }, i) => says && tell(this.element.cells[i], says(member, table)));

    // Show the matching key-value if a search word is not in the name, address or state.
    const hidden = words.filter((word) => !this.plain.includes(word));
    const found = this.values.find((value) => hidden.some((word) => value.toLowerCase().includes(word)));
    tell(this.found, found ? brief(found, 80) : "");
  }

  #build() {
    this.link = linkTo("member", this.name, 120);
    [this.mark, this.state, this.why, this.found] = [markOf(""), make("span"), make("bdi", "why"), make("span", "found")];
    const contents = [[this.link, this.found], [make("span", "badge", this.mark, this.state), this.why]];
    this.element = make("tr", "", ...BEFORE_KEYS.map((column, i) => this.#cell(column, contents[i] ?? [])));
    this.element.dataset.name = this.name;
  }

  /** Keeps the row and its first cells, so that a new column takes away neither the focus nor a click. */
  #setColumns(columns) {
    this.columns = columns;
    for (const cell of [...this.element.cells].slice(BEFORE_KEYS.length)) cell.remove();
    this.element.append(...columns.slice(BEFORE_KEYS.length).map((column) => this.#cell(column, [])));
  }

  #cell({ by, kind }, children) {
    const cell = make("td", kind, ...children);
    cell.dataset.of = by;
    return cell;
  }
}
