// A table of key-values with a search, a form that sets a key, and buttons that delete one.

const KEYS_AT_FIRST = 20;
/** A longer value is shortened until the user asks for all of it. */
const LONG_VALUE = 400;
const SURE_FOR_MS = 4000;

class KeyTable {
  #kind;
  #list;
  #held = [];
  #rows = new Map();

  /**
   * `kind` says whose keys these are:
   * - `prefix` begins the ids of its elements, and `none` is the text for an empty table.
   * - `details(held)` returns the texts of the two columns after the value.
   * - `canDelete(key)` says whether a key gets a button.
   * - `send(key, options)` makes a request that changes a key, and `command` can do the same.
   */
  constructor(kind) {
    this.#kind = kind;
    this.#list = new Shortened(this.#part("keys-more"), KEYS_AT_FIRST, () => this.#arrange());
    this.#part("keys-search").addEventListener("input", () => this.#arrange());
    this.#part("keys-search").addEventListener("keydown", (event) => {
      if (event.key !== "Escape") return;
      event.target.value = "";
      this.#arrange();
    });
    this.#part("setter").addEventListener("submit", (event) => {
      event.preventDefault();
      this.#set();
    });
  }

  clear() {
    this.#held = [];
    this.#rows.clear();
    this.#list.reset();
    this.#part("keys-search").value = "";
    tell(this.#part("set-answer"), "");
    this.#part("key-rows").replaceChildren();
  }

  /** Shows these pairs of a key and `{value, ..}`. If `isNews`, the rows that have changed are highlighted. */
  show(entries, isNews) {
    this.#held = [...entries].sort(([a], [b]) => collator.compare(a, b));
    const gone = new Set(this.#rows.keys());
    for (const [key, held] of this.#held) {
      gone.delete(key);
      const row = this.#rows.get(key) ?? this.#newRow(key);
      row.show(held.value, this.#kind.details(held), isNews);
    }
    for (const key of gone) this.#rows.delete(key);
    this.#arrange();
  }

  /** Shows a text below the rows, until they change. */
  note(text) {
    this.#part("keys-empty").hidden = text === "";
    tell(this.#part("keys-empty"), text);
  }

  #part(id) {
    return byId(this.#kind.prefix + id);
  }

  #newRow(key) {
    const row = new KeyRow(key, this.#kind.canDelete(key) ? () => this.#write(key, { method: "DELETE" }, "deleted") : null);
    this.#rows.set(key, row);
    return row;
  }

  #arrange() {
    const word = this.#part("keys-search").value.trim().toLowerCase();
    const found = this.#held.filter(([key, { value }]) => !word || key.toLowerCase().includes(word) || value.toLowerCase().includes(word));
    arrange(this.#part("key-rows"), this.#list.of(found).map(([key]) => this.#rows.get(key).element));

    tell(this.#part("keys-count"), `${word ? `${count(found.length)} of ` : ""}${count(this.#held.length)}`);
    if (found.length) this.note("");
    else this.note(this.#held.length ? "No key or value matches." : this.#kind.none);
  }

  async #set() {
    const fields = [this.#part("set-key"), this.#part("set-value")];
    const [key, body] = fields.map(({ value }) => value);
    if (!(await this.#write(key, { method: "PUT", body }, "set"))) return;
    for (const field of fields) field.value = "";
    fields[0].focus();
  }

  async #write(key, options, done) {
    const answer = this.#part("set-answer");
    answer.dataset.mood = "";
    if (key === "." || key === "..") {
      answer.dataset.mood = "alarm";
      tell(answer, `Browsers cannot send this key, because it looks like part of the path. Use the command \`${this.#kind.command}\`.`);
      return false;
    }

    try {
      await this.#kind.send(key, options);
      tell(answer, `${brief(key, 60) || "the empty key"} is ${done}`);
      return true;
    } catch (error) {
      answer.dataset.mood = "alarm";
      if (!(error instanceof Refused)) tell(answer, "The agent does not answer, so it is unknown whether the change was made.");
      else tell(answer, `${error.code === "not-durable" ? "Done, but not stored" : "Not done"}: ${error.message}`);
      return false;
    }
  }
}

class KeyRow {
  #shown = "";
  #isWhole = false;

  /** Without `remove`, the row has no delete button. */
  constructor(key, remove) {
    const name = make("div", "", visible(key) || "(empty)");
    this.value = make("div");
    this.details = [make("td", "number"), make("td")];
    const acts = make("td");
    if (remove) acts.append(this.#remover(key, remove));
    this.element = make("tr", "", make("td", "", name), make("td", "", this.value), ...this.details, acts);
    this.element.dataset.key = key;
  }

  show(value, details, isNews) {
    // Compare more than the version, which restarts at 1 in a new run of the member.
    const shown = `${details.join(" ")} ${value}`;
    if (shown === this.#shown) return;
    this.#shown = shown;
    this.#showValue(value);
    details.forEach((text, i) => tell(this.details[i], text));
    this.element.classList.remove("fresh");
    if (!isNews) return;
    // Force a reflow to restart the fade animation.
    void this.element.offsetWidth;
    this.element.classList.add("fresh");
  }

  #showValue(value) {
    if (this.#isWhole || value.length <= LONG_VALUE) return tell(this.value, visible(value));
    const button = make("button", "", "show all");
    button.type = "button";
    button.addEventListener("click", () => {
      this.#isWhole = true;
      this.#showValue(value);
    });
    this.value.replaceChildren(`${visible(value.slice(0, LONG_VALUE))}… `, button);
  }

  /** Creates a delete button that asks for confirmation with a second press. */
  #remover(key, remove) {
    const button = make("button", "", "delete");
    button.type = "button";
    button.setAttribute("aria-label", `delete ${brief(key, 60)}`);
    let timer = 0;
    const calm = () => {
      timer = 0;
      tell(button, "delete");
      button.setAttribute("aria-label", `delete ${brief(key, 60)}`);
    };
    button.addEventListener("click", () => {
      clearTimeout(timer);
      if (timer) {
        calm();
        return remove();
      }
      tell(button, "sure?");
      button.setAttribute("aria-label", `sure? Press again to delete ${brief(key, 60)}`);
      timer = setTimeout(calm, SURE_FOR_MS);
    });
    return button;
  }
}
