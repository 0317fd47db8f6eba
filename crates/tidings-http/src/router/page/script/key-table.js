// A table of key-values with a search. Only the rows in sight are built, since a member may have 100,000 keys.

const KEYS_AT_FIRST = 20;
/** A longer key or value is shortened until the user asks for all of it. */
const LONG_KEY = 120;
const LONG_VALUE = 400;
/** The answer to "sure?" counts from this long after the previous press, so that a double press gives none. */
const SURE_AFTER_MS = 600;
const SURE_FOR_MS = 4000;

class KeyTable {
  /** The answer that the entries were made of. @type {object | null} */
  #source = null;
  /** @type {KeyEntry[]} */
  #entries = [];
  /** @type {Map<string, KeyRow>} */
  #rows = new Map();
  #note = "";
  #internal = make("input");
  #fold = make("label", "toggle", this.#internal, make("span"));
  #part;
  #none;
  #form;
  #list;
  #search;

  /** `prefix` begins the ids of its elements, and `none` is the text for an empty table. @param {string} prefix @param {string} none @param {KeyForm} form */
  constructor(prefix, none, form) {
    this.#part = (/** @type {string} */ id) => byId(prefix + id);
    this.#none = none;
    this.#form = form;
    this.#list = new Shortened(this.#part("keys-more"), KEYS_AT_FIRST, () => this.#draw(false));
    this.#internal.type = "checkbox";
    this.#internal.addEventListener("change", () => this.#draw(false));
    this.#search = byIdAs(`${prefix}keys-search`, HTMLInputElement);
    this.#search.parentElement?.before(this.#fold);
    this.#search.addEventListener("input", () => this.#draw(false));
    this.#search.addEventListener("keydown", (event) => {
      if (event.key !== "Escape") return;
      this.#search.value = "";
      this.#draw(false);
    });
  }

  /** Clears what belongs to the previous owner. */
  clear() {
    this.#rows.clear();
    this.#list.reset();
    this.#search.value = "";
    this.#form.clear();
  }

  /**
   * Shows what has been read. Rows that have changed since the previous answer are highlighted.
   * @template {object} Answer @param {Reading<Answer>} reading @param {(answer: Answer) => KeyEntry[]} entriesOf
   */
  show({ answer, note }, entriesOf) {
    const isNews = this.#source !== null && answer !== this.#source;
    if (answer !== this.#source) this.#entries = answer ? entriesOf(answer).toSorted((a, b) => collator.compare(a.key, b.key)) : [];
    this.#source = answer;
    this.#note = note;
    this.#draw(isNews);
  }

  /** @param {boolean} isNews */
  #draw(isNews) {
    const word = this.#search.value.trim().toLowerCase();
    /** @param {KeyEntry} entry */
    const matches = ({ key, value }) => !word || key.toLowerCase().includes(word) || value.toLowerCase().includes(word);
    const all = this.#entries.filter(({ isInternal }) => !isInternal || this.#internal.checked);
    const found = all.filter(matches);

    this.#rows = new Map(this.#list.of(found).map((entry) => {
      const row = this.#rows.get(entry.key) ?? new KeyRow(entry.key, () => this.#form.delete(entry.key));
      row.show(entry, this.#form.isOffered && !entry.isFixed, isNews);
      return [entry.key, row];
    }));
    arrange(this.#part("key-rows"), [...this.#rows.values()].map((row) => row.element));

    const internal = this.#entries.filter((entry) => entry.isInternal && matches(entry)).length;
    this.#fold.hidden = internal === 0;
    tell(this.#fold.children[1], `show ${count(internal)} internal`);
    tell(this.#part("keys-count"), this.#source ? `${word ? `${count(found.length)} of ` : ""}${count(all.length)}` : "");
    tell(this.#part("keys-empty"), this.#note || (found.length ? "" : all.length ? "No key or value matches." : this.#none));
  }
}

class KeyRow {
  #shown = "";
  #value = new LongText(LONG_VALUE);
  #details = [make("td", "number"), make("td")];
  #expiry = make("span", "expiry");
  #acts = make("td");
  #remover;

  /** @param {string} key @param {() => void} remove */
  constructor(key, remove) {
    const name = new LongText(LONG_KEY);
    name.show(key || "(empty)");
    this.#remover = removerOf(key, remove);
    this.#value.cell.append(this.#expiry);
    this.element = make("tr", "", name.cell, this.#value.cell, ...this.#details, this.#acts);
    this.element.dataset.key = key;
  }

  /** @param {KeyEntry} entry @param {boolean} canDelete @param {boolean} isNews */
  show({ value, details, expiresAt }, canDelete, isNews) {
    tell(this.#expiry, expiresAt === undefined ? "" : `expires in ${age(Math.max(0, expiresAt - performance.now()) / 1000)}`);
    arrange(this.#acts, canDelete ? [this.#remover] : []);
    // Compare more than the version, which restarts at 1 in a new run of the member.
    const shown = `${details.join(" ")} ${value}`;
    if (shown === this.#shown) return;
    this.#shown = shown;
    this.#value.show(value);
    details.forEach((text, i) => tell(this.#details[i], text));
    this.element.classList.remove("fresh");
    if (!isNews) return;
    // Force a reflow to restart the fade animation.
    void this.element.offsetWidth;
    this.element.classList.add("fresh");
  }
}

/** A cell with the start of a text, and a button for the rest. */
class LongText {
  #text = make("span");
  cell = make("td", "", this.#text);
  #most;

  /** @param {number} most */
  constructor(most) {
    this.#most = most;
  }

  /** @param {string} text */
  show(text) {
    if (text.length <= this.#most) return this.#text.replaceChildren(make("bdi", "", visible(text)));
    const button = make("button", "", "show all");
    button.addEventListener("click", () => {
      this.#most = Infinity;
      this.show(text);
    });
    this.#text.replaceChildren(make("bdi", "", `${visible(startOf(text, this.#most))}…`), " ", button);
  }
}

/** Creates a delete button that asks for confirmation. @param {string} key @param {() => void} remove */
function removerOf(key, remove) {
  const button = make("button");
  let [timer, pressedAt] = [0, 0];
  const calm = () => {
    timer = 0;
    tell(button, "delete");
    button.ariaLabel = `delete ${brief(key, 60)}`;
  };
  calm();
  button.addEventListener("click", ({ timeStamp }) => {
    const isSure = timer !== 0 && timeStamp - pressedAt >= SURE_AFTER_MS;
    pressedAt = timeStamp;
    clearTimeout(timer);
    if (isSure) {
      calm();
      return remove();
    }
    tell(button, "sure?");
    button.ariaLabel = `sure? Press again to delete ${brief(key, 60)}`;
    timer = setTimeout(calm, SURE_FOR_MS);
  });
  return button;
}
