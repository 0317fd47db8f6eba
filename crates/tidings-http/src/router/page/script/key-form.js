// Sets and deletes keys, and says what came of it.

/** The units of an expiry, in seconds. */
const EXPIRY_UNITS = new Map(Object.entries({ ms: 0.001, "": 1, s: 1, sec: 1, second: 1, m: 60, min: 60, minute: 60, h: 3600, hour: 3600, d: 86400, day: 86400 }));
const LONGEST_EXPIRY_S = 365 * 86400;

class KeyForm {
  /** The writes that are under way. A second press repeats none of them. */
  #pending = new Set();
  #form;
  #key;
  #answer;
  #command;
  #send;

  /**
   * `prefix` begins the ids of its elements. `send` takes the end of a path, from the key on; `command` can do the same.
   * @param {string} prefix @param {string} command @param {(path: string, options: RequestInit) => Promise<void>} send
   */
  constructor(prefix, command, send) {
    this.#form = byIdAs(`${prefix}setter`, HTMLFormElement);
    this.#key = byId(`${prefix}set-key`);
    this.#answer = byId(`${prefix}set-answer`);
    this.#command = command;
    this.#send = send;
    this.#form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.#set();
    });
  }

  /** Whether the user may change these keys. */
  get isOffered() {
    return !this.#form.hidden;
  }

  set isOffered(isOffered) {
    this.#form.hidden = !isOffered;
  }

  clear() {
    this.#form.reset();
    this.#say("", "");
  }

  /** @param {string} key */
  delete(key) {
    this.#write(key, "", { method: "DELETE" }, "deleted");
  }

  #typed() {
    return [...new FormData(this.#form).values()].map(String);
  }

  async #set() {
    const typed = this.#typed();
    const [key, body, expiry = ""] = typed;
    // The first press has emptied the form. Its answer stays.
    if (typed.join("") === "") return this.#key.focus();
    if (key.trim() === "") return this.#say("Not done: enter a key.", "alarm");

    const seconds = secondsOf(expiry);
    if (expiry.trim() && !(seconds >= 0.001 && seconds <= LONGEST_EXPIRY_S)) {
      return this.#say(`Not done: the expiry is “${brief(expiry, 40)}”. Write a time from 1ms to 365d, such as 30s, 5m or 1h 30m.`, "alarm");
    }

    const isDone = await this.#write(key, seconds ? `?ttl_s=${seconds.toFixed(3)}` : "", { method: "PUT", body }, "set");
    // The user may have begun to type the next key.
    if (!isDone || String(this.#typed()) !== String(typed)) return;
    this.#form.reset();
    this.#key.focus();
  }

  /** Returns whether it has made the change. @param {string} key @param {string} query @param {RequestInit} options @param {string} done */
  async #write(key, query, options, done) {
    if (key === "." || key === "..") {
      this.#say(`Browsers cannot send this key, because it looks like part of the path. Use the command \`${this.#command}\`.`, "alarm");
      return false;
    }
    const write = JSON.stringify([key, query, options]);
    if (this.#pending.has(write)) return false;

    this.#pending.add(write);
    try {
      await this.#send(segment(key) + query, options);
      this.#say(`${brief(key, 60) || "the empty key"} is ${done}`, "");
      return true;
    } catch (error) {
      if (!(error instanceof Refused)) this.#say("The agent does not answer, so it is unknown whether the change was made.", "alarm");
      else this.#say(`${error.code === "not-durable" ? "Done, but not stored" : "Not done"}: ${brief(error.message, 600)}`, "alarm");
      return false;
    } finally {
      this.#pending.delete(write);
    }
  }

  /** @param {string} text @param {string} mood */
  #say(text, mood) {
    this.#answer.dataset.mood = mood;
    tell(this.#answer, text);
  }
}

/** Reads a time such as `30`, `30s` or `1h 30m`. Returns NaN if it is none. @param {string} text */
function secondsOf(text) {
  const terms = text.trim().toLowerCase().split(/(?<=[a-z])\s*(?=\d)/);
  return terms.reduce((sum, term) => {
    const [, number, unit] = /^(\d+(?:\.\d+)?)\s*([a-z]*)$/.exec(term) ?? ["", "", "?"];
    // In `1h 30`, the second number is hardly meant as seconds.
    const factor = unit === "" && terms.length > 1 ? NaN : EXPIRY_UNITS.get(unit) ?? EXPIRY_UNITS.get(unit.replace(/s$/, ""));
    return sum + Number(number) * (factor ?? NaN);
  }, 0);
}
