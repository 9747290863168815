// Which node holds the slots of each entity type and the children of each distributed supervisor.

import { firstPlacement, sum, usePage } from '../data.js';
import { count, time } from '../format.js';
import { html } from '../html.js';
import { useRef } from '../render.js';
import { go, toView } from '../route.js';
import { Bar } from '../parts/chart.js';
import { Cluster, itemsByNode } from '../parts/cluster.js';
import { Choice, Coverage, Empty, Link, NodeLink } from '../parts/common.js';

const HOLDERS_MAX = 50;
const NAMES_MAX = 100;

export function Placement() {
  const { moment, route } = usePage();
  const all = moment.placement;
  // The view keeps its first choice, so that it does not jump when a problem begins or ends.
  const opened = useRef();
  opened.current ??= firstPlacement(moment)?.supervisor;
  const chosen = route.of ?? opened.current;
  const placement = all.find(({ supervisor }) => supervisor === chosen) ?? firstPlacement(moment);
  if (!placement) {
    return html`
      <${Empty} title="Nothing is placed">
        Entities and the children of a <code>DistributedSupervisor</code> appear here.
      <//>`;
  }
  const { supervisor, name, is_entity, holders, unlisted } = placement;
  const total = holders.length + unlisted;
  const unit = is_entity ? 'Slots' : 'Children';
  const label = (it) =>
    it.supervisor === moment.troubled_placement
      ? html`${it.name} <span class="pill">problem</span>`
      : it.name;
  return html`
    <div class="toolbar">
      <${Choice} label="Supervisor" value=${supervisor} onChange=${(of) => go({ of })}
        options=${all.map((it) => [it.supervisor, label(it)])} />
      <p>
        ${unlisted > 0 && `The first ${count(holders.length)} of ${count(total)} children`}
        ${
          is_entity &&
          html`
          <${Link} class="link" to=${toView('processes', { filter: `${name}/`, sort: 'rate' })}>
            Find a key, or the busiest ones
          <//>`
        }
      </p>
      <${Coverage} />
    </div>
    <${Cluster} placement=${placement} />
    <div class="columns">
      <section><h2>Holders</h2><${Holders} placement=${placement} unit=${unit} /></section>
      <section><h2>Latest moves</h2><${Moves} moves=${placement.moves} unit=${unit} /></section>
    </div>`;
}

function Holders({ placement, unit }) {
  const { nodes } = usePage().moment;
  const { is_entity, holders, sizes, ids } = placement;
  const rows = [...itemsByNode(placement)].sort(([, a], [, b]) => b.length - a.length);
  const contents = (id, items) => {
    if (!is_entity) return listOf(items.map((item) => ids[item]));
    const isKnown = nodes.some((node) => node.id === id && node.lists);
    return isKnown ? count(sum(items.map((item) => sizes[item]))) : '–';
  };
  const kind = is_entity ? 'number' : 'names';
  return html`
    <div class="card list holders"><table>
      <thead><tr>
        <th>Node</th><th class="medium plot">Share</th><th class="number">${unit}</th>
        <th class=${kind}>${is_entity ? 'Entities' : 'Names'}</th>
      </tr></thead>
      <tbody>
        ${rows.slice(0, HOLDERS_MAX).map(
          ([id, items]) => html`
          <tr key=${id} class="${!id && 'warning'}">
            <td>${id ? html`<${NodeLink} id=${id} />` : 'No node'}</td>
            <td class="medium"><${Bar} share=${items.length / holders.length} /></td>
            <td class="number">${count(items.length)}</td>
            <td class=${kind}>${contents(id, items)}</td>
          </tr>`,
        )}
      </tbody>
    </table></div>
    ${
      rows.length > HOLDERS_MAX &&
      html`
      <p class="legend">The ${HOLDERS_MAX} largest of ${count(rows.length)} holders</p>`
    }`;
}

function listOf(names) {
  const listed = names.slice(0, NAMES_MAX).join(', ');
  const more = names.length - NAMES_MAX;
  return more > 0 ? `${listed} and ${count(more)} more` : listed;
}

const Moves = ({ moves, unit }) => html`
  <div class="card list moves">
    <table>
      <thead><tr>
        <th>Seen at</th><th>From</th><th>To</th><th class="number">${unit}</th>
      </tr></thead>
      <tbody>
        ${moves.map(
          (move) => html`
          <tr>
            <td><time>${time(move.time)}</time></td>
            <td><${NodeLink} id=${move.from} /></td>
            <td><${NodeLink} id=${move.to} /></td>
            <td class="number">${count(move.count)}</td>
          </tr>`,
        )}
        ${moves.length === 0 && html`<tr><td class="soft" colspan="4">Nothing has moved.</td></tr>`}
      </tbody>
    </table>
  </div>`;
