// The one place that knows whether the page is connected, locked or stale. It draws the lamp, the banner and the prompt.

class Link {
  /** @type {"starting" | "up" | "down" | "locked"} */
  state = "starting";
  /** When the data on the page was read. It is null while there is none. @type {number | null} */
  seenAt = null;
  isReadToken = false;
  #trouble = "";
  #downSince = 0;
  #retryAt = 0;
  #changed;

  /**
   * `changed` follows each failure, and `retry` asks for a poll.
   * @param {() => void} changed @param {() => void} retry
   */
  constructor(changed, retry) {
    this.#changed = changed;
    this.prompt = new Prompt(() => {
      this.#become("starting");
      retry();
    });
    for (const id of ["unlock", "other-token"]) byId(id).addEventListener("click", () => this.prompt.open(""));
    // A hidden tab does not poll.
    document.addEventListener("visibilitychange", () => document.hidden && this.state === "up" && this.#become("starting"));
    setInterval(() => this.state === "down" && this.#draw(), 1000);
  }

  /** When the data was read, if it may be out of date. */
  get staleSince() {
    return this.state === "up" ? null : this.seenAt;
  }

  /** Starts afresh, without data. */
  reset() {
    this.seenAt = null;
    this.#become("starting");
  }

  /** Notes a complete poll. The caller shows its data. */
  answered() {
    if (this.state === "locked") return;
    if (this.state === "down") tell(byId("said"), "The agent answers again.");
    this.seenAt = Date.now();
    this.state = "up";
    this.#draw();
  }

  /** Notes a failed poll, which is repeated after `pause` ms. @param {string} name @param {Error} error @param {number} pause */
  failed(name, error, pause) {
    if (this.state === "locked") return;
    if (this.state !== "down") this.#downSince = performance.now();
    this.#retryAt = performance.now() + pause;
    const what = error instanceof Silent ? "does not answer"
      : `${error instanceof Refused ? "returned an error" : "sent an answer that the page cannot show"}: ${brief(error.message, 300)}`;
    this.#trouble = `${brief(name, 60)} ${what}.`;
    this.#become("down");
  }

  /** Notes that the agent wants another token. @param {Error} error */
  lock(error) {
    if (this.state === "locked") return;
    this.prompt.open(storedToken() ? `The token was rejected: ${error.message}` : "");
    sessionStorage.removeItem(TOKEN_SLOT);
    this.#become("locked");
  }

  /** @param {Link["state"]} state */
  #become(state) {
    this.state = state;
    this.#draw();
    this.#changed();
  }

  #draw() {
    const { state, seenAt } = this;
    byId("link").dataset.link = state;
    tell(byId("link-text"), state === "down" ? this.#outage() : { starting: "connecting", up: "live", locked: "locked" }[state]);
    byId("read-token").hidden = !this.isReadToken || state === "locked";
    byId("main").ariaBusy = String(seenAt === null);
    byId("main").dataset.stale = this.staleSince === null ? "no" : "yes";

    const shown = seenAt === null ? "" : ` The data shown is from ${clock(seenAt)}.`;
    const alarm = { starting: "", up: "", down: `${this.#trouble}${shown} Retrying.`, locked: `This page is locked, because the agent requires a token.${shown}` }[state];
    tell(byId("alarm-text"), alarm);
    byId("alarm").hidden = alarm === "";
    byId("unlock").hidden = state !== "locked";
  }

  #outage() {
    const now = performance.now();
    const wait = Math.ceil((this.#retryAt - now) / 1000);
    return `no answer for ${age(Math.max(1, (now - this.#downSince) / 1000))}, retrying ${wait > 0 ? `in ${wait} s` : "now"}`;
  }
}

/** The dialog that asks for a token, and stores it. A link from `tidings ui` answers it. */
class Prompt {
  #dialog = byIdAs("asks", HTMLDialogElement);
  #field = byIdAs("token", HTMLInputElement);

  /** @param {() => void} entered */
  constructor(entered) {
    byId("asks-form").addEventListener("submit", (event) => {
      event.preventDefault();
      const token = this.#field.value.trim();
      this.#field.value = "";
      this.#field.focus();
      if (isToken(token)) {
        this.#store(token);
        entered();
      } else if (token) {
        tell(byId("asks-answer"), "That is not a token, which has at most 4,096 ASCII characters and no spaces. Check the keyboard's layout, and leave out quotes.");
      }
    });
    byId("asks-cancel").addEventListener("click", () => this.#dialog.close());

    this.#takeFromUrl();
    // A link that differs only in its fragment does not load the page again.
    addEventListener("hashchange", () => this.#takeFromUrl() && entered());
  }

  /** Moves the token out of the URL's fragment, where onlookers and bookmarks would get it. Returns whether there was one. */
  #takeFromUrl() {
    if (!location.hash.startsWith("#token=")) return false;
    const token = new URLSearchParams(location.hash.slice(1)).get("token") ?? "";
    history.replaceState(null, "", location.pathname + location.search);
    if (isToken(token)) this.#store(token);
    return isToken(token);
  }

  /** @param {string} token */
  #store(token) {
    sessionStorage.setItem(TOKEN_SLOT, token);
    this.#dialog.close();
  }

  /** @param {string} why */
  open(why) {
    tell(byId("asks-answer"), why);
    if (!this.#dialog.open) this.#dialog.showModal();
  }
}
