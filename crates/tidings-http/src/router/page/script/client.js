// A client for the agent's HTTP API: authenticated requests and the event stream.

const TOKEN_SLOT = "tidings-token";
const REQUEST_TIMEOUT_MS = 8000;
/** Read timeout of the event stream. An idle agent sends a keep-alive every 15 s. */
const STREAM_SILENCE_MS = 40000;

/** The agent answered with an error status. */
class Refused extends Error {
  constructor(status, problem) {
    super(problem.detail || `status ${status} ${problem.title || ""}`.trim());
    this.status = status;
    this.code = problem.code;
  }
}

/** The request failed or timed out without a response. */
class Silent extends Error {}

/** The API's base URL. A service may serve the page as /cluster, /cluster/ or /cluster/index.html. */
const BASE = location.origin + location.pathname.replace(/(\/|\/index\.html)?$/, "/");

const address = (path) => new URL(path.replace(/^\//, ""), BASE);

const segment = (text) => encodeURIComponent(text);

function headers(more) {
  const token = sessionStorage.getItem(TOKEN_SLOT);
  return token ? { ...more, Authorization: `Bearer ${token}` } : { ...more };
}

/**
 * Parses JSON, keeping integers too large for a JavaScript number, such as generation_id, as strings.
 * The pattern cannot match inside a JSON string, where quotes are escaped.
 */
const parse = (text) => JSON.parse(text.replace(/("[a-z_]+":\s*)(\d{16,})/g, '$1"$2"'));

async function refusal(response) {
  let problem = {};
  try {
    problem = parse(await response.text());
  } catch {
    // The body is not JSON, as with a proxy's error page, so report only the status.
  }
  return new Refused(response.status, problem);
}

async function request(path, options = {}) {
  const signals = [AbortSignal.timeout(REQUEST_TIMEOUT_MS), ...(options.signal ? [options.signal] : [])];
  let response, text;
  try {
    response = await fetch(address(path), {
      ...options, headers: headers(options.headers), signal: AbortSignal.any(signals), cache: "no-store",
    });
    if (response.ok) text = await response.text();
  } catch (error) {
    if (options.signal?.aborted) throw error;
    throw new Silent("no answer");
  }
  if (!response.ok) throw await refusal(response);
  return text ? parse(text) : null;
}

/**
 * Reads the event stream to its end. Calls `opened()` once, then `hear({id, kind, data})` for each event.
 * A keep-alive has an id but null data.
 */
async function stream(path, lastId, signal, opened, hear) {
  const quiet = new AbortController();
  let timer;
  const wait = () => {
    clearTimeout(timer);
    timer = setTimeout(() => quiet.abort(), STREAM_SILENCE_MS);
  };
  wait();
  try {
    const response = await fetch(address(path), {
      headers: headers(lastId ? { "Last-Event-ID": lastId } : {}),
      signal: AbortSignal.any([signal, quiet.signal]), cache: "no-store",
    });
    if (!response.ok) throw await refusal(response);
    opened();
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    const lines = new Lines(hear);
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      wait();
      lines.take(value);
    }
  } finally {
    clearTimeout(timer);
  }
}

/** An incremental parser for server-sent events. */
class Lines {
  #rest = "";
  #event = { id: null, kind: "message", data: [] };

  constructor(hear) {
    this.hear = hear;
  }

  take(piece) {
    const lines = (this.#rest + piece).split("\n");
    this.#rest = lines.pop();
    for (const line of lines) this.#line(line.replace(/\r$/, ""));
  }

  #line(line) {
    if (line === "") return this.#end();
    const [, field, value] = /^([^:]*):? ?(.*)$/s.exec(line);
    if (field === "id") this.#event.id = value;
    else if (field === "event") this.#event.kind = value;
    else if (field === "data") this.#event.data.push(value);
  }

  #end() {
    const { id, kind, data } = this.#event;
    this.#event = { id: null, kind: "message", data: [] };
    if (id || data.length) this.hear({ id, kind, data: data.length ? parse(data.join("\n")) : null });
  }
}
