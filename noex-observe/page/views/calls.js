// Call statistics for each message type: rates, durations and errors. Below them, publishing.

import { matches, sum, usePage } from '../data.js';
import { count, millis, rate, words } from '../format.js';
import { html } from '../html.js';
import { go, toView } from '../route.js';
import { position } from '../parts/chart.js';
import { Choice, Coverage, Empty, Filter, Link } from '../parts/common.js';

const ORDERS = [
  ['p99_ms', 'Slowest'],
  ['rate', 'Most frequent'],
];

// The axis is logarithmic, from 1 µs to 10 s.
const AXIS = [
  [0.01, '10 µs'],
  [0.1, '100 µs'],
  [1, '1 ms'],
  [10, '10 ms'],
  [100, '100 ms'],
  [1000, '1 s'],
];
const share = (duration) => (Math.log10(duration) + 3) / 7;

const failures = ({ errors }) => sum(Object.values(errors));

export function Calls() {
  const { moment, route } = usePage();
  const sort = route.sort ?? 'p99_ms';
  const rows = moment.calls
    .filter(({ server, message }) => matches(route, `${server}::${message}`))
    .sort((a, b) => failures(b) - failures(a) || b[sort] - a[sort]);
  return html`
    <div class="toolbar">
      <${Filter} label="Server or message" />
      <${Choice} label="Sort by" options=${ORDERS} value=${sort}
        onChange=${(sort) => go({ sort })} />
      <p>The last 10 seconds, as callers saw them</p>
      <${Coverage} />
    </div>
    <div class="card list calls">
      <table>
        <thead><tr>
          <th>Message</th><th class="number medium">Calls/s</th>
          <th class="number">p50</th><th class="number">p99</th>
          <th class="wide scale"><span class="axis">
            ${AXIS.map(([at, text]) => html`<i style=${{ left: position(share(at)) }}>${text}</i>`)}
          </span></th>
        </tr></thead>
        <tbody>
          ${rows.map((row) => html`<${Row} key=${row.server + row.message} ...${row} />`)}
        </tbody>
      </table>
      ${rows.length === 0 && html`<${Empty} title="No calls found" />`}
    </div>
    <${Publishing} nodes=${moment.nodes} />`;
}

function Publishing({ nodes }) {
  const rows = nodes
    .map(({ id, lists }) => ({ id, ...lists?.publishing }))
    .filter(({ listeners, published, gaps }) => listeners || published || gaps);
  if (rows.length === 0) return null;
  return html`
    <div class="toolbar"><p>Publishing, since the start of each node</p></div>
    <div class="card list publishing">
      <table>
        <thead><tr>
          <th>Node</th><th class="number">Published</th>
          <th class="number">Listeners</th><th class="number">Gaps</th>
        </tr></thead>
        <tbody>
          ${rows.map(
            ({ id, published, listeners, gaps }) => html`
            <tr key=${id}>
              <td>${id}</td>
              <td class="number">${count(published)}</td>
              <td class="number">${count(listeners)}</td>
              <td class="number">${count(gaps)}</td>
            </tr>`,
          )}
        </tbody>
      </table>
    </div>`;
}

function Row(row) {
  const { server, message, errors, p50_ms, p99_ms } = row;
  const range = { left: position(share(p50_ms)), right: position(1 - share(p99_ms)) };
  return html`
    <tr class="${failures(row) > 0 && 'failure'}">
      <td>
        <${Link} to=${toView('processes', { filter: server })} data-row>
          <span class="soft">${server}::</span>${message}
        <//>
        ${Object.entries(errors).map(
          ([name, value]) => html`
          <span class="pill">${words(name)}, ${rate(value)}/s</span>`,
        )}
      </td>
      <td class="number medium">${rate(row.rate)}</td>
      <td class="number soft">${millis(p50_ms)}</td>
      <td class="number">${millis(p99_ms)}</td>
      <td class="wide"><span class="range">${p50_ms && html`<i style=${range} />`}</span></td>
    </tr>`;
}
