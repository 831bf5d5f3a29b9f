// The recording, and the state of the ring at one moment of it. encode.go describes the format.
// The page's scripts are concatenated into one module. Times are in microseconds, and nodes are indexes in ring order.

const STATUS = 0, PREDECESSOR = 1, SUCCESSORS = 2, FINGERS = 3;
const ABSENT = 0, JOINING = 1, SERVING = 2, PAUSED = 3, CRASHED = 4, LEFT = 5;
const ROWS = 160, SECOND = 1e6;

async function unpack(base64) {
  const bytes = Uint8Array.from(atob(base64), c => c.charCodeAt(0));
  return new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"))).json();
}

/** Returns the first index below n for which test is true, or n. Once true, test must stay true. */
function search(n, test) {
  let low = 0;
  while (low < n) {
    const middle = (low + n) >> 1;
    if (test(middle)) n = middle; else low = middle + 1;
  }
  return low;
}

const idOf = hex => BigInt(`0x${hex}`);
const hexOf = id => id.toString(16).padStart(ROWS / 4, "0");
const wrap = id => BigInt.asUintN(ROWS, id);

/** Reports whether id is in the clockwise interval (after, through]. Equal ends mean the whole ring. */
const within = (after, id, through) => wrap(id - after - 1n) <= wrap(through - after - 1n);

class Model {
  constructor(data) {
    for (const list of ["ids", "servers", "tracked", "changes", "faults", "lookups"]) data[list] ??= [];
    Object.assign(this, data);
    this.ids = data.ids.map(idOf);
    this.size = this.ids.length;
    this.isTracked = new Uint8Array(this.size);
    for (const n of this.tracked) this.isTracked[n] = 1;
    this.sharesServer = new Set(this.servers).size < this.size;
    // Four digits tell the nodes of a small ring apart; a larger ring needs more.
    this.digits = Math.max(4, Math.ceil(Math.log2(this.tracked.length * this.stride + 1) / 4) + 2);
    this.current = new Int32Array(4 * this.size).fill(-1); // by node and field: the change that is in effect
    this.cursor = 0; // number of changes that are applied
    this.time = 0;
    this.decode();
    for (const l of this.lookups) this.prepare(l);
    this.seek(0);
  }

  /** Indexes the changes, and links each to the change that it replaces, so that it can be undone. */
  decode() {
    const raw = this.changes = Float64Array.from(this.changes), latest = this.current.slice();
    this.offsets = [], this.replaced = [], this.events = [];
    for (let p = 0, at = 0; p < raw.length; p += 4 + raw[p + 3]) {
      const node = raw[p + 1], field = raw[p + 2], slot = 4 * node + field, old = latest[slot];
      raw[p] = at += raw[p];
      for (let i = 0, last = node; field !== STATUS && i < raw[p + 3]; i++) {
        raw[p + 4 + i] = last = (last + raw[p + 4 + i]) % this.size;
      }
      const change = latest[slot] = this.offsets.length;
      this.offsets.push(p);
      this.replaced.push(old);
      const from = this.first(old), to = this.first(change);
      if (at === 0 || !this.isTracked[node]) continue;
      if (field === STATUS) this.events.push({ at, kind: "status", node, from, to });
      if (field === SUCCESSORS && old >= 0 && from !== to) this.events.push({ at, kind: "successor", node, from, to });
    }
    for (const f of this.faults) this.events.push({ at: f.at, kind: "fault", fault: f });
    if (this.violation && this.end === this.runEnd) this.events.push({ at: this.end, kind: "violation" });
    this.events.sort((a, b) => a.at - b.at);
  }

  /** Adds to each RPC its hop number, the time at which it began, and the last node that had answered by then. */
  prepare(l) {
    Object.assign(l, { kind: "lookup", id: idOf(l.key), hops: l.hops ?? [] });
    l.troubled = l.outcome !== "done" || l.hops.some(h => !h.answered);
    let from = l.from, begin = l.at;
    let hops = 0;
    for (const h of l.hops) {
      if (h.answered) hops++;
      h.number = h.answered ? `${hops}` : "×"; // an RPC without an answer is not a hop
      Object.assign(h, { from: from = h.retry ? l.from : from, begin });
      begin = h.end;
      if (h.answered) from = h.node;
    }
  }

  timeOf(change) { return this.changes[this.offsets[change]]; }
  slotOf(change) { return 4 * this.changes[this.offsets[change] + 1] + this.changes[this.offsets[change] + 2]; }

  /** Returns the first value of a change, or -1. */
  first(change) {
    return change < 0 || this.changes[this.offsets[change] + 3] === 0 ? -1 : this.changes[this.offsets[change] + 4];
  }

  seek(time) {
    this.time = Math.max(0, Math.min(this.end, time));
    const target = search(this.offsets.length, i => this.timeOf(i) > this.time);
    if (target !== this.cursor) this.judged = null;
    for (; this.cursor < target; this.cursor++) this.current[this.slotOf(this.cursor)] = this.cursor;
    for (; this.cursor > target; this.cursor--) this.current[this.slotOf(this.cursor - 1)] = this.replaced[this.cursor - 1];
  }

  list(node, field) {
    const change = this.current[4 * node + field], p = this.offsets[change];
    return change < 0 ? [] : Array.from(this.changes.subarray(p + 4, p + 4 + this.changes[p + 3]));
  }

  status(node) { return Math.max(ABSENT, this.first(this.current[4 * node])); }
  since(node) { return this.current[4 * node] < 0 ? 0 : this.timeOf(this.current[4 * node]); }
  inRing(node) { const s = this.status(node); return s === SERVING || s === PAUSED; }
  short(id) { return hexOf(id).slice(0, this.digits); }
  name(node) { return this.sharesServer ? `${this.servers[node]}/${this.short(this.ids[node])}` : this.servers[node]; }

  /** A node without successors is its own successor. */
  successor(node) {
    const first = this.first(this.current[4 * node + SUCCESSORS]);
    return first < 0 ? node : first;
  }

  /** Returns the tracked nodes that are in the ring, and those among them whose successor is not the next node. */
  judge() {
    if (this.judged) return this.judged;
    const all = [], live = [], wrong = [];
    for (let n = 0; n < this.size; n++) if (this.inRing(n)) all.push(n);
    all.forEach((n, i) => {
      if (!this.isTracked[n]) return;
      live.push(n);
      if (this.successor(n) !== all[(i + 1) % all.length]) wrong.push(n);
    });
    return this.judged = { all, live, wrong };
  }

  /** Returns the first node of the ring at or after id, or -1. */
  owner(id) {
    const { all } = this.judge();
    return all[search(all.length, i => this.ids[all[i]] >= id)] ?? all[0] ?? -1;
  }

  /** Returns the node's folded finger table, as ring.FingerTable does. */
  fingerTable(node) {
    const self = this.ids[node], [predecessor] = this.list(node, PREDECESSOR), runs = [];
    const known = [["successor", this.list(node, SUCCESSORS)], ["finger", this.list(node, FINGERS)]];
    const entry = start => {
      for (const [source, nodes] of known) {
        const found = nodes.find(n => within(self, start, this.ids[n]));
        if (found !== undefined) return [found, source];
      }
      return predecessor !== undefined && within(this.ids[predecessor], start, self) ? [node, "self"] : [-1, "missing"];
    };
    for (let i = 1; i <= ROWS; i++) {
      const start = wrap(self + (1n << BigInt(i - 1))), end = wrap(self + (1n << BigInt(i)));
      const [target, source] = entry(start), run = runs.at(-1);
      if (run?.node === target && run.source === source) Object.assign(run, { last: i, end });
      else runs.push({ first: i, last: i, start, end, node: target, source });
    }
    return runs;
  }

  /** Returns the number of wrong successors in each of the given number of equal periods. */
  history(periods) {
    const now = this.time, counts = new Array(periods).fill(0), times = counts.map((_, i) => (i + 0.5) * this.end / periods);
    // Where it is affordable, also look right after each event, so that no brief error is missed.
    if (this.events.length * this.size < 5e6) for (const e of this.events) times.push(e.at);
    for (const t of times.sort((a, b) => a - b)) {
      this.seek(t);
      const i = Math.min(periods - 1, Math.floor(t / (this.end || 1) * periods));
      counts[i] = Math.max(counts[i], this.judge().wrong.length);
    }
    this.seek(now);
    return counts;
  }
}
