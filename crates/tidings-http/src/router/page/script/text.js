// Formats text and numbers for display. Text always enters the page as text, never as markup.

const collator = new Intl.Collator("en", { numeric: true });
const whole = new Intl.NumberFormat("en");
const characters = new Intl.Segmenter("en");

// Invisible and text-direction characters, which are escaped because names, keys and values come from other nodes.
// oxlint-disable-next-line no-control-regex
const UNSEEN = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u00ad\u061c\u180e\u200b\u200e\u200f\u2028-\u202e\u2060-\u2069\ufeff\ufff9-\ufffb]/;
// Joiners are spelling in Arabic and Indic scripts, and in emoji. Elsewhere, they only make two names look alike.
const STRAY_JOINER = /(?<![[\p{L}\p{M}\p{Extended_Pictographic}\p{Emoji_Modifier}]--[\p{sc=Latin}\p{sc=Greek}\p{sc=Cyrillic}]])\p{Join_Control}/v;
const ESCAPED = new RegExp(`${UNSEEN.source}|${STRAY_JOINER.source}`, "gv");
// No language stacks more than four marks on a letter. More of them would be drawn over other lines.
const STACKED = /((?:[\p{Mn}\p{Me}]\p{Cf}*){4})([\p{Mn}\p{Me}][\p{Mn}\p{Me}\p{Cf}]*)/gv;

/** @param {string} text */
function visible(text) {
  const escaped = text.replace(ESCAPED, (c) => `⟨U+${c.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0")}⟩`);
  return escaped.replace(STACKED, (_, kept, rest) => `${kept}⟨${plural([...rest].length, "more mark")}⟩`);
}

/** Returns at most `most` code units from the start of a text, and never a part of a character. @param {string} text @param {number} most */
const startOf = (text, most) => text.slice(0, characters.segment(text).containing(most)?.index);

/** Escapes `text`, collapses its whitespace and truncates it to `most` characters. @param {string} text */
function brief(text, most = 120) {
  const line = visible(text).replace(/\s+/g, " ");
  return line.length > most ? `${startOf(line, most - 1)}…` : line;
}

/**
 * Formats a count with separators. Counts too large for a JavaScript number arrive as strings and pass unchanged.
 * @param {number | string} number
 */
const count = (number) => (typeof number === "number" ? whole.format(number) : String(number));

/** @param {number} number */
function bytes(number) {
  for (const unit of ["B", "kB", "MB"]) {
    if (number < 999.5) return `${number < 99.95 && unit !== "B" ? number.toFixed(1) : Math.round(number)} ${unit}`;
    number /= 1000;
  }
  return `${number.toFixed(1)} GB`;
}

/** @param {number} number */
const rate = (number) => `${bytes(number)}/s`;

/** @param {Member} member */
const stateText = ({ state, drained }) => (drained ? `${state}, drained` : state);

/** @param {number | null} phi */
const phiText = (phi) => (phi === null ? "–" : phi < 99.95 ? phi.toFixed(2) : Math.round(phi).toString());
/** @param {Member} member */
const phiSuffix = ({ phi }) => (phi === null ? "" : `, phi ${phiText(phi)}`);

/** @param {number} ms */
function duration(ms) {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  const seconds = ms / 1000;
  if (seconds < 60) return `${Number(seconds.toFixed(1))} s`;
  const [minutes, hours, days] = [60, 3600, 86400].map((unit) => Math.floor(seconds / unit));
  if (hours < 1) return `${minutes} min ${Math.floor(seconds % 60)} s`;
  return days < 1 ? `${hours} h ${minutes % 60} min` : `${days} d ${hours % 24} h`;
}

/** @param {number} ms */
const clock = (ms) => new Date(ms).toLocaleTimeString("en-GB");
/** @param {number} ms */
const dayAndTime = (ms) => `${new Date(ms).toLocaleDateString("en-GB", { day: "numeric", month: "short" })} ${clock(ms)}`;

/** @param {number} number @param {string} one */
const plural = (number, one, many = `${one}s`) => `${count(number)} ${number === 1 ? one : many}`;

/** Formats a duration in its largest unit, adding the next smaller unit for values below ten. @param {number} seconds */
function age(seconds) {
  const [s, min, h, d] = [1, 60, 3600, 86400].map((unit) => Math.floor(seconds / unit));
  if (min < 1) return `${s} s`;
  if (min < 10) return `${min} min ${s % 60} s`;
  if (h < 1) return `${min} min`;
  if (h < 10) return `${h} h ${min % 60} min`;
  return d < 1 ? `${h} h` : d < 10 ? `${d} d ${h % 24} h` : `${d} d`;
}
