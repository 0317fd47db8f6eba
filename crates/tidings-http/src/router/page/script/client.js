// A client for the agent's HTTP API: authenticated requests and the event stream.

const TOKEN_SLOT = "tidings-token";
const REQUEST_TIMEOUT_MS = 8000;
/** An event stream that is silent for this long has sent all its past events. */
const STREAM_SILENCE_MS = 1000;

/** The agent answered with an error status. */
class Refused extends Error {
  /** @param {number} status @param {Refusal} problem */
  constructor(status, problem) {
    super(problem.detail || `status ${status} ${problem.title || ""}`.trim());
    this.status = status;
    this.code = problem.code;
  }
}

/** The request failed or timed out without a response. */
class Silent extends Error {
  message = "the agent does not answer";
}

/** @param {unknown} thrown */
const asError = (thrown) => (thrown instanceof Error ? thrown : new Error(String(thrown)));

/** @param {unknown} error */
const needsToken = (error) => error instanceof Refused && error.status === 401;

/** The API's base URL. A service may serve the page as /cluster, /cluster/ or /cluster/index.html. */
const BASE = location.origin + location.pathname.replace(/(\/|\/index\.html)?$/, "/");

/** @param {string} path */
const urlOf = (path) => new URL(path.replace(/^\//, ""), BASE);

/** @param {string} text */
const segment = (text) => encodeURIComponent(text.toWellFormed());

/**
 * Encodes a name as a part of a path. Throws for `.` and `..`, which a browser would resolve, even if they are encoded.
 * @param {string} name @param {string} command
 */
function pathPart(name, command) {
  if (name === "." || name === "..") throw new Error(`browsers cannot send the name “${name}”; use the command \`${command}\``);
  return segment(name);
}

/** Whether a text has the form of a token. With others, `fetch` may throw. @param {string} text */
const isToken = (text) => /^[!-~]{1,4096}$/.test(text);

/** Returns this tab's token, or the empty text. */
function storedToken() {
  const token = sessionStorage.getItem(TOKEN_SLOT) ?? "";
  return isToken(token) ? token : "";
}

/**
 * Parses JSON, keeping integers too large for a JavaScript number, such as generation_id, as strings.
 * The pattern cannot match inside a JSON string, where quotes are escaped.
 * @param {string} text
 */
const parse = (text) => JSON.parse(text.replace(/("[a-z_]+":\s*)(\d{16,})/g, '$1"$2"'));

/** @returns {never} */
function throwSilent() {
  throw new Silent();
}

/** Sends a request with the token, and returns the response if it is a success. @param {string} path @param {RequestInit} options */
async function send(path, options) {
  const headers = new Headers(options.headers);
  if (storedToken()) headers.set("Authorization", `Bearer ${storedToken()}`);
  const signal = AbortSignal.any([AbortSignal.timeout(REQUEST_TIMEOUT_MS), ...(options.signal ? [options.signal] : [])]);
  const response = await fetch(urlOf(path), { ...options, headers, signal, cache: "no-store" }).catch(throwSilent);
  if (response.ok) return response;
  // A body that is not JSON, such as a proxy's error page, leaves only the status to report.
  throw new Refused(response.status, await response.json().catch(() => ({})));
}

/** Returns the answer, and whether the token can only read. @param {string} path @param {RequestInit} options */
async function request(path, options = {}) {
  const response = await send(path, options);
  const text = await response.text().catch(throwSilent);
  return { answer: text ? parse(text) : null, isReadToken: response.headers.get("tidings-token") === "read-only" };
}

/**
 * Yields the events of a stream until it falls silent, and then closes it.
 * @param {string} path @param {string | null} lastId @param {AbortSignal} signal
 */
async function* pastEvents(path, lastId, signal) {
  const { body } = await send(path, { headers: lastId ? { "Last-Event-ID": lastId } : {}, signal });
  if (!body) return;
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  const lines = new Lines();
  try {
    for (;;) {
      const piece = await Promise.race([reader.read().catch(throwSilent), pauseFor(STREAM_SILENCE_MS)]);
      if (!piece || piece.done) return;
      yield* lines.take(piece.value);
    }
  } finally {
    // A stream that has failed is closed already.
    reader.cancel().catch(() => {});
  }
}

/** An incremental parser for server-sent events. The agent writes each event's data on one line. */
class Lines {
  #rest = "";
  /** @type {Map<string, string>} */
  #fields = new Map();

  /** @param {string} piece @returns {Generator<StreamEvent>} */
  *take(piece) {
    const lines = (this.#rest + piece).split("\n");
    this.#rest = lines.pop() ?? "";
    for (const text of lines) {
      const [, field, value] = /^([^:\r]*):? ?([^\r]*)/.exec(text) ?? [];
      if (field) this.#fields.set(field, value);
      else if (text.trim() === "") yield this.#end();
    }
  }

  #end() {
    const { id = null, event: kind = "message", data } = Object.fromEntries(this.#fields);
    this.#fields.clear();
    return { id, kind, data: data ? parse(data) : null };
  }
}

/** @param {number} ms @returns {Promise<void>} */
const pauseFor = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
