// Two charts over the last minutes, in SVG.

/** Time spans of the x axis in ms. A chart uses the shortest one that holds all samples. */
const SPANS = [60000, 120000, 300000];
const LONGEST_MS = Math.max(...SPANS);
const SVG = "http://www.w3.org/2000/svg";
const EDGE = { left: 58, right: 12, top: 10, bottom: 22 };

class Chart {
  /** @type {Sample[]} */
  #samples = [];
  /** @type {Limit | null} */
  #limit = null;
  #texts = "";
  #wait = 0;

  /** @param {SVGSVGElement} svg @param {HTMLElement} legend @param {ChartKind} kind */
  constructor(svg, legend, { series, unit, least, says }) {
    this.svg = svg;
    this.series = series;
    this.unit = unit;
    this.least = least;
    this.says = says;
    this.legend = legend;
    this.#keys();
    new ResizeObserver(() => this.draw()).observe(svg);
  }

  /** Adds a sample at time `at`, with one number or null per series. @param {number} at @param {(number | null)[]} numbers */
  add(at, numbers) {
    this.#samples.push({ at, numbers });
    while (this.#samples[0].at < at - LONGEST_MS - 5000) this.#samples.shift();
    this.draw();
  }

  clear() {
    this.#samples = [];
    this.draw();
  }

  /** Clears the history of one series, for when it starts to track something else. @param {number} index */
  restart(index) {
    for (const sample of this.#samples) sample.numbers[index] = null;
  }

  /** @param {number} index @param {string} label */
  rename(index, label) {
    this.series[index].label = label;
    this.#keys();
  }

  #keys() {
    const lines = this.#limit === null ? this.series : [...this.series, { name: "limit", label: this.#limit.label }];
    const texts = lines.map(({ label }) => label).join();
    if (texts === this.#texts) return;
    this.#texts = texts;
    this.legend.replaceChildren(...lines.map(({ name, label }) => {
      const mark = make("i", `mark line ${name}`);
      return make("span", "", mark, make("bdi", "", label));
    }));
  }

  /** @param {number} value @param {string} label */
  setLimit(value, label) {
    this.#limit = { value, label };
    this.#keys();
  }

  draw() {
    // Coalesce redraws, since a sample and a resize may arrive in the same frame.
    cancelAnimationFrame(this.#wait);
    this.#wait = requestAnimationFrame(() => this.#draw());
  }

  #draw() {
    const { width, height } = this.svg.getBoundingClientRect();
    if (width < 80) return;
    const style = getComputedStyle(this.svg);
    const [wide, high] = [width - parseFloat(style.paddingLeft) * 2, height - parseFloat(style.paddingBottom)];
    this.svg.setAttribute("viewBox", `0 0 ${wide} ${high}`);
    const now = this.#samples.at(-1)?.at ?? performance.now();
    const highest = Math.max(this.least, ...this.#samples.flatMap(({ numbers }) => numbers.filter((n) => n !== null)));
    const step = roundStep(highest / 4);
    const top = Math.max(step, Math.ceil(highest / step) * step);
    const age = now - (this.#samples[0]?.at ?? now);
    const span = SPANS.find((ms) => age <= ms) ?? LONGEST_MS;
    const x = (/** @type {number} */ at) => EDGE.left + (1 - (now - at) / span) * (wide - EDGE.left - EDGE.right);
    const y = (/** @type {number} */ n) => high - EDGE.bottom - (n / top) * (high - EDGE.top - EDGE.bottom);
    const parts = [];
    for (let n = 0; n <= top * 1.001; n += step) {
      parts.push(svgLine(n === 0 ? "base" : "grid", EDGE.left, y(n), wide - EDGE.right, y(n)));
      parts.push(svgLabel(EDGE.left - 8, y(n) + 4, "end", this.unit(n)));
    }
    const marks = wide < 420 ? 2 : 4;
    for (let i = marks; i > 0; i -= 1) {
      const ago = (span / marks) * i;
      parts.push(svgLabel(x(now - ago), high - 5, i === marks ? "start" : "middle", `−${agoText(ago)}`));
    }
    parts.push(svgLabel(wide - EDGE.right, high - 5, "end", "now"));
    if (this.#limit && this.#limit.value <= top) {
      parts.push(svgLine("limit", EDGE.left, y(this.#limit.value), wide - EDGE.right, y(this.#limit.value)));
    }
    this.series.forEach(({ name }, i) => {
      const path = svgElement("path", { class: name, d: this.#path(i, x, y, now - span) });
      parts.push(path);
    });
    this.svg.replaceChildren(...parts);
    const last = this.#samples.at(-1);
    if (last) this.svg.setAttribute("aria-label", this.says(last.numbers));
  }

  /**
   * Builds the SVG path of one series, with a gap wherever samples are missing.
   * @param {number} index @param {(at: number) => number} x @param {(n: number) => number} y @param {number} from
   */
  #path(index, x, y, from) {
    let path = "";
    let before = null;
    for (const { at, numbers: { [index]: number } } of this.#samples) {
      if (number === null || at < from) {
        before = null;
        continue;
      }
      path += `${before !== null && at - before < 6000 ? "L" : "M"}${x(at).toFixed(1)} ${y(number).toFixed(1)}`;
      before = at;
    }
    return path;
  }
}

/** @param {string} tag @param {Record<string, string | number>} attributes */
function svgElement(tag, attributes) {
  const made = document.createElementNS(SVG, tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, String(value));
  return made;
}

/** @param {number} ms */
const agoText = (ms) => (ms % 60000 === 0 || ms > 120000 ? `${Number((ms / 60000).toFixed(2))} min` : `${ms / 1000} s`);

/** @param {string} name @param {number} x1 @param {number} y1 @param {number} x2 @param {number} y2 */
const svgLine = (name, x1, y1, x2, y2) => svgElement("line", { class: name, x1, y1, x2, y2 });

/** @param {number} x @param {number} y @param {string} anchor @param {string} text */
function svgLabel(x, y, anchor, text) {
  const made = svgElement("text", { x, y, "text-anchor": anchor });
  made.textContent = text;
  return made;
}

/** Rounds `least` up to 1, 2 or 5 times a power of ten. @param {number} least */
function roundStep(least) {
  const power = 10 ** Math.floor(Math.log10(least));
  return [1, 2, 5, 10].map((n) => n * power).find((n) => n >= least * 0.999) ?? 10 * power;
}
