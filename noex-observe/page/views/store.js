// The stored states, alarms, messages and jobs of durable servers, as they are now.

import { usePage, useQuery, useRefreshed } from '../data.js';
import { bytes, capital, count, span } from '../format.js';
import { html } from '../html.js';
import { useEffect, useState } from '../render.js';
import { adjust, go } from '../route.js';
import { Choice, Empty, Filter, SignInTo } from '../parts/common.js';
import { JobControls } from '../parts/job-controls.js';
import { Functions, functionOf, isOfJobs } from '../parts/jobs.js';
import { Backlog } from '../parts/messages.js';
import { StoredServer } from '../parts/stored-server.js';
import { Waiting } from '../parts/waiting.js';

const FIRST_PAGE = { after: null, due: null };
const ORDERS = [
  ['key', 'All states'],
  ['alarm', 'Next alarms'],
  ['messages', 'All messages'],
  ['parked', 'Parked messages'],
];
const STATUSES = [
  ['messages', 'All jobs'],
  ['running', 'Running'],
  ['retried', 'Retried'],
  ['parked', 'Parked'],
];

export function Store() {
  const { route, now, access } = usePage();
  const { after, due, filter, at } = route;
  // The node answers this from memory.
  const backlog = useQuery('backlog', {}, now).data?.rows ?? [];
  const chosen = route.kind ?? firstKind(backlog, route);
  const isJobs = isOfJobs(chosen);
  const options = isJobs ? STATUSES : ORDERS;
  const [sort] = options.find(([name]) => name === route.sort) ?? options[0];
  const isMessages = sort !== 'key' && sort !== 'alarm';
  const isAllowed = access.right === 'act';
  const listing = { kind: chosen, alarms: sort === 'alarm', after, due };
  const list = useRefreshed('states', isAllowed && listing);
  const [changes, setChanges] = useState(0);
  const controls = useRefreshed('job-settings', isAllowed && {}, changes)?.functions ?? {};
  // Keep the kind when its last message is gone, so that no other one takes its place.
  useEffect(() => {
    if (chosen && !route.kind) adjust({ kind: chosen });
  }, [chosen, route.kind]);
  if (!isAllowed) {
    return html`
      <${Counts} kinds=${backlog.map((it) => it.kind)} backlog=${backlog} />
      <div class="card list stored"><${SignInTo}>Sign in to read the store<//></div>`;
  }
  if (!list) return null;
  if (list.problem) return html`<${Empty} title="No stored states">${capital(list.problem)}.<//>`;
  const kind = chosen ?? list.kind;
  const kinds = [...new Set([...list.kinds, ...backlog.map((it) => it.kind), kind])].sort();
  const functions = kinds.filter(isOfJobs);
  const option = (name, text) => html`<option key=${name} value=${name}>${text}</option>`;
  const status = sort === 'messages' ? {} : { [sort]: true };
  // A job that is selected by its id stays on the page when its status changes.
  const selection = filter ? { job: filter } : status;
  const isServer = filter && !isJobs;
  return html`
    <${Counts} kinds=${kinds} backlog=${backlog} controls=${controls} />
    <div class="toolbar">
      <select aria-label="Kind" value=${kind}
        onChange=${({ target }) => go({ kind: target.value, ...FIRST_PAGE })}>
        ${kinds.filter((name) => !isOfJobs(name)).map((name) => option(name, name))}
        ${functions.map((name) => option(name, `Jobs of ${functionOf(name)}`))}
      </select>
      <${Filter} label=${isJobs ? 'Job id' : 'Exact key'} />
      <${Choice} label="Show" options=${options} value=${sort}
        onChange=${(sort) => go({ sort, filter: !isJobs && filter, ...FIRST_PAGE })} />
      ${at && html`<span class="pill">The store shows only the present</span>`}
    </div>
    ${
      isJobs &&
      controls[kind] &&
      html`<${JobControls} key=${kind} kind=${kind} controls=${controls[kind]}
        onChange=${() => setChanges((count) => count + 1)} />`
    }
    <div class="card list stored">
      ${isServer && html`<${StoredServer} lookup=${{ kind, key: filter }} />`}
      ${
        !isServer &&
        isMessages &&
        html`<${Waiting} key=${[sort, kind, filter].join()} kind=${kind} selection=${selection} />`
      }
      ${!filter && !isMessages && html`<${List} ...${list} />`}
    </div>`;
}

// The numbers of messages and jobs, which need no token.
function Counts({ kinds, backlog, controls = {} }) {
  const functions = kinds.filter(isOfJobs);
  const messages = backlog.filter((it) => !isOfJobs(it.kind));
  return html`
    ${messages.length > 0 && html`<${Backlog} rows=${messages} />`}
    ${
      functions.length > 0 &&
      html`<${Functions} kinds=${functions} backlog=${backlog} controls=${controls} />`
    }`;
}

// Returns the kind that a list of messages or jobs opens with.
function firstKind(backlog, { sort, of }) {
  if (sort !== 'parked' && sort !== 'messages') return undefined;
  const rows = backlog.filter((it) => it.parked || sort !== 'parked');
  return (rows.find((it) => isOfJobs(it.kind) === (of === 'jobs')) ?? rows[0])?.kind;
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
      ${isOpen && html`<tr><td colspan="5"><${StoredServer} lookup=${{ kind, id }} /></td></tr>`}
    </tbody>`;
}
