// The one place that knows whether the page is connected, locked or stale. It draws the lamp, the banner and the prompt.

/** Data of this age is stale, even if no poll has failed. */
const STALE_AFTER_MS = 10000;

class Link {
  /** @type {"starting" | "up" | "down" | "locked"} */
  state = "starting";
  /** When the data on the page was read. It is null while there is none. @type {number | null} */
  seenAt = null;
  isReadToken = false;
  #trouble = "";
  #downSince = 0;
  #retryAt = 0;
  /** The token to return to if the agent rejects the one that the user has just entered. */
  #former = "";
  #changed;
  #retry;

  /**
   * `changed` follows each failure, and `retry` asks for a poll.
   * @param {() => void} changed @param {() => void} retry
   */
  constructor(changed, retry) {
    this.#changed = changed;
    this.#retry = retry;
    const entered = () => {
      this.#become("starting");
      retry();
    };
    this.prompt = new Prompt((token) => this.#use(token), entered);
    this.tabs = new OtherTabs(() => this.state, (token) => {
      this.#use(token);
      this.prompt.close();
      entered();
    });
    for (const id of ["unlock", "other-token"]) byId(id).addEventListener("click", () => this.prompt.open(""));

    // Browsers slow a hidden tab down, and may freeze it.
    document.addEventListener("freeze", () => this.state === "up" && this.#become("starting"));
    document.addEventListener("visibilitychange", () => {
      if (document.hidden) return;
      const isStale = this.state === "up" && Date.now() - (this.seenAt ?? 0) > STALE_AFTER_MS;
      this.#become(isStale ? "starting" : this.state);
      retry();
    });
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

  /** Notes that the agent has accepted the stored token. @param {boolean} isReadToken */
  accepted(isReadToken) {
    this.isReadToken = isReadToken;
    this.#former = "";
  }

  /** Notes that the agent wants another token. @param {Error} error */
  lock(error) {
    if (this.state === "locked") return;
    const [rejected, former] = [storedToken(), this.#former];
    this.#former = "";
    this.tabs.rejected.add(rejected);
    this.prompt.open(rejected ? `The token was rejected${former ? ", so the page keeps the former one" : ""}: ${error.message}` : "");
    sessionStorage.setItem(TOKEN_SLOT, former);
    if (former) this.#retry();
    else this.#become("locked");
  }

  /** @param {string} token */
  #use(token) {
    if (token !== storedToken()) this.#former ||= storedToken();
    sessionStorage.setItem(TOKEN_SLOT, token);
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

/** The page's other tabs in this browser. A new tab has an empty storage, so it asks them for the token, by posting `null`. */
class OtherTabs {
  /** The tokens that the agent has rejected, though a slow tab may still offer them. */
  rejected = new Set();

  /** @param {() => Link["state"]} state @param {(token: string) => void} offered */
  constructor(state, offered) {
    const channel = new BroadcastChannel(`${TOKEN_SLOT} ${BASE}`);
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a channel never leaves its origin
    const post = (/** @type {string | null} */ token) => channel.postMessage(token);
    channel.addEventListener("message", ({ data }) => {
      // Only while the agent has its port: otherwise, another server's page may be asking.
      if (data === null && state() === "up" && storedToken()) post(storedToken());
      else if (typeof data === "string" && isToken(data) && !storedToken() && !this.rejected.has(data)) offered(data);
    });
    if (!storedToken()) post(null);
    setInterval(() => state() === "locked" && post(null), 1000);
  }
}

/** The dialog that asks for a token. A link from `tidings ui` answers it. */
class Prompt {
  #dialog = byIdAs("asks", HTMLDialogElement);
  #field = byIdAs("token", HTMLInputElement);
  #use;

  /** `entered` follows `use`, except for the URL with which the page opens. @param {(token: string) => void} use @param {() => void} entered */
  constructor(use, entered) {
    this.#use = use;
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
    this.#use(token);
    this.close();
  }

  close() {
    this.#dialog.close();
  }

  /** @param {string} why */
  open(why) {
    tell(byId("asks-answer"), why);
    if (!this.#dialog.open) this.#dialog.showModal();
  }
}
