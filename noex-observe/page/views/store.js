// The stored states and alarms of durable servers. The store has no history.

import { usePage, useQuery } from '../data.js';
import { SECOND, bytes, capital, count, span } from '../format.js';
import { html } from '../html.js';
import { useState } from '../render.js';
import { go } from '../route.js';
import { Choice, Empty, Filter } from '../parts/common.js';

const REFRESH_INTERVAL = 5 * SECOND;
const FIRST_PAGE = { after: null, due: null };
const ORDERS = [
  ['key', 'All states'],
  ['alarm', 'Next alarms'],
];

const useRefreshed = (route, parameters) =>
  useQuery(route, parameters, Math.floor(usePage().now / REFRESH_INTERVAL)).data;

export function Store() {
  const { kind, sort = 'key', after, due, filter, at } = usePage().route;
  const list = useRefreshed('states', { kind, alarms: sort === 'alarm', after, due });
  if (!list) return null;
  if (list.problem) return html`<${Empty} title="No stored states">${capital(list.problem)}.<//>`;
  return html`
    <div class="toolbar">
      <select aria-label="Kind" value=${list.kind}
        onChange=${({ target }) => go({ kind: target.value, ...FIRST_PAGE })}>
        ${list.kinds.map((name) => html`<option key=${name} value=${name}>${name}</option>`)}
      </select>
      <${Filter} label="Exact key" />
      <${Choice} label="Show" options=${ORDERS} value=${sort}
        onChange=${(sort) => go({ sort, ...FIRST_PAGE })} />
      ${at && html`<span class="pill">The store shows only the present</span>`}
    </div>
    <div class="card list stored">
      ${filter && html`<${State} lookup=${{ kind: list.kind, key: filter }} />`}
      ${!filter && html`<${List} ...${list} />`}
    </div>`;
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
      ${rows.map((row) => html`<${Row} key=${kind + row.id} kind=${kind} row=${row} />`)}
    </table>
    ${rows.length === 0 && html`<${Empty} title="Nothing found" />`}
    <footer>
      ${after && html`<button class="button" onClick=${() => go(FIRST_PAGE)}>First page</button>`}
      ${has_more && html`<button class="button" onClick=${next}>Next page</button>`}
    </footer>`;
}

function Row({ kind, row: { id, key, due, size, version, format } }) {
  const { now } = usePage();
  const [isOpen, setOpen] = useState(false);
  const alarm = due > now ? `in ${span(due - now)}` : `${span(now - due)} late`;
  return html`
    <tbody>
      <tr>
        <td class="wrap">
          <button data-row aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>${key}</button>
        </td>
        <td class="number">${due === null ? '–' : alarm}</td>
        <td class="number">${bytes(size)}</td>
        <td class="number medium soft">${count(version)}</td>
        <td class="number medium soft">${count(format)}</td>
      </tr>
      ${isOpen && html`<tr><td colspan="5"><${State} lookup=${{ kind, id }} /></td></tr>`}
    </tbody>`;
}

function State({ lookup }) {
  const { access, signIn } = usePage();
  const isAllowed = access.right === 'act';
  const state = useRefreshed('state', isAllowed && lookup);
  return isAllowed
    ? html`<pre tabindex="0">${state?.text ?? state?.problem}</pre>`
    : html`<p><button class="button" onClick=${signIn}>Sign in to read states</button></p>`;
}
