// A virtual node's finger table, as a table and drawn on the ring. Pointing at a row highlights it in both.
import { useState } from "preact/hooks";
import { arc, band, bow, edge, middle, point, ring } from "chord/circle.js";
import { html } from "chord/html.js";
import { Id } from "chord/parts.js";
import { turn } from "chord/state.js";

const sources = { successor: "successor", finger: "finger", self: "self", missing: "missing" };

const rowsOf = r => (r.first === r.last ? `${r.first}` : `${r.first}–${r.last}`);

/** The share of the ring that a run's interval covers. Row i begins 2^(i-1) after the node, in a ring of 2^160. */
const sizeOf = r => 2 ** (r.last - 160) - 2 ** (r.first - 161);

/** n is a virtual node with its finger_table, and nodes lists all virtual nodes of the ring. */
export function Fingers({ n, nodes }) {
  const [chosen, choose] = useState(0);
  if (!n.finger_table.length) return null;
  const row = r => ({
    key: r.first, class: `${r.source} ${chosen === r.first ? "on" : ""}`,
    onMouseEnter: () => choose(r.first), onMouseLeave: () => choose(0),
  });
  return html`
    <div class="columns fingers">
      <${Drawing} n=${n} nodes=${nodes} row=${row} />
      <div>
        <div class="scroll"><table aria-label="Finger table">
          <thead><tr><th>i</th><th>Start</th><th class="wide">Interval</th><th>Node</th><th>Source</th></tr></thead>
          <tbody>${n.finger_table.map(r => html`
            <tr ...${row(r)}>
              <td>${rowsOf(r)}</td>
              <td><${Id} of=${r.start} /></td>
              <td class="wide">[<${Id} of=${r.start} />, <${Id} of=${r.end} />)</td>
              <td>${r.node && html`<${Id} of=${r.node.id} /> <span class="soft wide">${r.node.addr}</span>`}</td>
              <td><span class="dot" />${sources[r.source]}</td>
            </tr>`)}
          </tbody>
        </table></div>
        <p class="soft">Row i starts 2<sup>i−1</sup> positions after this virtual node, and points to the first virtual
          node at or after that start that this one knows. Rows with the same node are folded. The successor list
          fills the first rows. In the drawing, shaded segments are the intervals, and curves lead to their nodes.</p>
        <cite>Chord paper, section IV-D, Scalable Key Location</cite>
      </div>
    </div>`;
}

function Drawing({ n, nodes, row }) {
  const self = turn(n.id), table = n.finger_table;
  const dot = (kind, at, r) => {
    const [cx, cy] = point(at, ring);
    return html`<circle class=${kind} cx=${cx} cy=${cy} r=${r} />`;
  };
  // The rows' labels go outside the ring, where no curve crosses them. The node's name is written on its marker.
  const [selfX, selfY] = point(self, ring);
  const label = (at, text) => {
    const [x, y] = point(at, ring + 34);
    const aside = 5 * text.length * Math.sin(2 * Math.PI * at); // keeps a long label clear of the ring
    return html`<text x=${x + aside} y=${y + 6}>${text}</text>`;
  };
  const pointing = r => r.node && r.node.id !== n.id;
  return html`
    <div class="picture"><svg viewBox="-60 0 760 640" role="img" aria-label="The finger table on the ring">
      <circle class="track" cx=${middle} cy=${middle} r=${ring} stroke-width=${band} />
      ${table.map(r => html`
        <g ...${row(r)}>
          <title>${`i = ${rowsOf(r)}`}</title>
          <path class="interval" d=${arc(turn(r.end), sizeOf(r), ring)} />
          <path class="edge" d=${edge(turn(r.start))} />
          ${pointing(r) && html`<path class="pointer" d=${bow(self, ring, turn(r.node.id), ring, 0.6)} />`}
          ${sizeOf(r) > 0.03 && label(turn(r.end) - sizeOf(r) / 2, rowsOf(r))}
        </g>`)}
      ${nodes.map(m => m.serving && dot("member", m.at, nodes.length > 200 ? 1.5 : 3.5))}
      ${table.filter(pointing).map(r => dot(`target ${r.source}`, turn(r.node.id), 8))}
      <g class="hop"><circle cx=${selfX} cy=${selfY} r="14" /><text x=${selfX} y=${selfY + 5}>n</text></g>
    </svg></div>`;
}
