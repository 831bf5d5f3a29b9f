// The page's view of the ring, as pure functions from a state and an event to a new state. They use no clock or
// network, so they can also replay recorded events.
import { tell } from "chord/story.js";

export const colors = 8; // more colors would be hard to tell apart
const mostPast = 200; // maxPast in ring.go
const gone = new Set(["dead", "stopped", "left"]);
const flowing = 3000; // how long a transfer stays visible, in milliseconds

export const begin = () => ({
  known: false, lost: null, processes: [], nodes: [], flows: [], findings: [], lines: [], slots: new Map(),
});

/** The state after a response to GET ring, which includes recent events. */
export function load(state, { events = [], ...ring }) {
  const same = state.cluster === ring.cluster && state.self === ring.self && state.seq <= ring.seq; // no restart
  const processes = marked(ring.processes), slots = colored(state.slots, processes);
  const next = { ...state, ...ring, processes, known: true, lost: null, nodes: layout(processes), slots };
  // The response lacks the events of servers that have not been polled yet, and events before the latest mostPast.
  const unpolled = processes.some(p => !p.seen && !gone.has(p.state));
  const completeAfter = unpolled ? Infinity : events.length >= mostPast ? events[0].at : -Infinity;
  next.lines = events.filter(e => !same || e.seq > state.seq)
    .reduce((lines, e) => tell(lines, e, id => addressOf(next, id), completeAfter), same ? state.lines : []);
  return next;
}

/** The state after an event of GET events. */
export function apply(state, e) {
  switch (e.k) {
    case "process": return put(state, e.value);
    case "gone": {
      const processes = state.processes.filter(p => p.id !== e.process);
      return { ...state, processes, nodes: layout(processes), slots: colored(state.slots, processes) };
    }
    case "report": {
      const { severity, sentence, detail, findings } = e;
      return { ...state, severity, sentence, detail, findings };
    }
  }
  const next = { ...state, seq: e.seq ?? state.seq, lines: tell(state.lines, e, id => addressOf(state, id)) };
  if (e.k === "moved") next.flows = flow(state, e);
  return next;
}

function put(state, process) {
  const i = state.processes.findIndex(p => p.id === process.id), old = state.processes[i];
  const value = { ...process, nodes: process.nodes ?? old?.nodes ?? [] };
  const processes = marked(i < 0 ? [...state.processes, value] : state.processes.with(i, value));
  processes.sort(byAddress);
  const next = { ...state, processes };
  if (i < 0) next.slots = colored(state.slots, processes);
  if (process.nodes || old?.state !== value.state) next.nodes = layout(processes);
  return next;
}

const reporting = p => p.state === "alive" && !p.error;
const showsRunning = link => link.state !== "down" || link.calling;

/**
 * Sets the field "heard" of the servers that another server still hears from over a broken link, and the field "behind"
 * of the servers whose replicas are not in sync.
 */
function marked(processes) {
  const heard = new Set(processes.filter(reporting).flatMap(p => p.links ?? []).filter(showsRunning).map(l => l.peer));
  const behind = new Set(lagsOf(processes).map(l => l.addr));
  return processes.map(p => (!!p.heard === heard.has(p.addr) && !!p.behind === behind.has(p.addr) ? p
    : { ...p, heard: heard.has(p.addr), behind: behind.has(p.addr) }));
}

/** The servers that are behind, each with the numbers of records that all owners have copied to it and have left. */
export function lagsOf(processes) {
  const sums = new Map();
  for (const { addr, copied, left } of processes.filter(reporting).flatMap(p => p.replication?.behind ?? [])) {
    const sum = sums.get(addr) ?? { copied: 0, left: 0 };
    sums.set(addr, { addr, copied: sum.copied + Number(copied), left: sum.left + Number(left) });
  }
  return [...sums.values()].sort(byAddress);
}

/** A server keeps its color while others come and go. A new server gets the first unused color. */
function colored(old, processes) {
  // Slots beyond the palette are reassigned, so that servers have distinct colors when a large ring shrinks.
  const slots = new Map(processes.filter(p => old.get(p.id) < colors).map(p => [p.id, old.get(p.id)]));
  const taken = new Set(slots.values());
  for (const p of [...processes].sort(byAddress)) {
    if (slots.has(p.id)) continue;
    let slot = 0;
    while (taken.has(slot)) slot++;
    taken.add(slot);
    slots.set(p.id, slot);
  }
  return slots;
}

/** A server's color, 0 to 7, or null if the ring has too many servers for colors. */
export const colorOf = (state, id) => (state.processes.length > colors ? null : (state.slots.get(id) ?? 0) % colors);

/**
 * All virtual nodes in ring order, each with its position and the size of its key range, in turns of the circle. A
 * server that is down owns nothing, whatever it last reported.
 */
function layout(processes) {
  const nodes = processes.flatMap(p => p.nodes.map(n => ({
    ...n, serving: n.serving && !gone.has(p.state), inSync: n.settled && !n.degraded, process: p.id, at: turn(n.id),
  })));
  nodes.sort((a, b) => a.at - b.at);
  let before = nodes.findLast(n => n.serving)?.at;
  for (const n of nodes) {
    if (!n.serving) continue;
    n.size = (n.at - before + 1) % 1 || 1;
    before = n.at;
  }
  return nodes;
}

/** The position of a ring ID, as a fraction of a turn clockwise from the top. */
export const turn = id => parseInt(id.slice(0, 12), 16) / 16 ** 12;

function flow(state, e) {
  const { sent = 0, received = 0, bytes = 0 } = e; // events omit counts that are zero
  const here = addressOf(state, e.p), sends = Number(sent) >= Number(received);
  const [from, to] = sends ? [here, e.addr] : [e.addr, here], records = sends ? sent : received;
  const others = state.flows.filter(f => f.at > e.at - flowing && (f.from !== from || f.to !== to));
  return [...others, { from, to, records, bytes, at: e.at }];
}

/** The transfers in progress at the given time, which is read from the server's clock. */
export const flowsAt = (state, now) => state.flows.filter(f => f.at > now - flowing);

/**
 * The broken links that the given servers currently report, each with its server in the field "from". A link to a
 * server that is simply down is left out, because that server's state already says so.
 */
export function linksOf(state, servers = state.processes) {
  const running = new Set(state.processes.filter(reporting).map(p => p.addr));
  return servers.filter(reporting).flatMap(from => (from.links ?? []).map(l => ({ ...l, from })))
    .filter(l => showsRunning(l) || running.has(l.peer));
}

export const addressOf = (state, id) => state.processes.find(p => p.id === id)?.addr ?? id.slice(0, 8);

const collator = new Intl.Collator("en", { numeric: true });
export const byAddress = (a, b) => collator.compare(a.addr, b.addr);

/**
 * A server's state as one word, for which signs.js has an icon, a color and a label. A server that failed its last
 * status request never counts as healthy.
 */
export function standing(p) {
  if (p.heard && p.error && p.state !== "left" && p.state !== "stopped") return "unreachable";
  if (p.state === "dead" || p.state === "left" || p.state === "stopped") return p.state;
  if (p.state === "unknown" || p.error || !p.seen) return "unknown";
  if (!p.ready) return "joining";
  if (p.restoring) return "refusing";
  if (p.store_error || p.clock_error || p.closed?.length || p.replication?.ownerless_share) return "refusing";
  // Routine comparisons do not count, but an earlier version does not tell them apart from copies.
  const r = p.replication, syncing = r ? r.incoming_share + r.outgoing_share : p.repair.comparing + p.repair.behind;
  return p.behind || syncing > 0 ? "copying" : "alive";
}
