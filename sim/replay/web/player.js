// The controls: time, the selected node and the followed lookup.

const SPEEDS = [0.1, 0.3, 1, 3, 10, 30, 100, 300, 1000];
const HOP_SECONDS = 0.7; // real time for each hop of a followed lookup
const PANEL_INTERVAL = 150; // milliseconds between updates of the text during playback

const bottomOf = element => element.getBoundingClientRect().bottom;

class Player {
  constructor(model) {
    this.model = model;
    this.ring = new RingPicture($("ring"), $("band"), model);
    this.neighbors = new NeighborsPicture($("neighbors"));
    this.history = model.history(600);
    this.playing = false;
    this.followed = null;
    this.selected = model.judge().live[0] ?? -1;
    $("speed").append(...SPEEDS.map(s => new Option(`${s}×`, s)));
    $("speed").value = SPEEDS.find(s => s >= 1 && model.end / s <= 150 * SECOND) ?? SPEEDS.at(-1);
    $("scrub").max = model.end;
    $("follow").disabled = model.lookups.length === 0;
    this.ring.spread($("spread").checked = model.size <= DETAILED);
    showHeader(model);
    this.listen();
    this.filter();
    this.redraw();
  }

  get speed() { return Number($("speed").value); }

  listen() {
    const on = (target, type, f) => target.addEventListener(type, e => { f(e); this.show(); });
    on($("play"), "click", () => this.play(!this.playing));
    on($("back"), "click", () => this.step(-1));
    on($("forward"), "click", () => this.step(+1));
    on($("follow"), "click", () => this.followNext());
    on($("unfollow"), "click", () => this.followed = null);
    on($("scrub"), "input", () => this.jump(Number($("scrub").value)));
    on($("filter"), "change", () => this.filter());
    on($("spread"), "change", () => this.ring.spread($("spread").checked));
    on($("ring"), "click", e => this.select(this.ring.nodeAt(e.offsetX, e.offsetY)));
    on($("neighbors"), "click", e => this.select(this.neighbors.nodeAt(e.offsetX)));
    on($("find"), "change", () => this.find($("find")));
    on(document.querySelector("aside"), "click", e => this.choose(e.target.closest("button")?.dataset ?? {}));
    on(document, "keydown", e => this.key(e));
    // Replacing a button between press and release would lose the click.
    document.querySelector("aside").addEventListener("pointerdown", () => this.pressed = true);
    for (const type of ["pointerup", "pointercancel"]) addEventListener(type, () => this.pressed = false);
    new ResizeObserver(() => this.redraw()).observe($("stage"));
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.redraw());
  }

  key(e) {
    const tag = e.target.tagName;
    if (e.ctrlKey || e.metaKey || e.altKey || e.target === $("find")) return;
    if (e.key === " " && (tag === "BUTTON" || tag === "SELECT" || e.target === $("spread"))) return;
    const move = by => (e.shiftKey ? this.jump(this.model.time + by * this.model.end / 50) : this.step(by));
    const faster = by => $("speed").value = SPEEDS[SPEEDS.indexOf(this.speed) + by] ?? this.speed;
    const action = {
      " ": () => this.play(!this.playing),
      ArrowLeft: () => move(-1), ArrowRight: () => move(+1),
      Home: () => this.jump(0), End: () => this.jump(this.model.end),
      "+": () => faster(+1), "=": () => faster(+1), "-": () => faster(-1),
      "[": () => this.selectNeighbor(-1), "]": () => this.selectNeighbor(+1),
      l: () => this.followNext(), L: () => this.followNext(),
      Escape: () => (this.followed ? this.followed = null : this.select(-1)),
    }[e.key];
    if (!action) return;
    e.preventDefault();
    action();
  }

  /** Acts on a button in the panels. */
  choose({ node, hop, event }) {
    if (node) this.select(Number(node));
    if (hop) this.jump(this.followed.hops[hop].end);
    if (!event) return;
    const e = this.events[event];
    if (e.kind === "lookup") return this.follow(e);
    this.followed = null;
    this.visit(e);
  }

  /** Jumps to an event, and selects the node whose pointer shows its effect. */
  visit(e) {
    this.jump(e.at);
    if (e.node === undefined || $("filter").value === "node") return;
    const { model } = this, { live } = model.judge();
    const before = live.at(search(live.length, i => live[i] >= e.node) - 1);
    this.select(model.inRing(e.node) || model.stride > 1 ? e.node : before ?? -1);
  }

  filter() {
    const { events, lookups } = this.model, n = this.selected;
    this.events = {
      ring: () => events,
      churn: () => events.filter(e => e.kind !== "successor"),
      node: () => [...events.filter(e => e.node === n), ...lookups.filter(l => l.from === n)].sort((a, b) => a.at - b.at),
      lookups: () => lookups,
      troubled: () => lookups.filter(l => l.troubled),
    }[$("filter").value]();
  }

  select(node) {
    this.selected = node;
    this.escorting = false;
    this.filter();
  }

  selectNeighbor(by) {
    const { live } = this.model.judge(), i = search(live.length, i => live[i] >= this.selected + Math.max(by, 0));
    this.select(live.at((i + Math.min(by, 0)) % live.length) ?? -1);
  }

  /** Selects a node by its server's name or by the first digits of its ID, and prefers one that is in the ring. */
  find(input) {
    const { model } = this, text = input.value.trim().toLowerCase();
    const found = [...model.ids.keys()].filter(n => model.servers[n] === text || hexOf(model.ids[n]).startsWith(text));
    input.setCustomValidity(found.length ? "" : "The recording has no such node.");
    if (input.reportValidity() && text) this.select(found.find(n => model.inRing(n) && model.isTracked[n]) ?? found[0]);
  }

  jump(time) {
    this.play(false);
    this.model.seek(time);
    if (this.followed && (time < this.followed.at || time > this.followed.end)) this.followed = null;
  }

  /** Moves to the next or previous hop of the followed lookup, or else to the next or previous event. */
  step(by) {
    const { time, end } = this.model, l = this.followed;
    const stops = l ? [l.at, ...l.hops.map(h => h.end), l.end].map(at => ({ at })) : this.events;
    const after = t => search(stops.length, i => stops[i].at > t);
    // Of simultaneous events, both directions choose the last.
    const stop = by > 0 ? stops[after(time)] && stops[after(stops[after(time)].at) - 1] : stops[after(Math.ceil(time) - 1) - 1];
    if (stop) return this.visit(stop);
    if (!l) return this.jump(by > 0 ? end : 0);
    this.followed = null;
    this.step(by);
  }

  /** Follows the next lookup that leaves its server. */
  followNext() {
    const listed = this.events.filter(e => e.kind === "lookup"), all = listed.length ? listed : this.model.lookups;
    const after = this.followed ? this.followed.at + 1 : this.model.time;
    const l = all.find(l => l.at >= after && l.hops.length > 0) ?? all[0];
    if (l) this.follow(l);
  }

  follow(l) {
    this.jump(l.at);
    this.followed = l;
    this.escorting = $("filter").value !== "node"; // the selection moves with the lookup until the user changes it
    this.play(l.end > l.at && !matchMedia("(prefers-reduced-motion: reduce)").matches);
  }

  play(on) {
    cancelAnimationFrame(this.request);
    this.playing = on;
    if (!on) return;
    if (this.followed && this.model.time >= this.followed.end) this.followed = null;
    if (this.model.time >= this.model.end) this.model.seek(0);
    let last, written = 0;
    const frame = now => {
      this.advance(Math.min(0.25, (now - (last ?? now)) / 1000)); // a hidden tab gets no frames, and must not skip ahead
      last = now;
      const text = !this.playing || now - written > PANEL_INTERVAL && !this.pressed;
      if (text) written = now;
      this.show(text);
      if (this.playing) this.request = requestAnimationFrame(frame);
    };
    this.request = requestAnimationFrame(frame);
  }

  /** Plays the given seconds of real time. Each hop of a followed lookup takes equally long. */
  advance(seconds) {
    const { model, followed: l } = this;
    if (l) {
      const hop = l.hops.find(h => h.end > model.time) ?? { begin: l.at, end: l.end };
      model.seek(Math.min(hop.end, model.time + (hop.end - hop.begin) * seconds / HOP_SECONDS));
    } else {
      model.seek(model.time + seconds * SECOND * this.speed);
    }
    this.playing = model.time < Math.min(model.end, l?.end ?? Infinity);
  }

  redraw() {
    drawTimeline(new Sheet($("timeline")), this.model, this.history);
    this.show();
  }

  show(text = true) {
    const { model, followed } = this;
    const hop = followed?.hops.find(h => h.end >= model.time) ?? followed?.hops.at(-1);
    if (followed && this.escorting) this.selected = hop?.from ?? followed.from;
    const { selected } = this;
    const table = selected >= 0 && model.isTracked[selected] && model.inRing(selected) ? model.fingerTable(selected) : null;
    if (text) {
      $("play").textContent = this.playing ? "Pause" : "Play";
      $("scrub").setAttribute("aria-valuetext", clock(model.time));
      showHealth(model);
      showLookup(model, followed);
      showNode(model, selected, table, hop?.from === selected ? hop.node : undefined);
      showEvents(model, this.events);
      const used = followed && this.escorting && document.querySelector("tr.used");
      if (used) $("selection").scrollTop += Math.max(0, bottomOf(used) + 8 - bottomOf($("selection")));
      if (table) this.neighbors.draw(model, selected);
    }
    this.ring.draw({ selected, table, followed, memory: 2 * SECOND * this.speed });
    if (text) this.ring.drawBand();
    $("clock").textContent = `${clock(model.time)} / ${clock(model.end).slice(0, -4)}`;
    $("scrub").value = model.time;
  }
}

try {
  new Player(new Model(await unpack($("recording").textContent)));
} catch (error) {
  $("about").textContent = `Cannot play the recording: ${error.message}`;
  throw error;
}
