// Turns events into the lines of the event list. Reports of one incident from many nodes become a single line.
// Section numbers refer to Stoica et al., "Chord: a scalable peer-to-peer lookup protocol for Internet
// applications", IEEE/ACM Transactions on Networking 11(1), 2003.

import { duration, plural } from "chord/format.js";

const most = 200; // lines that are kept

const tally = (line, ...what) => (line.partial ? "at least " : "") + plural(...what);
const ranges = line => tally(line, line.nodes.size, "key range");
const brief = error => error.slice(error.lastIndexOf(": ") + 1).trim(); // the cause; the page shows all of it below
const about = e => e.process;
const reporter = e => e.p;

// For each kind of event: its subject (`of`), its text (`say`), an explanation, and the relevant section of the paper.
// Events of the same kind and subject that are at most `within` ms apart are merged into one line.
const kinds = {
  dead: {
    of: about, within: 60000, sign: "dead", say: l => `${l.addr} is not responding`,
    why: "The server failed gossip's liveness probes. It may have crashed, or be paused or partitioned. Each virtual "
      + "node keeps a list of its successors, so the ring routes around the server.",
    section: "IV-E.3, Failure and Replication",
  },
  alive: {
    of: about, within: 60000, sign: "alive", say: l => `${l.addr} is back`,
    ignore: (e, lines) => !lines.some(l => l.process === e.process), // "joined" reports a new server
    why: "The server contacted one member, and gossip spread the news. Gossip is only a hint: a virtual node is "
      + "accepted as a neighbor only after it has responded to an RPC.",
  },
  stopped: {
    of: about, within: 60000, sign: "stopped", say: l => `${l.addr} has shut down`,
    why: "The server announced its shutdown. Its keys are re-replicated only if it stays down, so a quick restart "
      + "causes no unnecessary copying.",
  },
  left: {
    of: about, within: 60000, sign: "left", say: l => `${l.addr} has left the ring`,
    why: "The server handed its records to their new owners and then notified its neighbors.",
    section: "IV-E.4, Voluntary Node Departures",
  },
  joined: {
    of: () => "", within: 10000, sign: "alive",
    say: l => (l.reporters.size === 1 ? `${l.by} joined with ${tally(l, l.nodes.size, "virtual node")}`
      : `${tally(l, l.reporters.size, "server")} joined with ${plural(l.nodes.size, "virtual node")}`),
    why: "A new virtual node takes over the keys between its predecessor and itself. No other keys change owner. A "
      + "server has several virtual nodes to even out its share of the keys.",
    section: "IV-B, Consistent Hashing; IV-E.1, Node Joins and Stabilization",
  },
  neighbors: {
    of: () => "", within: 2000, sign: "ring",
    say: l => `The ring stabilized${l.last > l.at ? ` in ${duration(l.last - l.at)}` : ""}: `
      + `${tally(l, l.nodes.size, "virtual node has", "virtual nodes have")} new neighbors`,
    why: "Each virtual node asks its successor for that node's predecessor, and so discovers any node that has joined "
      + "between them. If the successor does not respond, the next entry in the successor list replaces it.",
    section: "IV-E.1, Node Joins and Stabilization",
  },
  unreachable: {
    of: e => e.addr, within: 30000, sign: "unknown", say: l => `RPCs to ${l.addr} failed: ${brief(l.error)}`,
    why: "An RPC is tried up to three times before a virtual node is suspected, so one dropped message changes "
      + "nothing. If the node is still alive, the next round of stabilization restores it.",
    section: "IV-E.3, Failure and Replication",
  },
  owned: {
    of: () => "", within: 10000, sign: "ring",
    say: l => `${tally(l, l.nodes.size, "key range has", "key ranges have")} a new owner`,
    why: "Keys change owner when a server joins or fails. Before the new owner serves them, a majority of their "
      + "replicas promise to reject earlier owners, and the new owner fetches their latest records. Two owners "
      + "therefore never accept conflicting writes.",
  },
  closed: {
    of: () => "closed", within: 10000, sign: "refusing",
    say: l => `Quorum lost for ${ranges(l)}` + (l.missed?.length ? `: no response from ${l.missed.join(", ")}` : ""),
    why: "Reads and writes need a majority of a key's replicas, so the two sides of a network partition cannot "
      + "diverge. The keys become available again as soon as enough replicas return.",
  },
  opened: {
    of: () => "opened", within: 10000, sign: "alive",
    say: l => `${tally(l, l.nodes.size, "key range is", "key ranges are")} available again`,
    why: "A majority of the replicas is reachable again, or the ring has continued without the missing replicas "
      + "because of chord recover or --forget-dead.",
  },
  held: {
    of: () => "", within: 10000, sign: "stopped",
    say: l => `Re-replication of ${ranges(l)} postponed by up to ${duration(l.most.held_ms)}`,
    why: "A server that holds replicas of these keys is down and may return. The keys are under-replicated in the "
      + "meantime. To re-replicate them now, run chord repair.",
  },
  settled: {
    of: () => "", within: 10000, sign: "alive",
    say: l => `Replicas are in sync for ${ranges(l)}`,
    why: "After every membership change, the owner of a key range compares hashes with each replica and sends only "
      + "the records that differ. The Chord paper does not specify how to replicate data.",
    section: "IV-E.3, Failure and Replication",
  },
  compared: {
    of: e => e.addr, within: 30000, sign: "unknown",
    ignore: e => !e.error, say: l => `Repair with ${l.addr} failed: ${brief(l.error)}`,
    why: "The repair is retried until it succeeds. Until then, that replica may be out of sync.",
  },
  moved: {
    of: () => "", within: 5000, sign: "copying", ignore: e => !(Number(e.sent ?? 0) + Number(e.received ?? 0)),
    say: l => `${tally(l, Math.max(l.sum.sent, l.sum.received), "record")} copied between servers`,
    why: "A replica was missing records. Repair copies them in small batches and gives priority to client requests.",
  },
  dropped: {
    of: () => "", within: 10000, sign: "copying", ignore: e => !Number(e.records ?? 0),
    say: l => `${tally(l, l.sum.records, "record")} removed from former replicas`,
    why: "A server deletes records that it is no longer responsible for, once all their current replicas have "
      + "confirmed that they store them.",
  },
  clock: {
    of: reporter, within: 60000, sign: "refusing",
    say: l => `${l.by} rejected a write timestamped ${duration(l.most.ahead_ms)} in the future`,
    why: "Versions are based on timestamps, so a server rejects records that are too far ahead of its own clock. "
      + "Either the sender's or the receiver's clock is wrong.",
  },
  violation: {
    of: reporter, within: 60000, sign: "dead",
    say: l => `${l.by} detected a violated ring invariant: ${l.error}`,
    why: "The cause is a bug or a malicious peer. Please report it and attach the server's log.",
  },
};

/**
 * The lines, newest first, after one more event. addressOf names the server that reports it. If events up to the time
 * completeAfter may be missing, the counts of a line that could have included them are lower bounds.
 */
export function tell(lines, e, addressOf, completeAfter = -Infinity) {
  const kind = kinds[e.k];
  if (!kind || kind.ignore?.(e, lines)) return lines;
  const of = kind.of(e);
  // A server that fails, returns and fails again gets a new line each time.
  const i = lines.findIndex(l => l.of === of && (l.k === e.k || (of && kind.of === about && kinds[l.k].of === about)));
  const old = lines[i]?.k === e.k && e.at - lines[i].last <= kind.within ? lines[i] : null;
  const line = {
    ...(old ?? { id: e.seq, at: e.at, nodes: new Set(), reporters: new Set(), sum: {}, most: {} }), ...without(e), of,
    last: Math.max(e.at, old?.last ?? 0), by: addressOf(e.p),
    partial: old?.partial || e.at - kind.within <= completeAfter,
  };
  line.reporters = new Set(line.reporters).add(e.p);
  if (e.node) line.nodes = new Set(line.nodes).add(e.node);
  line.sum = merged(line.sum, e, (a, b) => a + b);
  line.most = merged(line.most, e, Math.max);
  // Servers are polled in turn, so their events do not arrive in the order of their times.
  return old ? lines.with(i, line) : [line, ...lines].sort((a, b) => b.at - a.at).slice(0, most);
}

const without = ({ at, seq, ...rest }) => rest;
const counted = ["sent", "received", "bytes", "records", "held_ms", "ahead_ms"];

function merged(old, e, how) {
  const result = { ...old };
  for (const name of counted) result[name] = how(old[name] ?? 0, Number(e[name] ?? 0)); // events omit zeros
  return result;
}

/** A line in words: what happened, why, the section of the paper (or none), and the sign that goes with it. */
export function words(line) {
  const { say, why, section, sign } = kinds[line.k];
  return { what: say(line).replace(/^at least/, "At least"), why, section, sign };
}
