// Sets and deletes keys, and says what came of it.

/** The units of an expiry, in seconds. */
const EXPIRY_UNITS = new Map(Object.entries({ ms: 0.001, "": 1, s: 1, sec: 1, second: 1, m: 60, min: 60, minute: 60, h: 3600, hour: 3600, d: 86400, day: 86400 }));
const LONGEST_EXPIRY_S = 365 * 86400;

class KeyForm {
  #form;
  #key;
  #answer;
  #command;
  #send;

  /**
   * `prefix` begins the ids of its elements. `send` takes the end of a path, from the key on; `command` can do the same.
   * @param {string} prefix @param {string} command @param {(path: string, options: RequestInit, key: string) => Promise<void>} send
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

    // Before the answer, or the next key would be typed into this one's form, and get its expiry.
    this.#form.reset();
    this.#key.focus();
    const isDone = await this.#write(key, seconds ? `?ttl_s=${seconds.toFixed(3)}` : "", { method: "PUT", body }, "set");
    if (isDone || this.#typed().join("") !== "") return;
    this.#form.querySelectorAll("input").forEach((field, i) => (field.value = typed[i]));
  }

  /** Returns whether it has made the change. @param {string} key @param {string} query @param {RequestInit} options @param {string} done */
  async #write(key, query, options, done) {
    const name = brief(key, 60) || "the empty key";
    this.#say(`Sending ${name}…`, "");
    try {
      await this.#send(pathPart(key, this.#command) + query, options, key);
      // The refusal of an earlier write may have come meanwhile.
      if (this.#answer.dataset.mood !== "alarm") this.#say(`${name} is ${done}`, "");
      return true;
    } catch (error) {
      const outcome = error instanceof Refused && error.code === "not-durable" ? "Done, but not stored" : "Not done";
      if (error instanceof Silent) this.#say(`The agent does not answer, so it is unknown whether ${name} is ${done}.`, "alarm");
      else this.#say(`${outcome}: ${name}: ${brief(asError(error).message, 600)}`, "alarm");
      return false;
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
  // As in the commands, since it may mean months.
  if (/(?<![a-zA-Z])M(?![a-zA-Z])/.test(text)) return NaN;
  const terms = text.trim().toLowerCase().split(/(?<=[a-z])\s*(?=\d)/);
  return terms.reduce((sum, term) => {
    const [, number, unit] = /^(\d+(?:\.\d+)?)\s*([a-z]*)$/.exec(term) ?? ["", "", "?"];
    // In `1h 30`, the second number is hardly meant as seconds.
    const factor = unit === "" && terms.length > 1 ? NaN : EXPIRY_UNITS.get(unit) ?? EXPIRY_UNITS.get(unit.replace(/s$/, ""));
    return sum + Number(number) * (factor ?? NaN);
  }, 0);
}
