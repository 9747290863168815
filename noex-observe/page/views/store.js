// The stored states, timers, alarms and messages of durable servers, as they are now.

import { usePage, useQuery, useRefreshed } from '../data.js';
import { bytes, count, span } from '../format.js';
import { html } from '../html.js';
import { useEffect } from '../render.js';
import { adjust, go, toEntity } from '../route.js';
import { Choice, Empty, Filter, Link, Present } from '../parts/common.js';
import { isOfJobs } from '../parts/jobs.js';
import { Backlog } from '../parts/messages.js';
import { Timers } from '../parts/timers.js';
import { Waiting } from '../parts/waiting.js';
import { Found, Unreadable } from './entity.js';

const FIRST_PAGE = { after: null, due: null };
const ORDERS = [
  ['key', 'All states'],
  ['timers', 'Next timers'],
  ['alarm', 'Next alarms'],
  ['messages', 'All messages'],
  ['parked', 'Parked messages'],
];

export const Store = () => html`<${Present} /><${Contents} />`;

function Contents() {
  const { route, now } = usePage();
  const { after, due, filter } = route;
  // The node answers this from memory.
  const counted = useQuery('backlog', {}, now).data?.rows ?? [];
  const backlog = counted.filter((it) => !isOfJobs(it.kind));
  const [sort] = ORDERS.find(([name]) => name === route.sort) ?? ORDERS[0];
  const isMessages = sort === 'messages' || sort === 'parked';
  const first = isMessages ? backlog.find((it) => it.parked || sort !== 'parked') : null;
  const chosen = route.kind ?? first?.kind;
  const listing = {
    kind: chosen,
    ...(sort !== 'timers' && { alarms: sort === 'alarm', after, due }),
  };
  const list = useRefreshed('states', listing);
  // Keep the kind when its last message is gone, so that no other one takes its place.
  useEffect(() => {
    if (chosen && !route.kind) adjust({ kind: chosen });
  }, [chosen, route.kind]);

  const counts = backlog.length > 0 && html`<${Backlog} rows=${backlog} />`;
  if (!list) return null;
  if (list.problem) return html`<${Unreadable} problem=${list.problem} />`;
  const kind = chosen ?? list.kind;
  const kinds = [...new Set([...list.kinds, ...backlog.map((it) => it.kind), kind])].sort();
  const selection = sort === 'parked' ? { parked: true } : {};
  return html`
    ${counts}
    <div class="toolbar">
      <select aria-label="Kind" value=${kind}
        onChange=${({ target }) => go({ kind: target.value, ...FIRST_PAGE })}>
        ${kinds
          .filter((name) => !isOfJobs(name))
          .map((name) => html`<option key=${name} value=${name}>${name}</option>`)}
      </select>
      <${Filter} label="Exact key" />
      <${Choice} label="Show" options=${ORDERS} value=${sort}
        onChange=${(sort) => go({ sort, filter: null, ...FIRST_PAGE })} />
    </div>
    ${
      filter
        ? html`<${Found} text="${kind} ${filter}" />`
        : html`
      <div class="card list stored">
        ${isMessages && html`<${Waiting} key=${sort + kind} kind=${kind} selection=${selection} />`}
        ${sort === 'timers' && html`<${Timers} key=${kind} kind=${kind} />`}
        ${(sort === 'key' || sort === 'alarm') && html`<${List} ...${list} />`}
      </div>`
    }`;
}

function List({ kind, rows, has_more }) {
  const { after } = usePage().route;
  const next = () => go({ after: rows.at(-1).id, due: rows.at(-1).due });
  return html`
    <table>
      <thead><tr>
        <th>Key</th><th class="number">Alarm</th><th class="number">Size</th>
        <th class="number medium">Writes</th><th class="number medium">Format</th>
      </tr></thead>
      <tbody>
        ${rows.map((row) => html`<${Row} key=${kind + row.id} kind=${kind} row=${row} />`)}
      </tbody>
    </table>
    ${rows.length === 0 && html`<${Empty} title="Nothing found" />`}
    <footer>
      ${after && html`<button class="button" onClick=${() => go(FIRST_PAGE)}>First page</button>`}
      ${has_more && html`<button class="button" onClick=${next}>Next page</button>`}
    </footer>`;
}

function Row({ kind, row: { id, key, due, size, version, format } }) {
  const { now } = usePage();
  const alarm = due > now ? `in ${span(due - now)}` : `${span(now - due)} late`;
  return html`
    <tr>
      <td><${Link} data-row to=${toEntity({ kind, id })}>${key}<//></td>
      <td class="number">${due === null ? '–' : alarm}</td>
      <td class="number">${bytes(size)}</td>
      <td class="number medium soft">${count(version)}</td>
      <td class="number medium soft">${count(format)}</td>
    </tr>`;
}
