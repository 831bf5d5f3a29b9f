// The frame around the pages: navigation, search, keyboard shortcuts, and the banner for a lost connection.
import { render } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { login } from "chord/api.js";
import { toBase64url, utf8 } from "chord/bytes.js";
import { inDatabase } from "chord/database.js";
import { clock, sentence } from "chord/format.js";
import { html } from "chord/html.js";
import { KeyPage } from "chord/key-page.js";
import { KeysPage } from "chord/keys-page.js";
import { follow } from "chord/live.js";
import { Command } from "chord/parts.js";
import { ProcessPage } from "chord/process-page.js";
import { RepairPage } from "chord/repair-page.js";
import { RingPage } from "chord/ring-page.js";
import { begin } from "chord/state.js";
import { TopPage } from "chord/top-page.js";
import { TourPage } from "chord/tour-page.js";

const pages = [
  { name: "Ring", at: /^$/, href: "#/", page: RingPage },
  { name: "Keys", at: /^keys(?:\/([\w-]*))?$/, href: "#/keys", page: KeysPage },
  { name: "Top", at: /^top$/, href: "#/top", page: TopPage },
  { name: "Repair", at: /^repair$/, href: "#/repair", page: RepairPage },
  { name: "Tour", at: /^tour$/, href: "#/tour", page: TourPage, dev: true },
  { below: "Keys", at: /^key\/([\w-]+)$/, page: KeyPage },
  { below: "Ring", at: /^process\/(\w+)$/, page: ProcessPage },
];

const marks = { ok: "", note: "", soon: "! ", now: "✕ " };

function App() {
  const [state, setState] = useState(begin), [now, setNow] = useState(Date.now()), [route, setRoute] = useState(here);
  useEffect(() => follow(setState), []);
  useEffect(() => {
    const timer = setInterval(() => !document.hidden && setNow(Date.now()), 1000);
    const go = () => {
      if (token()) return location.reload(); // a new link, opened in the same tab
      setRoute(here());
      scrollTo(0, 0);
    };
    addEventListener("hashchange", go);
    return () => {
      clearInterval(timer);
      removeEventListener("hashchange", go);
    };
  }, []);
  useEffect(() => document.querySelector("main h1")?.focus({ preventScroll: true }), [route]);
  const mark = state.lost ? "? " : marks[state.severity] ?? "";
  useEffect(() => { document.title = `${mark}chord`; }, [mark]);
  const [path, query] = route.split("?"), db = encodeURIComponent(new URLSearchParams(query).get("db") || 0);
  const at = pages.find(p => p.at.test(path)) ?? pages[0];
  return html`
    <${Head} state=${state} at=${at} db=${db} />
    <main>
      ${state.lost && html`<${Lost} lost=${state.lost} known=${state.known} />`}
      ${!state.known && !state.lost && html`<p class="soft">Loading…</p>`}
      ${state.known && html`
        <div class=${state.lost ? "old" : ""}>
          <${at.page} key=${route} state=${state} now=${now + state.skew} args=${at.at.exec(path) ?? []} db=${db} />
        </div>`}
    </main>
    <${Foot} state=${state} />`;
}

const token = () => /^#token=([^&]+)/.exec(location.hash)?.[1];
const here = () => location.hash.replace(/^#\/?/, "");

function Head({ state, at, db }) {
  const field = useRef(), help = useRef();
  useEffect(() => {
    const key = e => {
      if (e.ctrlKey || e.metaKey || e.altKey || e.target.closest?.("input, textarea, select")) return;
      if (e.key === "/") field.current.focus();
      else if (e.key === "?") help.current.showModal();
      else return;
      e.preventDefault();
    };
    addEventListener("keydown", key);
    return () => removeEventListener("keydown", key);
  }, []);
  const find = e => {
    e.preventDefault();
    const text = field.current.value, process = state.processes.find(p => p.addr === text || p.id === text);
    if (!text) return;
    location.hash = process ? `#/process/${process.id}` : inDatabase(`#/key/${toBase64url(utf8(text))}`, db);
    field.current.value = "";
  };
  const label = db === "0" ? "Find a key or server" : `Find in database ${db}`;
  const current = p => (p === at ? "page" : p.name === at.below ? "true" : undefined);
  return html`
    <header>
      <a class="brand" href="#/">chord</a>
      <nav aria-label="Pages">${pages.filter(p => p.name && (!p.dev || state.dev)).map(p => html`
        <a href=${p.page === KeysPage ? inDatabase(p.href, db) : p.href} aria-current=${current(p)}>${p.name}</a>`)}
      </nav>
      <form role="search" onSubmit=${find}>
        <input ref=${field} type="search" list="addresses" placeholder=${label}
          aria-label=${label} autocomplete="off" spellcheck=${false} /><kbd aria-hidden="true">/</kbd>
        <datalist id="addresses">${state.processes.map(p => html`<option value=${p.addr} />`)}</datalist>
      </form>
      <dialog ref=${help} aria-label="Keyboard shortcuts">
        <h2>Keyboard shortcuts</h2>
        <dl>
          <dt>/</dt><dd>Find a key or server</dd>
          <dt>← →</dt><dd>Select the previous or next server in the ring diagram</dd>
          <dt>Enter</dt><dd>Open the selected server</dd>
          <dt>?</dt><dd>Show this help</dd>
        </dl>
        <form method="dialog"><button>Close</button></form>
      </dialog>
    </header>`;
}

/** The banner for a server that does not respond or denies access. */
function Lost({ lost, known }) {
  const { status, message, hint } = lost.failure;
  if (status === 401 || status === 403) {
    return html`
      <section class="lost" role="alert">
        <h1 tabindex="-1">${sentence(message)}</h1>
        <p>${hint}</p>
        ${status === 401 && html`<${Command} text="chord dashboard" />`}
      </section>`;
  }
  const silent = "The server that hosts this dashboard is down or unreachable.";
  return html`
    <section class="lost" role="alert">
      <h1 tabindex="-1">No response from ${location.host} since ${clock(lost.since)}.</h1>
      <p>${status ? sentence(message) : silent}
        ${known && " The last known state is shown below."} This page reconnects automatically.</p>
    </section>`;
}

function Foot({ state }) {
  const own = state.processes.find(p => p.id === state.self);
  return html`
    <footer>
      ${own && html`
        <span>Served by ${own.addr}, version ${own.version}. Replication factor ${own.replicas},
          write quorum ${own.write_quorum}, read quorum ${own.read_quorum}.</span>`}
      <nav aria-label="Endpoints">
        <a href="api/v1/ring">API</a>
        <a href="metrics">metrics</a>
        <a href="readyz?verbose">health</a>
        <a href="debug/pprof/">profiles</a>
      </nav>
    </footer>`;
}

const link = token();
if (link) {
  history.replaceState(null, "", "#/"); // keep the one-time token out of the address bar
  await login(link).catch(() => {}); // the first API request reports the failure
}
render(html`<${App} />`, document.body);
