// The process list: the top processes by mailbox length, rate, memory or age, and a search over all
// processes.

import { listedNodes, matches, processLevel, sum, usePage, useQuery } from '../data.js';
import { bytes, count, poolBacklog, rate, span } from '../format.js';
import { html } from '../html.js';
import { useRef } from '../render.js';
import { go, toProcess } from '../route.js';
import { Bar } from '../parts/chart.js';
import { Choice, Coverage, Empty, Filter, Link, NodeChoice, OwnChoice } from '../parts/common.js';

// The maximum number of rows shown. Each node sends this many processes for each sort order.
const ROWS_MAX = 50;

// The pause between repeated searches, in milliseconds: the least one, and that for each process of
// the largest node. A search reads all processes, so large nodes are searched less often.
const SEARCH_PAUSE_MIN = 2000;
const SEARCH_PAUSE = 0.1;

const COLUMNS = [
  { name: 'mailbox', title: 'Mailbox', format: count },
  { name: 'rate', title: 'Messages/s', format: rate },
  { name: 'memory', title: 'Memory', format: bytes },
  { name: 'age', title: 'Age', format: span },
];

export function Processes() {
  const { route } = usePage();
  const { rows, total } = useRows();
  const sort = (COLUMNS.find(({ name }) => name === route.sort) ?? COLUMNS[0]).name;
  rows.sort((a, b) => rank(b, sort) - rank(a, sort) || b.rate - a.rate);
  const [body, shown] = useSteadyRows(rows);
  const top = rows[0] && rank(rows[0], sort);
  return html`
    <div class="toolbar">
      <${Filter} label="Name, key, type or pid" /><${NodeChoice} />
      <${Choice} label="Sort by" value=${sort} onChange=${(sort) => go({ sort })}
        options=${COLUMNS.map(({ name, title }) => [name, title])} />
      <${OwnChoice} />
      <p>${shown.length} of ${count(Math.max(total, shown.length))}</p>
      <${Coverage} />
    </div>
    <div class="card list processes">
      <table>
        <thead><tr>
          <th>Process</th><th class="place">Node</th>
          <th class="wide plot">Compared to the first</th>
          ${COLUMNS.map(
            ({ name, title }) => html`
            <th class="number ${name !== sort && 'medium'}"
              aria-sort=${name === sort ? 'descending' : null}>
              <${Link} to=${{ sort: name }}>${title}<//>
            </th>`,
          )}
        </tr></thead>
        <tbody ref=${body}>
          ${shown.map(
            (row) => html`
            <${Row} key=${row.pid} row=${row} sort=${sort} top=${top} />`,
          )}
        </tbody>
      </table>
      ${shown.length === 0 && html`<${Empty} title="No process found" />`}
    </div>`;
}

// Returns the value by which a row is sorted. A pool's queue ranks among the mailboxes with its
// whole backlog.
const rank = (row, sort) => (sort === 'mailbox' ? (row.pool_queue ?? row.mailbox) : row[sort]);

// Returns the rows and their total number. In the live view, the nodes apply the filter to all
// their processes. For a past time, only the recorded processes are filtered.
function useRows() {
  const page = usePage();
  const { at, filter, only, own } = page.route;
  const nodes = listedNodes(page);
  const search = useSearch(!at && filter && { text: filter, node: only });
  const found = !at && filter && search.parameters?.text === filter ? search.data : {};
  const lists = nodes.map((node) => {
    const isListed = (it) => filter || own || it.trouble || !it.name?.startsWith('noex.');
    const known = node.lists.processes.filter(
      (it) => isListed(it) && matches(page.route, it.name, it.server, it.pid),
    );
    const total = filter ? known.length : processCount(node);
    return { node, processes: known, total, ...found[node.id] };
  });
  return {
    rows: lists.flatMap(({ node, processes }) => processes.map((it) => ({ ...it, node }))),
    total: sum(lists.map(({ total }) => total)),
  };
}

// Like `useQuery`, for a search of the processes, which is repeated.
export function useSearch(parameters) {
  const { moment, now } = usePage();
  const pauses = moment.nodes.map((node) => processCount(node) * SEARCH_PAUSE);
  const pause = Math.max(SEARCH_PAUSE_MIN, ...pauses);
  // The search is repeated whenever `version` changes. The pause is rounded up to a power of two,
  // so that small changes in the number of processes don't change `version`.
  const version = Math.floor(now / 2 ** Math.ceil(Math.log2(pause)));
  return useQuery('search', parameters, version);
}

const processCount = (node) => node.figures?.processes ?? node.processes;

// Keeps the hovered or focused row in place while the others are reordered, so that the user can
// open it. Returns a ref for the body of the table, and the rows to show.
function useSteadyRows(sorted) {
  const body = useRef();
  const held = body.current?.querySelector('tr:hover, tr:has(:focus-visible)');
  const index = sorted.findIndex(({ pid }) => pid === held?.dataset.pid);
  const rows = [...sorted];
  if (index >= 0) rows.splice(held.sectionRowIndex, 0, ...rows.splice(index, 1));
  return [body, rows.slice(0, ROWS_MAX)];
}

function Row({ row, sort, top }) {
  const isOpen = row.pid === `<${usePage().route.pid}>`;
  return html`
    <tr class="${processLevel(row)} ${isOpen && 'open'}" data-pid=${row.pid}>
      <td>
        <${Link} to=${toProcess(row.pid)} data-row>${row.name ?? row.pid}<//>
        <small>${row.server ?? poolBacklog(row)}</small>
        ${row.trouble && html`<span class="pill">${row.trouble}</span>`}
      </td>
      <td class="soft">${row.node.name}</td>
      <td class="wide"><${Bar} share=${rank(row, sort) / top} /></td>
      ${COLUMNS.map(
        ({ name, format }) => html`
        <td class="number ${name === sort ? 'toned' : 'soft medium'}">${format(row[name])}</td>`,
      )}
    </tr>`;
}
