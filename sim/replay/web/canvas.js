// The three drawings: the ring, the close-up of a node's neighbors, and the timeline.

const TURN = 2 * Math.PI;
const DETAILED = 120; // up to this many nodes, the ring shows every successor pointer as an arrow

/** A canvas with drawing operations in CSS pixels. Colors are names of the style sheet's variables. */
class Sheet {
  constructor(canvas) {
    this.canvas = canvas;
    this.g = canvas.getContext("2d");
  }

  clear() {
    const { canvas, g } = this, scale = devicePixelRatio;
    this.width = canvas.clientWidth, this.height = canvas.clientHeight;
    const width = Math.round(this.width * scale), height = Math.round(this.height * scale);
    if (canvas.width !== width || canvas.height !== height) Object.assign(canvas, { width, height });
    g.setTransform(scale, 0, 0, scale, 0, 0);
    g.clearRect(0, 0, this.width, this.height);
    this.style = getComputedStyle(canvas), this.colors = {}, this.color = null, this.labels = [];
  }

  pen(color, width = 1, alpha = 1, dash = []) {
    const value = this.colors[color] ??= this.style.getPropertyValue(`--${color}`);
    const { g } = this;
    if (value !== this.color) g.strokeStyle = g.fillStyle = this.color = value; // parsing a color is slow
    if (dash.length || this.dashed) g.setLineDash(dash);
    g.lineWidth = width, g.globalAlpha = alpha, this.dashed = dash.length > 0;
  }

  line(a, b) { this.g.beginPath(); this.g.moveTo(...a); this.g.lineTo(...b); this.g.stroke(); }
  disc(p, r) { this.g.beginPath(); this.g.arc(...p, r, 0, TURN); this.g.fill(); }
  circle(p, r) { this.g.beginPath(); this.g.arc(...p, r, 0, TURN); this.g.stroke(); }
  cross([x, y], r) { this.line([x - r, y - r], [x + r, y + r]); this.line([x - r, y + r], [x + r, y - r]); }

  font(weight) { this.g.font = `${weight} 12px system-ui, sans-serif`; }

  text(text, p, weight = 400, align = "center") {
    this.font(weight);
    Object.assign(this.g, { textAlign: align, textBaseline: "middle" });
    this.g.fillText(text, ...p);
  }

  /** Writes text unless it would cover an earlier label. */
  label(text, [x, y], weight = 400) {
    this.font(weight);
    const half = this.g.measureText(text).width / 2 + 2;
    x = Math.max(half, Math.min(this.width - half, x));
    if (this.labels.some(l => Math.abs(l.x - x) < l.half + half && Math.abs(l.y - y) < 13)) return;
    this.labels.push({ x, y, half });
    this.text(text, [x, y], weight);
  }

  /** Draws the first part of a curve from a to b with control point c. The arrowhead stops gap pixels short of b. */
  arrow(a, c, b, head, gap = 0, part = 1) {
    const { g } = this, mix = (p, q, t) => [p[0] + (q[0] - p[0]) * t, p[1] + (q[1] - p[1]) * t];
    const t = Math.min(part, Math.max(0.6, 1 - gap / (2 * Math.hypot(b[0] - c[0], b[1] - c[1]) || 1)));
    const control = mix(a, c, t), [x, y] = mix(control, mix(c, b, t), t);
    g.beginPath(); g.moveTo(...a); g.quadraticCurveTo(...control, x, y); g.stroke();
    if (!head) return;
    const angle = Math.atan2(y - control[1], x - control[0]);
    g.beginPath(); g.moveTo(x + Math.cos(angle), y + Math.sin(angle));
    for (const side of [-0.42, 0.42]) g.lineTo(x - head * Math.cos(angle + side), y - head * Math.sin(angle + side));
    g.fill();
  }

  /** Draws a node by its status. */
  node(status, p, r, color = "ink", alpha = 1) {
    if (status === CRASHED || status === LEFT) {
      this.pen(status === CRASHED ? "bad" : "soft", r > 3 ? 2.2 : 1.3, alpha);
      this.cross(p, r);
    } else if (status === JOINING) {
      this.pen("good", 1.5, alpha);
      this.circle(p, r);
    } else {
      this.pen(status === PAUSED ? "wait" : color, 1, alpha);
      this.disc(p, r);
    }
  }
}

const fraction = id => Number(id >> 108n) / 2 ** 52;

class RingPicture extends Sheet {
  constructor(canvas, band, model) {
    super(canvas);
    this.band = new Sheet(band);
    this.model = model;
    this.fractions = model.ids.map(fraction);
  }

  /** Spreading moves each node part of the way to an even spacing, which keeps their order. */
  spread(on) {
    this.turns = this.fractions.map((f, i) => (on ? 0.55 * f + 0.45 * (i + 0.5) / this.fractions.length : f));
  }

  /** Returns where an identifier is drawn, in turns from the top. */
  turnOf(id) {
    const f = fraction(id), { fractions, turns } = this, i = search(turns.length, i => fractions[i] >= f);
    const f0 = fractions[i - 1] ?? 0, t0 = turns[i - 1] ?? 0;
    return t0 + ((turns[i] ?? 1) - t0) * (f - f0) / ((fractions[i] ?? 1) - f0 || 1);
  }

  point(turn, out = 0) {
    const r = this.radius + out;
    return [this.width / 2 + r * Math.sin(TURN * turn), this.height / 2 - r * Math.cos(TURN * turn)];
  }

  at(node, out) { return this.point(this.turns[node], out); }

  /** Returns the node nearest to a point, or -1 if the point is far from the ring. */
  nodeAt(x, y) {
    if (Math.abs(Math.hypot(x - this.width / 2, y - this.height / 2) - this.radius) > this.margin) return -1;
    let best = -1, least = Infinity;
    for (const n of this.model.judge().live) {
      const [px, py] = this.at(n), distance = Math.hypot(px - x, py - y);
      if (distance < least) best = n, least = distance;
    }
    return best;
  }

  /** Draws an arrow through the inside of the ring, and returns its middle. */
  chord(from, to, head, part) {
    const span = (this.turns[to] - this.turns[from] + 1.5) % 1 - 0.5;
    const depth = Math.min(this.radius, 14 + 2.6 * this.radius * Math.abs(span));
    const a = this.at(from), b = this.at(to), c = this.point(this.turns[from] + span / 2, -depth);
    this.arrow(a, c, b, head, this.dot + 3, part);
    return [0, 1].map(i => (a[i] + 2 * c[i] + b[i]) / 4);
  }

  /** Draws a node's successor pointer as an arrow around the outside. */
  pointer(from, height, head) {
    const to = this.model.successor(from), span = (this.turns[to] - this.turns[from] + 1) % 1;
    if (span > 0.25) return this.chord(from, to, head);
    const out = this.radius * (1 - Math.cos(Math.PI * span)) + height;
    this.arrow(this.at(from), this.point(this.turns[from] + span / 2, out), this.at(to), head, this.dot + 2);
  }

  name(node, color, weight) { this.caption(this.model.name(node), this.turns[node], color, weight); }

  caption(text, turn, color, weight) {
    const [x, y] = this.point(turn, this.margin - 16);
    this.pen(color);
    this.label(text, [x + 2.5 * text.length * Math.sin(TURN * turn), y], weight);
  }

  /** memory is how long, in the run's time, a join, a crash or a finished lookup stays visible. */
  draw({ selected, table, followed, memory }) {
    this.clear();
    const { live } = this.model.judge();
    this.detailed = live.length <= DETAILED;
    this.margin = this.width < 500 ? 42 : 50;
    this.radius = Math.max(30, Math.min(this.width, this.height) / 2 - this.margin);
    this.dot = Math.max(1.5, Math.min(6.5, this.radius / 45, 2 * this.radius / live.length));
    this.pen("hair", this.detailed ? 2 : 1);
    this.circle([this.width / 2, this.height / 2], this.radius);
    const answered = followed?.owner >= 0 && this.model.time >= followed.end;
    if (answered) this.name(followed.owner, followed.outcome === "done" ? "good" : "bad", 700);
    if (selected >= 0) this.name(selected, "finger", 700);
    // The key's label comes before those of the finger table, so that they give way to it.
    if (followed) {
      this.pen("route");
      this.label("key", this.point(this.turnOf(followed.id), -50), 700);
    }
    if (table) this.fingers(selected, table, followed ? 0.3 : 1);
    if (!followed) this.traffic(memory / 3);
    this.pointers();
    this.nodes(memory);
    if (selected >= 0) {
      this.node(this.model.status(selected) || JOINING, this.at(selected), Math.max(4, this.dot), "finger");
      this.pen("finger", 2);
      this.circle(this.at(selected), Math.max(4, this.dot) + 4);
    }
    if (followed) this.lookup(followed);
    if (answered) {
      this.pen(followed.outcome === "done" ? "good" : "bad", 3);
      this.circle(this.at(followed.owner), Math.max(4, this.dot) + 5);
    }
    if (live.length <= 60) for (const n of live) this.name(n, "soft");
  }

  /** Thousands of nodes form a band. It changes slowly, so it has its own canvas and is drawn less often. */
  drawBand() {
    const { band } = this, { live } = this.model.judge();
    band.clear();
    if (this.dot > 1.5) return;
    band.pen("ink", 1, 0.7);
    for (const n of live) {
      const [x, y] = this.at(n, (n * 0.618 % 1 - 0.5) * Math.min(12, live.length / 300)); // keeps neighbors apart
      band.g.fillRect(x - 0.6, y - 0.6, 1.2, 1.2);
    }
  }

  pointers() {
    const { live, wrong } = this.model.judge(), isWrong = new Set(wrong);
    if (this.detailed) {
      this.pen("soft", 1.2, 0.9);
      for (const n of live) if (!isWrong.has(n)) this.pointer(n, 18, live.length <= 60 ? 7 : 0);
      this.pen("bad", 2.4, 1, [6, 3]);
      for (const n of wrong) this.pointer(n, 40, 10);
      return;
    }
    // The pointers of a large ring are shorter than a pixel, so a wrong one sticks out instead.
    this.pen("bad", wrong.length > 100 ? 1.2 : 2.2);
    for (const n of wrong) this.line(this.at(n, 4), this.at(n, 22));
  }

  nodes(memory) {
    const { model } = this, { live, wrong } = model.judge();
    if (this.dot > 1.5) for (const n of live) this.node(SERVING, this.at(n), this.dot);
    for (const n of wrong) this.node(SERVING, this.at(n), this.dot, "bad");
    const pointedAt = new Set(wrong.map(n => model.successor(n))), r = Math.max(2.4, this.dot);
    for (const n of model.tracked) {
      const status = model.status(n), since = model.since(n);
      if (status === SERVING && since === 0) continue;
      const lasting = status === JOINING || status === PAUSED || status !== SERVING && pointedAt.has(n);
      const fresh = since > 0 ? 1 - (model.time - since) / memory : 0;
      if (status === ABSENT || !lasting && fresh <= 0) continue;
      const p = this.at(n, this.dot > 1.5 ? 0 : status >= CRASHED ? -22 : -13);
      this.node(status, p, r, "good", lasting ? 1 : Math.min(1, 2 * fresh));
      if (!this.detailed) continue;
      const color = { [CRASHED]: "bad", [LEFT]: "soft", [PAUSED]: "wait" }[status] ?? "good";
      if (live.length <= 60 && (lasting || fresh > 0.2)) this.name(n, color);
      if (fresh <= 0) continue;
      this.pen(color, 2, fresh * 0.7);
      this.circle(p, r + 4 + 14 * (1 - fresh));
    }
  }

  /** Draws the intervals of a finger table as a band inside the ring, and an arrow to each entry. */
  fingers(node, table, alpha) {
    const { model, g } = this;
    table.forEach((run, i) => {
      const start = this.turnOf(run.start), span = (this.turnOf(run.end) - start + 1) % 1;
      this.pen("finger", 10, alpha * (i % 2 ? 0.1 : 0.24));
      g.beginPath();
      const radius = Math.max(1, this.radius - (this.detailed ? 16 : 34));
      g.arc(this.width / 2, this.height / 2, radius, TURN * (start - 0.25), TURN * (start + span - 0.25));
      g.stroke();
      if (span * this.radius > 12 && alpha === 1) {
        this.pen("finger");
        const text = this.width < 500 || span < 0.05 ? rowsOf(run) : `i = ${rowsOf(run)}`;
        this.label(text, this.point(start + span / 2, radius - this.radius - 32));
      }
    });
    for (const run of table.toReversed()) {
      if (run.node < 0 || run.node === node) continue;
      const alive = model.inRing(run.node);
      this.pen(alive ? "finger" : "bad", 1.7, alpha, alive ? [] : [5, 4]);
      this.chord(node, run.node, 9);
      if (alpha === 1) this.name(run.node, alive ? "finger" : "bad", 600);
    }
  }

  /** Draws the sampled lookups that are under way, and fades those that have ended. */
  traffic(memory) {
    const { lookups, time } = this.model;
    const begun = search(lookups.length, i => lookups[i].at > time);
    for (const l of lookups.slice(Math.max(0, begun - (this.detailed ? 4 : 30)), begun)) {
      const alpha = Math.min(1, 1 - (time - l.end) / memory);
      if (alpha > 0) this.hops(l, 1.2, 0.4 * alpha, 6);
    }
  }

  /** Draws the hops of a lookup up to now, and returns the middle of each. */
  hops(l, width, alpha, head) {
    const { time } = this.model;
    return l.hops.filter(h => h.begin < time || h.end <= time).map(h => {
      const lost = !h.answered && h.end <= time;
      this.pen(lost ? "bad" : "route", width, alpha, lost ? [5, 4] : []);
      return this.chord(h.from, h.node, head, h.end <= time ? 1 : (time - h.begin) / (h.end - h.begin));
    });
  }

  lookup(l) {
    const key = this.turnOf(l.id);
    this.pen("route", 2.5);
    this.line(this.point(key, -36), this.point(key, 10));
    this.disc(this.at(l.from), Math.max(4, this.dot));
    this.name(l.from, "route", 700);
    let last = [-99, -99], stacked = 0;
    this.hops(l, 2.6, 1, 12).forEach((p, i) => {
      const h = l.hops[i], color = h.answered ? "route" : "bad";
      if (h.end > this.model.time) return;
      // The last hops of a large ring are too short to see, so their numbers line up toward the center.
      if (Math.hypot(p[0] - last[0], p[1] - last[1]) < 24 || stacked) p = this.point(key, -76 - 21 * stacked++);
      last = p;
      this.name(h.node, color, 700);
      this.pen(color);
      this.disc(p, 9);
      this.pen("sheet");
      this.text(h.number, [p[0], p[1] + 0.5], 700);
    });
  }
}

/** The nodes around the selected one in a row, with their successor pointers. It is legible at any ring size. */
class NeighborsPicture extends Sheet {
  draw(model, node) {
    this.clear();
    const { live } = model.judge(), reach = this.width < 400 || model.sharesServer ? 2 : 4;
    const shown = new Set([node]), at = search(live.length, i => live[i] >= node);
    if (model.stride === 1) {
      for (let i = -reach; i <= reach && live.length; i++) shown.add(live[(at + i + reach * live.length) % live.length]);
    } else {
      for (const n of [...model.list(node, PREDECESSOR), model.owner(wrap(model.ids[node] + 1n))]) if (n >= 0) shown.add(n);
    }
    const wrong = new Set(model.judge().wrong);
    for (const n of [...shown]) if (wrong.has(n) || n === node) shown.add(model.successor(n));
    const start = model.stride === 1 && live.length > 2 * reach ? live.at(at - reach) : model.list(node, PREDECESSOR)[0] ?? node;
    const offset = n => (n - start + model.size) % model.size;
    this.row = [...shown].sort((a, b) => offset(a) - offset(b));
    const place = n => [(this.row.indexOf(n) + 0.5) * this.width / this.row.length, 46];
    for (const n of [node, ...this.row]) {
      const to = model.successor(n), a = place(n), b = place(to);
      if (model.isTracked[n] && model.inRing(n) && shown.has(to) && b[0] > a[0]) {
        if (wrong.has(n)) this.pen("bad", 2, 1, [5, 3]); else this.pen("soft", 1.2);
        this.arrow(a, [(a[0] + b[0]) / 2, wrong.has(n) ? -10 : 16], b, 7, 8);
      }
      this.node(model.status(n) || JOINING, a, 5, wrong.has(n) ? "bad" : n === node ? "finger" : "ink");
      this.pen(n === node ? "finger" : "soft");
      this.label(model.name(n), [a[0], 64], n === node ? 700 : 400);
    }
  }

  nodeAt(x) { return this.row[Math.floor(x / this.width * this.row.length)] ?? -1; }
}

/** Draws the number of wrong successors over time, above a mark for each join, departure and fault. */
function drawTimeline(sheet, model, history) {
  sheet.clear();
  const { g, width, height } = sheet, floor = height - 15, most = history.reduce((a, b) => Math.max(a, b), 0);
  const x = at => 1 + at / (model.end || 1) * (width - 3);
  sheet.pen("tint");
  g.fillRect(0, 0, width, height);
  sheet.pen("bad", 1, 0.4);
  g.beginPath();
  history.forEach((count, i) => {
    const h = count / (most || 1) * (floor - 16);
    g.rect(i * width / history.length, floor - h, width / history.length, h);
  });
  g.fill();
  const drawn = new Set();
  for (const e of model.events) {
    const [color, top, size] = e.kind === "fault" || e.kind === "violation" ? ["wait", 17, height]
      : e.kind !== "status" ? [] : e.to === SERVING ? ["good", floor + 2, 5]
        : e.to >= CRASHED ? [e.to === CRASHED ? "bad" : "soft", floor + 8, 5] : [];
    const left = Math.round(x(e.at)), key = color + left;
    if (!color || drawn.has(key)) continue;
    drawn.add(key);
    sheet.pen(color);
    g.fillRect(left - 1, top, 2, size);
  }
  sheet.pen("soft");
  sheet.text(`Wrong successors (peak ${most.toLocaleString("en")}), joins and departures`, [8, 9], 400, "left");
}
