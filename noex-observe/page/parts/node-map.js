// The diagram for a large cluster: one square for each node, sorted by name.

import { brokenPaths, nodeLevel, selectedPeers, usePage } from '../data.js';
import { count, plural, words } from '../format.js';
import { html } from '../html.js';
import { useState } from '../render.js';
import { go, toNode } from '../route.js';
import { Squares, fit, shades } from './squares.js';

const HEIGHT_MAX = 340;

export function NodeMap({ nodes, width }) {
  const [marked, setMarked] = useState(null);
  const grid = fit(nodes.length, width, HEIGHT_MAX);
  const { columns, pitch } = grid;
  const shade = shades(nodes.map(({ processes }) => processes));
  const tones = nodes.map((node) => nodeLevel(node) ?? shade(node.processes));
  const page = usePage();
  const peers = selectedPeers(page);
  const framed = [...nodes.keys()].filter(
    (index) => index === marked || peers.has(nodes[index].id),
  );
  const mark = (index) => setMarked(Math.max(0, Math.min(nodes.length - 1, index)));
  const open = (index) => nodes[index] && go(toNode(nodes[index].id));
  const indexAt = ({ offsetX, offsetY }) =>
    Math.floor(offsetY / pitch) * columns + Math.floor(offsetX / pitch);
  const press = (event) => {
    const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -columns, ArrowDown: columns }[event.key];
    if (event.key === 'Enter') open(marked);
    if (!step) return;
    event.preventDefault();
    mark(marked == null ? 0 : marked + step);
  };
  return html`
    <div class="node-map" role="application" tabindex="0" onKeyDown=${press}
      aria-label="${count(nodes.length)} nodes. The arrow keys move, and Enter opens a node."
      onPointerMove=${(event) => mark(indexAt(event))} onPointerLeave=${() => setMarked(null)}
      onClick=${(event) => open(indexAt(event))}>
      <${Squares} tones=${tones} framed=${framed} ...${grid} />
    </div>
    <p class="legend" aria-live="polite">${describe(page.moment, nodes[marked])}</p>`;
}

function describe(moment, node) {
  if (!node) return 'A square is a node. Stronger means more processes. Open one to see its peers.';
  const { id, state, reason, processes } = node;
  const detail = reason ? words(reason) : plural(processes, 'process', 'processes');
  return `${id}: ${state}, ${brokenPaths(moment, node) ?? detail}`;
}
