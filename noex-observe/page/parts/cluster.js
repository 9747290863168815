// The cluster diagram: a box for each node, with a square for each child or slot that it holds. And
// the versions of the nodes.

import { brokenPaths, nodeLevel, selectedPeers, usePage } from '../data.js';
import { bytes, capital, count, millis, percent, rate, short, time, words } from '../format.js';
import { html } from '../html.js';
import { toNode } from '../route.js';
import { Link, Mark, NodeLink, useWidth } from './common.js';
import { NodeMap } from './node-map.js';
import { Squares, fit, shades } from './squares.js';

// The maximum number of nodes that are drawn as boxes. Larger clusters get a small square per node.
const BOXES_MAX = 24;

// The maximum number of nodes for which connections are drawn as lines. In larger clusters, only
// the peers of the selected node are marked.
const WIRED_MAX = 5;

// The maximum number of nodes that are named next to a version.
const NAMED_MAX = 5;

// Sizes in pixels. They must match the layout in `pictures.css`.
const GAP = 12;
const PADDING = 26;
const BOX_MIN = 150;
const WIRE_STEP = 18;

export function Cluster({ placement }) {
  const { nodes } = usePage().moment;
  const [ref, width] = useWidth();
  const Picture = nodes.length > BOXES_MAX ? NodeMap : Boxes;
  return html`
    <section ref=${ref} class="cluster" aria-label="Nodes">
      ${width > 0 && html`<${Picture} nodes=${nodes} width=${width} placement=${placement} />`}
    </section>`;
}

// Returns a map from each node id to the indexes of the children or slots that the node holds.
export const itemsByNode = ({ holders, nodes }) =>
  Map.groupBy(holders.keys(), (item) => nodes[holders[item]]);

function Boxes({ nodes, width, placement }) {
  const rows = Math.ceil(nodes.length / Math.max(3, Math.floor(width / BOX_MIN)));
  const columns = Math.ceil(nodes.length / rows);
  const box = (width - (columns - 1) * GAP) / columns;
  const tones = placement ? tonesByNode(placement, nodes) : new Map();
  const capacity = Math.max(0, ...nodes.map(({ id }) => tones.get(id)?.length ?? 0));
  const grid = fit(capacity, box - PADDING, Math.min(200, box) / rows);
  const hasWires = rows === 1 && nodes.length > 1 && nodes.length <= WIRED_MAX;
  return html`
    ${hasWires && html`<${Wires} nodes=${nodes} box=${box} />`}
    <div class="nodes" style=${{ gridTemplateColumns: `repeat(${columns}, minmax(0, 1fr))` }}>
      ${nodes.map(
        (node) => html`
        <${Box} key=${node.id} node=${node} tones=${tones.get(node.id) ?? []} grid=${grid} />`,
      )}
    </div>
    ${placement && html`<${Legend} ...${placement} />`}`;
}

function tonesByNode(placement, nodes) {
  const held = itemsByNode(placement);
  const moved = new Set(placement.moved);
  const shade = shades(placement.sizes);
  const tones = ({ id, lists }) => {
    // Only the node that holds a slot knows its size. Without that node's data, use the average
    // shade.
    const strength = (item) => (lists && placement.is_entity ? shade(placement.sizes[item]) : 1);
    const items = (held.get(id) ?? []).sort((a, b) => moved.has(a) - moved.has(b));
    return items.map((item) => `${strength(item)}${moved.has(item) ? ' moved' : ''}`);
  };
  return new Map(nodes.map((node) => [node.id, tones(node)]));
}

function Box({ node, tones, grid }) {
  const { id, state, reason, since, figures, share } = node;
  const hasShare = state === 'up' && share && share !== 'off';
  const [name, address] = id.split('@');
  const level = nodeLevel(node);
  const page = usePage();
  const isPeer = selectedPeers(page).has(id);
  const broken = brokenPaths(page.moment, node);
  const figure = (value, unit) => html`<span><b>${value}</b> ${unit}</span>`;
  return html`
    <${Link} class="card node ${state} ${level}" to=${toNode(id)} data-row>
      <strong><span>${name}</span>${level && html`<${Mark} level=${level} />`}</strong>
      ${hasShare && html`<small><span class="pill">share ${share}</span></small>`}
      <small>${isPeer && html`<span class="pill">connected</span> `}${address}</small>
      ${broken && html`<small class="toned" title=${broken}>${capital(broken)}</small>`}
      ${state === 'up' && html`<small title=${program(node)}>${program(node)}</small>`}
      ${
        state === 'up' &&
        html`
        <span class="node-figures">
          ${figure(short(figures?.processes ?? node.processes), 'processes')}
          ${figures && figure(percent(figures.cpu_percent), 'CPU')}
          ${figures && figure(rate(figures.message_rate), 'messages/s')}
          ${figures && figure(bytes(figures.memory_bytes), 'memory')}
        </span>`
      }
      ${
        state !== 'up' &&
        html`
        <span class="node-cause">
          <b class="toned">${capital(state)} ${state === 'left' ? 'at' : 'since'} ${time(since)}</b>
          <span>${capital(words(reason ?? 'no heartbeats'))}</span>
        </span>`
      }
      ${tones.length > 0 && html`<${Squares} tones=${tones} ...${grid} />`}
    <//>`;
}

// Draws the connections as lines above the boxes. Longer lines are drawn higher, so that they don't
// overlap.
function Wires({ nodes, box }) {
  const wires = [];
  let lanes = 1;
  for (let distance = 1; distance < nodes.length; distance++) {
    for (let first = 0; first + distance < nodes.length; first++) {
      const wire = connection(nodes[first], nodes[first + distance]);
      const inset = (box / 2) * (1 - distance / nodes.length) * 0.6;
      const style = {
        left: `${first * (box + GAP) + box / 2 + inset}px`,
        width: `${distance * (box + GAP) - 2 * inset}px`,
        height: `${(distance === 1 ? 1 : ++lanes) * WIRE_STEP}px`,
      };
      if (wire) wires.push({ ...wire, style });
    }
  }
  // Hidden from screen readers, because the panel of each node lists its connections in a table.
  return html`
    <div class="wires" style=${{ height: `${lanes * WIRE_STEP + 8}px` }} aria-hidden="true">
      ${wires.map(
        ({ level, text, style }) => html`
        <span class="wire ${level}" style=${style}><small>${text}</small></span>`,
      )}
    </div>`;
}

function connection(a, b) {
  const states = [a.state, b.state];
  if (!states.includes('up')) return null;
  if (states.includes('down')) return { level: 'failure', text: 'lost' };
  const cause = a.unreachable?.[b.id] ?? b.unreachable?.[a.id];
  if (cause) return { level: 'warning', text: `broken: ${words(cause)}` };
  if (states.includes('silent')) return { level: 'warning', text: 'silent' };
  const find = (from, to) => from.lists?.connections.find(({ peer }) => peer === to.id);
  const open = find(a, b) ?? find(b, a);
  return open && { text: open.round_trip_ms ? millis(open.round_trip_ms) : 'connected' };
}

const Legend = ({ name, is_entity, holders, moved }) => html`
  <p class="legend">
    <span>
      A square is one of ${count(holders.length)} ${is_entity ? 'slots' : 'children'} of ${name}
    </span>
    ${
      is_entity &&
      html`
      <span>${[0, 1, 2, 3].map((tone) => html`<i class="tone-${tone}" />`)} more entities</span>`
    }
    ${moved.length > 0 && html`<span><i class="tone-2 moved" /> moved in the last 2 minutes</span>`}
  </p>`;

const program = ({ versions }) => versions?.program ?? 'unknown version';

// Has a row for the program, for noex and for the format of each kind of state. If the nodes differ
// in a row, it says which of them have which value.
export function Versions({ nodes }) {
  const formats = nodes.flatMap((node) =>
    (node.versions?.formats ?? []).map(({ kind, format, writes }) => {
      const text = `format ${format}${writes === format ? '' : `, writes ${writes}`}`;
      return { kind, text, node };
    }),
  );
  const kinds = [...Map.groupBy(formats, ({ kind }) => kind)];
  const unknown = nodes.filter((it) => !it.versions).map((node) => ({ text: 'unknown', node }));
  const values = (name) =>
    nodes.map((node) => ({ text: node.versions?.[name] ?? 'unknown', node }));
  const rows = [
    ['Program', values('program')],
    ['noex', values('noex')],
    ...kinds.sort(([a], [b]) => a.localeCompare(b)).map(([kind, it]) => [kind, it.concat(unknown)]),
  ];
  return html`
    <section class="versions">
      <h3>Versions and formats</h3>
      <dl class="pairs">
        ${rows.map(
          ([name, all]) => html`
          <dt>${name}</dt><dd><${Values} all=${all} total=${nodes.length} /></dd>`,
        )}
      </dl>
    </section>`;
}

function Values({ all, total }) {
  const link = ({ node }, index) => [index > 0 && ', ', html`<${NodeLink} id=${node.id} />`];
  const names = (some) =>
    some.length > NAMED_MAX ? `${count(some.length)} nodes` : some.map(link);
  return [...Map.groupBy(all, ({ text }) => text)].map(
    ([text, some]) => html`
    <span>${text}${some.length < total && html` <small>on ${names(some)}</small>`}</span>`,
  );
}
