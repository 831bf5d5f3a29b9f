// The ring diagram, as a list box of servers. Up to eight servers each get a color. A larger ring is drawn with labels
// instead of colors.
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { shortNames } from "chord/circle.js";
import { html } from "chord/html.js";
import { LargeRing } from "chord/large-ring.js";
import { open } from "chord/servers.js";
import { SmallRing } from "chord/small-ring.js";
import { colors } from "chord/state.js";

const steps = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 };

/**
 * selected is a server's ID, and select(id) is called to change it. mark highlights a key: {at, holders}, where holders
 * lists the IDs of its servers, owner first. hops lists the steps of a lookup; see stepsOf in trace.js.
 */
export function Picture({ state, selected, select, mark, hops = [], now }) {
  const { processes } = state, frame = useRef(), width = useWidth(frame);
  const names = useMemo(() => shortNames(processes), [processes.map(p => p.addr).join()]);
  const keys = e => {
    const i = processes.findIndex(p => p.id === selected), step = steps[e.key];
    if (step && processes.length) select(processes.at((i + step + (i < 0 && step < 0)) % processes.length).id);
    else if (e.key === "Enter" && selected) open(selected);
    else if (e.key === "Escape") select(null);
    else return;
    e.preventDefault();
  };
  const Ring = processes.length <= colors ? SmallRing : LargeRing;
  return html`
    <div class="picture" role="listbox" tabindex="0" onKeyDown=${keys} ref=${frame}
      aria-label="Servers in the ring. Use the arrow keys to select a server and Enter to open it."
      aria-activedescendant=${selected && `disc-${selected}`}>
      <${Ring} ...${{ state, names, selected, select, mark, hops, now, width }} />
    </div>`;
}

/** The width of an element in CSS pixels. */
function useWidth(ref) {
  const [width, set] = useState(640);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([{ contentRect }]) => contentRect.width > 0 && set(contentRect.width));
    observer.observe(ref.current);
    return () => observer.disconnect();
  }, []);
  return width;
}
