// Keeps the page's state up to date: loads the ring, follows its events, and reloads after a lost connection. A hidden
// tab sends no requests.
import { get, stream } from "chord/api.js";
import { apply, begin, load } from "chord/state.js";

const hiddenFor = 5000; // browsers allow six connections to a server, over all tabs
const redraw = 200;

/**
 * Calls show(state) after each change, at most five times a second. While the server is unreachable, state.lost is
 * {since, failure}, and the rest of the state is the last known one.
 */
export function follow(show) {
  let state = begin(), later = 0, hidden = 0, connection = new AbortController();
  const set = next => {
    state = next;
    later ||= setTimeout(() => {
      later = 0;
      show(state);
    }, redraw);
  };
  document.addEventListener("visibilitychange", () => {
    clearTimeout(hidden);
    if (document.hidden) hidden = setTimeout(() => connection.abort(), hiddenFor);
  });
  const wait = ms => new Promise(done => setTimeout(done, ms));
  const seen = () => new Promise(done => {
    if (!document.hidden) return done();
    document.addEventListener("visibilitychange", done, { once: true });
  });
  const run = async () => {
    for (let tries = 0; ;) {
      await seen();
      connection = new AbortController();
      try {
        const ring = await get("ring", { signal: connection.signal });
        set({ ...load(state, ring), skew: ring.at - Date.now() });
        tries = 0;
        await stream("events", state.seq, connection.signal, event => {
          if (event.k === "reset") connection.abort();
          else set(apply(state, event));
        });
        throw new Error("the server closed the connection");
      } catch (failure) {
        if (connection.signal.aborted) continue;
        set({ ...state, lost: state.lost ?? { since: Date.now(), failure } });
        await wait(Math.min(500 * 2 ** tries++, 5000));
      }
    }
  };
  run();
}
