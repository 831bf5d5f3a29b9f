// The text beside the ring. Strings become text nodes only, so nothing in a recording can become markup.

const $ = id => document.getElementById(id);
const count = (n, noun) => `${n.toLocaleString("en")} ${noun}${n === 1 ? "" : "s"}`;
const rowsOf = run => (run.first === run.last ? `${run.first}` : `${run.first}–${run.last}`);
const milliseconds = time => `${Math.round(time / 1000).toLocaleString("en")} ms`;

function clock(time) {
  const ms = Math.floor(time / 1000);
  return `${Math.floor(ms / 60000)}:${(ms % 60000 / 1000).toFixed(3).padStart(6, "0")}`;
}

function element(tag, attributes, ...children) {
  const e = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) e.setAttribute(name, value);
  e.append(...children);
  return e;
}

const span = (kind, ...children) => element("span", { class: kind }, ...children);

/** Replaces an element's children if they differ, and keeps the keyboard focus on the same button. */
function fill(parent, ...children) {
  const next = parent.cloneNode(false);
  next.append(...children);
  if (next.isEqualNode(parent)) return;
  const focused = parent.contains(document.activeElement) && JSON.stringify(document.activeElement.dataset);
  parent.replaceChildren(...next.childNodes);
  if (!focused) return;
  [...parent.querySelectorAll("button")].find(b => JSON.stringify(b.dataset) === focused)?.focus({ preventScroll: true });
}

function showHeader(model) {
  document.title = `${model.scenario} · replay`;
  $("title").textContent = model.scenario;
  const lookups = model.totalLookups === 0 ? "no lookups in the workload"
    : `${model.lookups.length.toLocaleString("en")} of ${count(model.totalLookups, "lookup")} recorded`;
  $("about").textContent = `seed ${model.seed} · checksum ${model.checksum} · ${lookups}`;
  const notices = [
    model.stride > 1 && `This ring is sampled: the page shows the events and pointers of about 1 in ${model.stride} nodes.`,
    model.end < model.runEnd && `The recording reached its size limit at ${clock(model.end)}; the run lasted ${clock(model.runEnd)}.`,
    model.violation && `A check failed: ${model.violation}`,
  ].filter(Boolean);
  Object.assign($("notice"), { textContent: notices.join(" "), hidden: notices.length === 0 });
}

function showHealth(model) {
  const { live, wrong } = model.judge();
  const verdict = wrong.length ? span("bad", `${count(wrong.length, "successor pointer")} ${wrong.length === 1 ? "is" : "are"} wrong.`)
    : live.length ? span("good", "Every successor pointer is correct.") : "";
  fill($("health"), `${count(live.length, model.stride > 1 ? "sampled node" : "node")}. `, verdict);
}

const nodeButton = (model, node) =>
  element("button", { class: model.inRing(node) ? "name" : "name gone", "data-node": node }, model.name(node));

const statusText = ["has not started yet", "is joining", "is in the ring", "is paused", "has crashed", "has left"];

/** used is the node that the followed lookup asks next, if any. */
function showNode(model, node, table, used) {
  $("neighbors").hidden = !table;
  if (node < 0) {
    fill($("node-title"), "Finger table");
    return fill($("node"), element("p", { class: "soft" }, "Select a node on the ring to see its pointers."));
  }
  const id = value => element("span", { class: "id", title: hexOf(value) }, model.short(value));
  fill($("node-title"), `${model.servers[node]} at `, id(model.ids[node]), ` ${statusText[model.status(node)]}`);
  if (!table) {
    const why = model.isTracked[node] ? "A node has pointers only while it is in the ring." : "This node is not in the sample.";
    return fill($("node"), element("p", { class: "soft" }, why));
  }
  const names = field => model.list(node, field).flatMap(n => [" ", nodeButton(model, n)]);
  const next = model.owner(wrap(model.ids[node] + 1n));
  const remark = run => {
    if (run.node < 0) return span("wait", "missing");
    if (!model.inRing(run.node)) return span("bad", `${run.source}, gone`);
    const owner = model.owner(run.start);
    return owner === run.node ? run.source : span("wait", `${run.source}, skips ${model.name(owner)}`);
  };
  const cells = (tag, ...contents) => contents.map(c => element(tag, {}, ...[c].flat()));
  const row = run => element("tr", { class: run.node === used ? "used" : "" }, ...cells("td",
    rowsOf(run), id(run.start), ["[", id(run.start), ", ", id(run.end), ")"],
    run.node < 0 ? "" : [id(model.ids[run.node]), " ", nodeButton(model, run.node)], remark(run)));
  fill($("node"),
    element("p", {}, span("soft", "Predecessor"), ...names(PREDECESSOR),
      next === model.successor(node) ? "" : span("bad", ` · The successor should be ${model.name(next)}.`)),
    element("p", {}, span("soft", "Successors"), ...names(SUCCESSORS)),
    element("table", { id: "fingers", "aria-label": "Finger table" },
      element("thead", {}, element("tr", {}, ...cells("th", "i", "Start", "Interval", "Node", "Source"))),
      element("tbody", {}, ...table.map(row))),
    element("p", { class: "soft" }, "Row i starts at n + 2", element("sup", {}, "i−1"), ". Rows with the same node are folded.",
      " The source “successor” is the successor list."));
}

const viaText = { finger: "a finger", successor: "a successor list", gossip: "gossip", predecessor: "a predecessor pointer" };

/** A lookup asks a node again if the next hop that the node suggested does not answer. */
const sourceOf = h => (h.node === h.from ? ", asked again" : viaText[h.via] ? `, from ${viaText[h.via]}` : "");

function showLookup(model, l) {
  $("lookup").hidden = !l;
  if (!l) return;
  fill($("lookup-title"), `${model.name(l.from)} looks up `, span("id", model.short(l.id)));
  const done = l.hops.filter(h => h.end <= model.time).length;
  fill($("hops"), ...l.hops.map((h, i) => element("li", {},
    element("button", { "data-hop": i, class: i < done ? "" : "future", "aria-current": i === done - 1 },
      span("", h.number),
      span(h.answered ? "" : "bad", `${h.retry ? "Retry: " : ""}${model.name(h.node)} at `, span("id", model.short(model.ids[h.node])),
        sourceOf(h), h.answered ? "" : ", no answer"),
      span("", milliseconds(h.end - h.begin))))));
  fill($("outcome"), model.time < l.end ? span("soft", "In progress…") : span(...outcomeOf(model, l)));
}

/** Counts hops as the report does: an RPC without an answer is not a hop. */
function hopsOf(l) {
  const lost = l.hops.filter(h => !h.answered).length;
  return count(l.hops.length - lost, "hop") + (lost ? `, ${count(lost, "unanswered RPC")}` : "");
}

/** Returns the class and the text of a lookup's result. The model must be at the end of the lookup. */
function outcomeOf(model, l) {
  const cost = `${hopsOf(l)} and ${milliseconds(l.end - l.at)}`;
  if (l.owner < 0) return ["bad", `Failed after ${cost}.`];
  const found = model.name(l.owner), owner = model.stride === 1 ? model.owner(l.id) : -1; // a sample may lack the owner
  const other = owner >= 0 && owner !== l.owner ? ` The key belongs to ${model.name(owner)}.` : "";
  if (l.outcome === "wrong") {
    const why = model.inRing(l.owner) ? "is not the owner" : statusText[model.status(l.owner)];
    return ["bad", `Returned ${found}, which ${why}, after ${cost}.${other}`];
  }
  if (!other) return ["good", `Found the owner, ${found}, in ${cost}.`];
  return ["wait", `Returned ${found} after ${cost}.${other} The lookup counts as correct, because the key was changing`
    + " owners or its owner was unreachable."];
}

/** Returns the class and the text of an event. */
function describe(model, e) {
  const name = n => (n < 0 ? "none" : model.name(n));
  switch (e.kind) {
  case "successor":
    return ["", `${name(e.node)} changes its successor: ${name(e.from)} → ${name(e.to)}`];
  case "fault":
    return ["wait", `${e.fault.kind.replace(/-end$/, " ends")}${e.fault.note && `: ${e.fault.note}`}`];
  case "violation":
    return ["bad", "A check fails"];
  case "lookup": {
    const result = { done: "", wrong: ", wrong owner", failed: ", failed" }[e.outcome];
    return [e.outcome === "done" ? "route" : "bad", `${name(e.from)} looks up ${model.short(e.id)}: ${hopsOf(e)}${result}`];
  }
  }
  const [kind, verb] = {
    [JOINING]: ["", "starts to join"], [SERVING]: ["good", e.from === PAUSED ? "resumes" : "joins the ring"],
    [PAUSED]: ["wait", "is paused"], [CRASHED]: ["bad", "crashes"], [LEFT]: ["", "leaves"],
  }[e.to];
  return [kind, `${name(e.node)} ${verb}`];
}

/** Lists the events around the current time. */
function showEvents(model, events) {
  const past = search(events.length, i => events[i].at > model.time), size = 7;
  const first = Math.max(0, Math.min(past - 4, events.length - size));
  const items = events.slice(first, first + size).map((e, i) => element("li", {},
    element("button", { "data-event": first + i, class: first + i < past ? "" : "future", "aria-current": first + i === past - 1 },
      span("", clock(e.at)), span(...describe(model, e)))));
  fill($("events"), ...(items.length ? items : [element("li", { class: "soft" }, "The recording has no such events.")]));
}
