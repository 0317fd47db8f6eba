// Formats text and numbers for display. Text always enters the page as text, never as markup.

const collator = new Intl.Collator("en", { numeric: true });
const whole = new Intl.NumberFormat("en");

// Invisible and text-direction characters, which are escaped because names, keys and values come from other nodes.
const UNSEEN = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u00ad\u061c\u180e\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff\ufff9-\ufffb]/g;

function visible(text) {
  return text.replace(UNSEEN, (c) => `⟨U+${c.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0")}⟩`);
}

/** Escapes `text`, collapses its whitespace and truncates it to `most` characters. */
function brief(text, most = 120) {
  const line = visible(text).replace(/\s+/g, " ");
  return line.length > most ? `${line.slice(0, most - 1)}…` : line;
}

/** Formats a count with separators. Counts too large for a JavaScript number arrive as strings and pass unchanged. */
const count = (number) => (typeof number === "number" ? whole.format(number) : String(number));

function bytes(number) {
  for (const unit of ["B", "kB", "MB"]) {
    if (number < 999.5) return `${number < 99.95 && unit !== "B" ? number.toFixed(1) : Math.round(number)} ${unit}`;
    number /= 1000;
  }
  return `${number.toFixed(1)} GB`;
}

const rate = (number) => `${bytes(number)}/s`;

const stateText = ({ state, drained }) => (drained ? `${state}, drained` : state);

const phiText = (phi) => (phi === null || phi === undefined ? "–" : phi < 99.95 ? phi.toFixed(2) : Math.round(phi).toString());
const phiSuffix = ({ phi }) => (phi === null ? "" : `, phi ${phiText(phi)}`);

function duration(ms) {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  const seconds = ms / 1000;
  if (seconds < 60) return `${Number(seconds.toFixed(1))} s`;
  const [minutes, hours, days] = [60, 3600, 86400].map((unit) => Math.floor(seconds / unit));
  if (hours < 1) return `${minutes} min ${Math.floor(seconds % 60)} s`;
  return days < 1 ? `${hours} h ${minutes % 60} min` : `${days} d ${hours % 24} h`;
}

const clock = (ms) => new Date(ms).toLocaleTimeString("en-GB");
const dayAndTime = (ms) => `${new Date(ms).toLocaleDateString("en-GB", { day: "numeric", month: "short" })} ${clock(ms)}`;

const plural = (number, one, many = `${one}s`) => `${count(number)} ${number === 1 ? one : many}`;

/** Formats a duration in its largest unit, adding the next smaller unit for values below ten. */
function age(seconds) {
  const [s, min, h, d] = [1, 60, 3600, 86400].map((unit) => Math.floor(seconds / unit));
  if (min < 1) return `${s} s`;
  if (min < 10) return `${min} min ${s % 60} s`;
  if (h < 1) return `${min} min`;
  if (h < 10) return `${h} h ${min % 60} min`;
  return d < 1 ? `${h} h` : d < 10 ? `${d} d ${h % 24} h` : `${d} d`;
}
