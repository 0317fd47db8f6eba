// Draws the members: in a labelled ring if there are few, otherwise in a grid. Nodes and lines are drawn on an
// offscreen canvas when they change. Each animation frame copies that canvas and adds the moving dots.

const LINE_LASTS_MS = 30000;
const DOT_LASTS_MS = 750;
const DOTS_APART_MS = 300;
/** The pause between two frames of a grid. Beside hundreds of rows, a frame takes milliseconds without a GPU. */
const GRID_FRAMES_APART_MS = 40;
const MAX_DOTS = 60;
const MAX_LINES = 300;
/** The grid shows only this many of the newest lines. */
const MAX_LINES_IN_GRID = 24;
const MAX_IN_RING = 24;
/** Maximum number of dead or suspect members that a dense grid labels. */
const MAX_NAMED_IN_GRID = 12;

/** Splits a name before each separator. @param {string} name */
const partsOf = (name) => name.split(/(?=[-._])/);

/** Returns the parts that most names have, such as `prod` or `.example`. They tell no members apart. @param {string[]} names */
function commonParts(names) {
  const counts = new Map();
  for (const name of names) for (const part of new Set(partsOf(name))) counts.set(part, (counts.get(part) ?? 0) + 1);
  return new Set([...counts].filter(([, times]) => times > Math.max(1, names.length * 0.75)).map(([part]) => part));
}

/**
 * Shortens a name until it `fits`: first by its `common` parts, and then in the middle, since names end in numbers.
 * @param {string} name @param {Set<string>} common @param {(label: string) => boolean} fits
 */
function shortened(name, common, fits) {
  if (fits(brief(name, 300))) return brief(name, 300);
  const rest = brief(partsOf(name).filter((part) => !common.has(part)).join("").replace(/^[-._]/, "") || name, 300);
  const letters = Array.from(characters.segment(rest), (letter) => letter.segment);
  let label = rest;
  for (let kept = Math.min(letters.length - 1, 40); kept > 1 && !fits(label); kept -= 1) {
    label = [...letters.slice(0, Math.floor(kept / 2)), "…", ...letters.slice(-Math.ceil(kept / 2))].join("");
  }
  return label;
}

class Picture {
  /** The canvas's size in CSS pixels. Its width is 0 while another view hides it. */
  size = { width: 0, height: 0, scale: 1 };
  cell = { width: 0, height: 0 };
  font = "";
  /** @type {Record<string, string>} */
  colours = {};
  /** @type {string[]} */
  ramp = [];
  /** Each member's position in the list, by name. @type {Map<string, number>} */
  index = new Map();
  #common = new Set();
  /** @type {Member[]} */
  #members = [];
  /** @type {Place[]} */
  #places = [];
  #columns = 0;
  #radius = 10;
  /** @type {Map<string, Line>} */
  #lines = new Map();
  /** @type {Dot[]} */
  #dots = [];
  #hovered = -1;
  #frame = 0;
  #still = matchMedia("(prefers-reduced-motion: reduce)");

  /**
   * `choose` is called for the member at the arrow keys, and `open` for one that is clicked.
   * @param {HTMLCanvasElement} canvas @param {HTMLElement} tip @param {(name: string) => void} choose @param {(name: string) => void} open
   */
  constructor(canvas, tip, choose, open) {
    this.canvas = canvas;
    this.tip = tip;
    this.choose = choose;
    this.open = open;
    this.context = contextOf(canvas);
    this.sheet = document.createElement("canvas");
    this.chosen = "";
    this.self = "";
    this.threshold = 8;
    this.#readColours();
    new ResizeObserver(() => this.#resize()).observe(canvas);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.#readColours());
    canvas.addEventListener("pointermove", (event) => this.#hover(this.#at(event)));
    canvas.addEventListener("pointerleave", () => this.#hover(-1));
    canvas.addEventListener("click", (event) => this.#open(this.#at(event)));
    canvas.addEventListener("keydown", (event) => this.#key(event));
  }

  /** Whether the members are laid out in a grid rather than a ring. */
  get isGrid() {
    return this.#columns > 0;
  }

  /**
   * Draws the members in the given order. They must have distinct names.
   * @param {Member[]} members @param {Viewpoint} viewpoint
   */
  show(members, { self, threshold }) {
    const moved = members.length !== this.#members.length || members.some((m, i) => m.name !== this.#members[i].name);
    this.#members = members;
    this.self = self;
    this.threshold = threshold;
    if (moved) {
      this.#common = commonParts(members.map(({ name }) => name));
      this.#place();
    }
    this.#draw();
  }

  /** @param {string} name */
  select(name) {
    this.chosen = name;
    this.#draw();
  }

  /**
   * Draws a line for each exchange, and animates a dot from the dialler. Replays them over `span` ms.
   * @param {Edge[]} exchanges @param {number} span
   */
  exchanged(exchanges, span) {
    const now = performance.now();
    for (const { from, to, went, ago } of exchanges) {
      const name = JSON.stringify(from < to ? [from, to] : [to, from]);
      const at = now - ago;
      this.#lines.delete(name);
      this.#lines.set(name, { from, to, went, at });
      if (went && ago < 2 * span && !this.#still.matches) this.#send({ from, to, start: now + Math.max(0, span - ago) });
    }
    for (const [name, line] of this.#lines) {
      if (now - line.at > LINE_LASTS_MS || this.#lines.size > MAX_LINES) this.#lines.delete(name);
    }
    this.#draw();
    this.#animate();
  }

  /** Queues a dot, unless there are too many or one on the same edge starts at nearly the same time. @param {Dot} dot */
  #send(dot) {
    const isClose = (/** @type {Dot} */ { from, to, start }) => from === dot.from && to === dot.to && Math.abs(start - dot.start) < DOTS_APART_MS;
    if (this.#dots.length < MAX_DOTS && !this.#dots.some(isClose)) this.#dots.push(dot);
  }

  clear() {
    this.#members = [];
    this.#lines.clear();
    this.#dots = [];
    this.#hover(-1);
    this.#place();
    this.#draw();
  }

  #readColours() {
    const style = getComputedStyle(document.documentElement);
    const read = (/** @type {string} */ name) => style.getPropertyValue(`--${name}`).trim();
    const [ink, quiet, card, gone, alarm, accent] = ["ink", "quiet", "card", "gone", "alarm", "accent"].map(read);
    this.colours = { ink, quiet, card, gone, alarm, accent };
    const stops = ["calm", "worry", "alarm"].map((name) => rgb(read(name)));
    this.ramp = Array.from({ length: 33 }, (_, i) => mix(stops, i / 32));
    this.font = `12px ${getComputedStyle(document.body).fontFamily}`;
    this.#draw();
  }

  #resize() {
    const { width, height } = this.canvas.getBoundingClientRect();
    const scale = Math.min(devicePixelRatio || 1, 2);
    this.size = { width: height && width, height, scale };
    for (const canvas of [this.canvas, this.sheet]) {
      canvas.width = Math.round(width * scale);
      canvas.height = Math.round(height * scale);
    }
    this.#place();
    this.#draw();
  }

  #place() {
    if (!this.size.width) return;
    const { width, height } = this.size;
    const many = this.#members.length;
    const across = Math.max(40, Math.min(width / 2 - this.#roomForNames(), height * 0.8));
    const down = Math.max(40, height / 2 - 46);
    this.#columns = 0;
    if (many <= Math.min(MAX_IN_RING, Math.max(6, (across + down) / 16))) return this.#placeInRing(across, down);
    const [wide, high] = [width - 32, height - 20];
    const columns = Math.max(1, Math.ceil(Math.sqrt((many * wide) / high)));
    const rows = Math.ceil(many / columns);
    const cell = Math.min(wide / columns, high / rows);
    this.#columns = columns;
    this.cell = { width: wide / columns, height: Math.min(high / rows, cell * 1.2) };
    const top = (height - this.cell.height * rows) / 2;
    this.#radius = Math.max(2, Math.min(10, cell * 0.32));
    this.#places = this.#members.map((_, i) => ({
      x: 16 + this.cell.width * ((i % columns) + 0.5), y: top + this.cell.height * (Math.floor(i / columns) + 0.5),
    }));
  }

  /**
   * Places the observed node at the top (at the left if there are two), and the others clockwise by name.
   * @param {number} across @param {number} down
   */
  #placeInRing(across, down) {
    const { width, height } = this.size;
    const many = this.#members.length;
    const first = this.#members.findIndex((member) => member.name === this.self);
    const start = many === 2 ? Math.PI : -Math.PI / 2;
    this.#radius = many <= 8 ? 15 : 12;
    this.#places = this.#members.map((_, i) => {
      const angle = (((i - first + many) % many) / many) * 2 * Math.PI + start;
      return { x: width / 2 + across * Math.cos(angle), y: down * Math.sin(angle), angle };
    });
    const heights = this.#places.map(({ y }) => y);
    const middle = many > 1 ? (Math.min(...heights) + Math.max(...heights)) / 2 : -down;
    for (const place of this.#places) place.y += height / 2 - middle;
  }

  /** Returns the margin in pixels that the labels need on each side of the ring. */
  #roomForNames() {
    const { width } = this.size;
    this.context.font = this.font;
    const few = this.#members.slice(0, MAX_IN_RING);
    const widest = Math.max(0, ...few.map(({ name }) => this.context.measureText(brief(name, 40)).width));
    return Math.max(60, Math.min(widest + 40, width * 0.3, 170));
  }

  #draw() {
    if (!this.size.width) return;
    const { width, height, scale } = this.size;
    const context = contextOf(this.sheet);
    context.setTransform(scale, 0, 0, scale, 0, 0);
    context.clearRect(0, 0, width, height);
    this.index = new Map(this.#members.map((member, i) => [member.name, i]));
    this.#drawLines(context);
    context.font = this.font;
    this.#members.forEach((member, i) => this.#drawMember(context, member, this.#places[i]));
    if (this.isGrid && !this.#hasRoomForNames) this.#nameTroubled(context);
    this.#paint(performance.now());
  }

  /** @param {CanvasRenderingContext2D} context */
  #drawLines(context) {
    const now = performance.now();
    const lasts = this.isGrid ? LINE_LASTS_MS / 3 : LINE_LASTS_MS;
    context.lineWidth = this.isGrid ? 1 : 1.5;
    const lines = [...this.#lines.values()].toSorted((a, b) => a.at - b.at);
    for (const { from, to, went, at } of this.isGrid ? lines.slice(-MAX_LINES_IN_GRID) : lines) {
      const [a, b] = [from, to].map((name) => this.#places[this.index.get(name) ?? -1]);
      const fresh = 1 - (now - at) / lasts;
      if (!a || !b || fresh <= 0) continue;
      context.globalAlpha = Math.min(1, 0.12 + (this.isGrid ? 0.4 : 0.55) * fresh);
      context.strokeStyle = went ? this.colours.accent : this.colours.alarm;
      context.setLineDash(went ? [] : [4, 4]);
      const bend = this.#bend(a, b);
      context.beginPath();
      context.moveTo(a.x, a.y);
      context.quadraticCurveTo(bend.x, bend.y, b.x, b.y);
      context.stroke();
    }
    context.setLineDash([]);
    context.globalAlpha = 1;
  }

  /**
   * Returns the control point that curves a line towards the centre. It is the same in both directions.
   * @param {Point} a @param {Point} b
   */
  #bend(a, b) {
    const pull = this.isGrid ? 0 : 0.12;
    const { width, height } = this.size;
    const [x, y] = [(a.x + b.x) / 2, (a.y + b.y) / 2];
    return { x: x + (width / 2 - x) * pull, y: y + (height / 2 - y) * pull };
  }

  /** @param {Member} member */
  #colour(member) {
    if (member.state === "suspect" && member.phi === null) return this.ramp[20];
    if (member.name === this.self || member.phi === null) return this.ramp[0];
    return this.ramp[Math.round(32 * Math.max(0, Math.min(1, member.phi / this.threshold)))];
  }

  /** @param {CanvasRenderingContext2D} context @param {Member} member @param {Place} place */
  #drawMember(context, member, place) {
    const r = this.#radius;
    const { x, y } = place;
    const { ink, card, gone, alarm } = this.colours;
    context.beginPath();
    if (member.state === "dead" && !isSwitchedOff(member)) {
      context.fillStyle = alarm;
      context.fillRect(x - r * 0.9, y - r * 0.9, r * 1.8, r * 1.8);
      context.strokeStyle = card;
      context.lineWidth = Math.max(1.2, r / 5);
      const arm = r * 0.45;
      context.moveTo(x - arm, y - arm);
      context.lineTo(x + arm, y + arm);
      context.moveTo(x + arm, y - arm);
      context.lineTo(x - arm, y + arm);
      context.stroke();
    } else if (member.state === "left") {
      context.fillStyle = card;
      context.strokeStyle = gone;
      context.lineWidth = 1.5;
      context.moveTo(x, y - r);
      context.lineTo(x + r, y);
      context.lineTo(x, y + r);
      context.lineTo(x - r, y);
      context.closePath();
      context.fill();
      context.stroke();
    } else if (["live", "dead"].includes(member.state) && member.drained) {
      context.fillStyle = card;
      context.strokeStyle = gone;
      context.lineWidth = 1.5;
      context.arc(x, y, r, 0, 2 * Math.PI);
      context.fill();
      context.stroke();
      context.fillStyle = gone;
      context.beginPath();
      context.arc(x, y, r, 0, Math.PI);
      context.fill();
    } else {
      context.fillStyle = this.#colour(member);
      context.arc(x, y, r, 0, 2 * Math.PI);
      context.fill();
      if (member.state === "suspect") {
        context.strokeStyle = alarm;
        context.lineWidth = Math.max(1.5, r / 4);
        context.stroke();
      }
    }
    context.strokeStyle = ink;
    if (member.name === this.self) {
      context.fillStyle = card;
      context.beginPath();
      context.arc(x, y, r * 0.36, 0, 2 * Math.PI);
      context.fill();
    }
    if (member.name === this.chosen || this.#members[this.#hovered] === member) {
      context.lineWidth = member.name === this.chosen ? 2 : 1;
      context.beginPath();
      context.arc(x, y, r + (member.state === "dead" ? 6 : 4), 0, 2 * Math.PI);
      context.stroke();
    }
    this.#drawName(context, member, place);
  }

  /** @param {CanvasRenderingContext2D} context @param {Member} member @param {Place} place */
  #drawName(context, member, { x, y, angle = 0 }) {
    const text = member.name;
    const isChosen = member.name === this.chosen;
    context.fillStyle = isChosen || member.state === "dead" ? this.colours.ink : this.colours.quiet;
    if (this.isGrid) {
      if (!this.#hasRoomForNames) return;
      context.textAlign = "center";
      context.textBaseline = "top";
      return this.#fit(context, text, x, y + this.#radius + 5, this.cell.width - 8);
    }
    const [across, down] = [Math.cos(angle), Math.sin(angle)];
    const { width } = this.size;
    const gap = this.#radius + 9;
    if (Math.abs(across) > 0.25) {
      context.textAlign = across > 0 ? "left" : "right";
      context.textBaseline = "middle";
      const at = x + gap * Math.sign(across);
      return this.#fit(context, text, at, y + down * 6, (across > 0 ? width - at : at) - 8);
    }
    context.textAlign = "center";
    context.textBaseline = down > 0 ? "top" : "bottom";
    const room = this.#members.length > 8 ? width / 2 / (this.#members.length / 5) : width * 0.6;
    this.#fit(context, text, x, y + gap * Math.sign(down), room);
  }

  get #hasRoomForNames() {
    return this.cell.width >= 62 && this.cell.height >= 34;
  }

  /**
   * Labels dead and suspect members, the latest first, skipping labels that would overlap.
   * @param {CanvasRenderingContext2D} context
   */
  #nameTroubled(context) {
    const troubled = this.#members.map((member, i) => ({ member, place: this.#places[i] }))
      .filter(({ member }) => gravity(member) < 2).toSorted((a, b) => byTrouble(a.member, b.member));
    /** @type {Label[]} */
    const taken = [];
    const isFree = (/** @type {Label} */ box) => box.y >= 0 && box.y + 14 <= this.size.height && !taken.some((other) =>
      box.x < other.x + other.wide && other.x < box.x + box.wide && Math.abs(box.y - other.y) < 14);
    context.textAlign = "left";
    context.textBaseline = "top";
    context.fillStyle = this.colours.ink;
    for (const { member, place } of troubled.slice(0, MAX_NAMED_IN_GRID)) {
      const text = shortened(member.name, this.#common, (label) => label.length <= 20);
      const wide = context.measureText(text).width + 4;
      const x = Math.max(4, Math.min(place.x - wide / 2, this.size.width - wide - 4));
      const box = [place.y + this.#radius + 3, place.y - this.#radius - 16].map((y) => ({ x, y, wide })).find(isFree);
      if (!box) continue;
      taken.push(box);
      this.#fit(context, text, box.x, box.y, wide);
    }
  }

  /** @param {CanvasRenderingContext2D} context @param {string} text @param {number} x @param {number} y @param {number} room */
  #fit(context, text, x, y, room) {
    const shown = shortened(text, this.#common, (label) => context.measureText(label).width <= room);
    // Outline the text, so that it stays legible over lines.
    context.strokeStyle = this.colours.card;
    context.lineWidth = 3;
    context.lineJoin = "round";
    context.strokeText(shown, x, y);
    context.fillText(shown, x, y);
  }

  #animate() {
    if (this.#frame || !this.#dots.length) return;
    const step = (/** @type {number} */ now) => {
      this.#dots = this.#dots.filter((dot) => now < dot.start + DOT_LASTS_MS);
      this.#paint(now);
      if (this.isGrid) this.#frame = setTimeout(next, GRID_FRAMES_APART_MS);
      else next();
    };
    const next = () => {
      this.#frame = this.#dots.length ? requestAnimationFrame(step) : 0;
    };
    next();
  }

  /** @param {number} now */
  #paint(now) {
    if (!this.size.width) return;
    const { scale } = this.size;
    const context = this.context;
    context.setTransform(1, 0, 0, 1, 0, 0);
    context.clearRect(0, 0, this.canvas.width, this.canvas.height);
    context.drawImage(this.sheet, 0, 0);
    context.setTransform(scale, 0, 0, scale, 0, 0);
    context.fillStyle = this.colours.accent;
    context.strokeStyle = this.colours.card;
    context.lineWidth = 1.5;
    for (const { from, to, start } of this.#dots) {
      const [a, b] = [from, to].map((name) => this.#places[this.index.get(name) ?? -1]);
      if (!a || !b || now < start) continue;
      const way = ease(Math.min(1, (now - start) / DOT_LASTS_MS));
      const bend = this.#bend(a, b);
      const along = (/** @type {"x" | "y"} */ axis) => (1 - way) ** 2 * a[axis] + 2 * way * (1 - way) * bend[axis] + way ** 2 * b[axis];
      context.beginPath();
      context.arc(along("x"), along("y"), this.isGrid ? 3 : 4.5, 0, 2 * Math.PI);
      context.fill();
      context.stroke();
    }
  }

  /** @param {MouseEvent} event */
  #at(event) {
    const { left, top } = this.canvas.getBoundingClientRect();
    const [x, y] = [event.clientX - left, event.clientY - top];
    let [best, nearest] = [-1, Math.max(this.#radius + 8, 14)];
    this.#places.forEach((place, i) => {
      const distance = Math.hypot(place.x - x, place.y - y);
      if (distance < nearest) [best, nearest] = [i, distance];
    });
    return best;
  }

  /** @param {number} i */
  #hover(i) {
    if (i === this.#hovered) return;
    this.#hovered = i;
    this.canvas.style.cursor = i < 0 ? "default" : "pointer";
    const member = this.#members[i];
    this.tip.hidden = !member;
    if (member) {
      const phi = member.name === this.self ? ", this page's node" : phiSuffix(member);
      this.tip.textContent = `${brief(member.name, 40)}\n${member.state} for ${age(member.since)}${member.drained ? ", drained" : ""}${phi}\n${plural(member.keys, "key")}, version ${count(member.max_version)}`;
      const { x, y } = this.#places[i];
      const { offsetWidth: wide, offsetHeight: high } = this.tip;
      const left = Math.max(4, Math.min(x - wide / 2, this.size.width - wide - 4));
      const above = y - this.#radius - high - 8;
      this.tip.style.transform = `translate(${left}px, ${above > 0 ? above : y + this.#radius + 8}px)`;
    }
    this.#draw();
  }

  /** @param {number} i */
  #open(i) {
    const member = this.#members[i];
    if (member) this.open(member.name);
  }

  /** @param {KeyboardEvent} event */
  #key(event) {
    const step = { ArrowRight: 1, ArrowLeft: -1, ArrowDown: this.#columns || 1, ArrowUp: -(this.#columns || 1) }[event.key];
    const last = this.#members.length - 1;
    if (last < 0 || event.altKey || event.ctrlKey || event.metaKey) return;
    const at = this.index.get(this.chosen) ?? 0;
    if (event.key === "Enter") return this.#open(at);
    let next;
    if (step !== undefined) next = this.isGrid ? Math.max(0, Math.min(last, at + step)) : (at + step + last + 1) % (last + 1);
    else if (event.key === "Home") next = 0;
    else if (event.key === "End") next = last;
    else return;
    event.preventDefault();
    this.choose(this.#members[next].name);
  }
}

/** @param {HTMLCanvasElement} canvas */
function contextOf(canvas) {
  const context = canvas.getContext("2d");
  if (!context) throw new TypeError("the browser cannot draw on a canvas");
  return context;
}

/** @param {number} t */
const ease = (t) => (t < 0.5 ? 2 * t * t : 1 - (2 - 2 * t) ** 2 / 2);

/** @param {string} hex */
const rgb = (hex) => [1, 3, 5].map((at) => parseInt((hex.length === 4 ? hex.replace(/\w/g, "$&$&") : hex).slice(at, at + 2), 16));

/** @param {number[][]} stops @param {number} at */
function mix(stops, at) {
  const bends = [0, 0.55, 1];
  const i = at < bends[1] ? 0 : 1;
  const part = (at - bends[i]) / (bends[i + 1] - bends[i]);
  const [r, g, b] = stops[i].map((from, channel) => Math.round(from + (stops[i + 1][channel] - from) * part));
  return `rgb(${r} ${g} ${b})`;
}
