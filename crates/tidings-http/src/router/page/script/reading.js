// What a card reads besides the session's poll. It knows whether that is there, under way, or could not be read.

/** @template Answer */
class Reading {
  /** The latest answer about the subject. It outlasts a failure. @type {Answer | null} */
  answer = null;
  /** @type {Error | null} */
  #error = null;
  #subject = "";
  /** The version that has been read, or is being read. @type {string | null} */
  #version = null;
  /** @type {Promise<Answer> | null} */
  #underWay = null;
  #what;
  #done;

  /** `what` names the data in a sentence, and `done` follows each attempt. @param {string} what @param {() => void} done */
  constructor(what, done) {
    this.#what = what;
    this.#done = done;
  }

  /** Says why the data is missing or out of date. Otherwise, it is empty. */
  get note() {
    if (this.#error) return `Cannot read ${this.#what}: ${brief(this.#error.message, 300)}.`;
    return this.answer === null ? "Loading…" : "";
  }

  /** Drops the answer, and the one that is under way. */
  clear() {
    this.answer = this.#error = this.#version = this.#underWay = null;
  }

  /**
   * Calls `read`, unless this version of the subject has been read. Another subject drops the answer at once.
   * @param {string} subject @param {string} version @param {() => Promise<Answer>} read
   */
  async update(subject, version, read) {
    if (subject !== this.#subject) this.clear();
    this.#subject = subject;
    if (this.#underWay || version === this.#version) return;

    this.#version = version;
    const attempt = (this.#underWay = read());
    const outcome = await attempt.catch(asError);
    if (attempt !== this.#underWay) return;
    this.#underWay = null;
    if (outcome instanceof Error) [this.#error, this.#version] = [outcome, null];
    else [this.#error, this.answer] = [null, outcome];
    this.#done();
  }
}

/** Returns a version that changes at this interval. @param {number} ms */
const every = (ms) => String(Math.floor(performance.now() / ms));
