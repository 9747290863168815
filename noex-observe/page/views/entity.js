// All about one key: its process, its stored state, its view, and what has happened to it.

import { nodeName, usePage, useQuery, useRefreshed } from '../data.js';
import { SECOND, bytes, capital, count, plural, span } from '../format.js';
import { html } from '../html.js';
import { useRef, useState } from '../render.js';
import { toProcess, toView } from '../route.js';
import { Empty, EntityLink, Link, Present } from '../parts/common.js';
import { Story } from '../parts/story.js';
import { change, describe } from '../parts/waiting.js';
import { useSearch } from './processes.js';

// The pause between two reads is about this many times as long as a read, and at least `PAUSE_MIN`.
const PAUSE_FACTOR = 20;
const PAUSE_MIN = 4 * SECOND;

const AGAIN = 'Deleted, but a call or a message has created it again.';

export function Entity() {
  const { route } = usePage();
  const { kind, id, find } = route;
  if (find) {
    return html`
      <${Present}>The search and the store are not recorded.<//>
      <${Running} key=${find} text=${find} /><${Found} text=${find} />`;
  }
  if (kind && id) return html`<${Present} /><${Server} key=${kind + id} kind=${kind} id=${id} />`;
  return html`<${Empty} title="Find a key">Press F, and type the key of an entity.<//>`;
}

// Lists the processes that have this key or name, with their nodes.
function Running({ text }) {
  const { moment } = usePage();
  const { data, error } = useSearch({ text });
  if (!data) return html`<p class="running">${error ? describe(error) : 'Asking the nodes…'}</p>`;

  const answers = Object.entries(data).filter(([, { exact }]) => exact);
  const rows = answers.flatMap(([node, { exact }]) => exact.map((it) => ({ ...it, node })));
  if (rows.length === 0) {
    const total = moment.nodes.filter(({ state }) => ['up', 'silent'].includes(state)).length;
    const where = answers.length < total && ` on the ${answers.length} of ${total} nodes searched`;
    return html`
      <p class="running">
        No running process has this key${where}.${' '}
        <${Link} class="link" to=${toView('processes', { filter: text, at: null })}>
          Search parts of names
        <//>
      </p>`;
  }
  return html`
    <div class="card list running">
      <table>
        <thead><tr>
          <th>Running process</th><th class="place">Node</th>
          <th class="number medium">Mailbox</th><th class="number">Age</th>
        </tr></thead>
        <tbody>
          ${rows.map(
            ({ pid, name, node, mailbox, age }) => html`
            <tr key=${pid}>
              <td><${Link} to=${{ ...toProcess(pid), at: null }} data-row>${name ?? pid}<//></td>
              <td class="soft">${nodeName(moment, node)}</td>
              <td class="number medium">${count(mailbox)}</td>
              <td class="number">${span(age)}</td>
            </tr>`,
          )}
        </tbody>
      </table>
    </div>`;
}

export const Unreadable = ({ problem }) => html`
  <${Empty} title="No store can be read">${capital(problem)}.<//>`;

// Shows the stored server with a key, or a choice if several types have that key.
export function Found({ text }) {
  const { data, error, parameters } = useQuery('entities', { text });
  if (error) return html`<${Empty} title="The search has failed">${describe(error)}<//>`;
  if (!data || parameters.text !== text) return html`<p role="status">Searching…</p>`;
  const { found, problem, is_cut, is_guess } = data;
  if (problem) return html`<${Unreadable} problem=${problem} />`;
  if (found.length === 1 && !is_guess) return html`<${Server} key=${text} ...${found[0]} />`;
  if (found.length === 0) {
    return html`
      <${Empty} title="Nothing ${is_cut ? 'was found' : 'is stored'} for this key">
        ${is_cut && 'The store has too many jobs to search them all here. '}
        Only durable servers are stored. Write the whole key, such as 1234 or ann, perhaps after the
        exact name of its type. For a struct or a tuple, copy it from a list or from the log.
      <//>`;
  }
  const title = is_guess ? 'Which key is meant?' : `${plural(found.length, 'type')} have this key`;
  return html`
    <header class="title"><h2>${title}</h2></header>
    <div class="card list">
      <table><tbody>
        ${found.map((server) => html`<tr><td><${EntityLink} data-row server=${server} /></td></tr>`)}
      </tbody></table>
    </div>`;
}

function Server({ kind, id }) {
  const { now } = usePage();
  const [before, setBefore] = useState(null);
  const [deletions, setDeletions] = useState(0);
  const pause = useRef(PAUSE_MIN);
  const version = [Math.floor(now / pause.current), deletions];
  const { data, error } = useQuery('entity', { kind, id, before }, version);
  const connections = useRefreshed('entity/connections', { kind, id }, deletions)?.count;
  if (!data) return error && html`<${Empty} title="It can't be read">${describe(error)}<//>`;
  if (data.problem) return html`<${Empty} title="It can't be read">${capital(data.problem)}.<//>`;
  // A power of two, so that small differences don't change the version.
  pause.current = 2 ** Math.ceil(Math.log2(Math.max(PAUSE_MIN, PAUSE_FACTOR * data.took)));

  const { server, state, details, replies, cut } = data;
  const facts = [
    state ? `${bytes(state.size)}, written ${plural(state.version, 'time')}` : 'no state',
    replies > 0 &&
      `${cut.includes('replies') ? 'at least ' : ''}${plural(replies, 'stored reply', 'stored replies')}`,
    connections > 0 && plural(connections, 'connection'),
  ];
  return html`
    <div class="server">
      <header class="title">
        <h2>${server.kind} ${server.key}</h2>
        <p>${facts.filter(Boolean).join(' · ')}</p>
        <${Delete} ...${data} onDone=${() => setDeletions((count) => count + 1)} />
      </header>
      <${Story} ...${data} before=${before} setBefore=${setBefore} />
      <aside>
        <h3>State</h3>
        <pre class="card" tabindex="0">${state?.text ?? 'The store has no state with this key.'}</pre>
        ${details.view && html`<h3>View</h3><pre class="card view" tabindex="0">${details.view}</pre>`}
      </aside>
    </div>`;
}

// Asks first, and shows what would be removed and what would stay.
function Delete({ server, removable, lasting, onDone }) {
  const dialog = useRef();
  const [note, setNote] = useState('');
  const confirm = async () => {
    dialog.current.close();
    setNote('Deleting…');
    const { kind, id } = server;
    setNote(
      await change({ kind, id }, null, 'entity/delete').then(
        (it) => (it ? 'Deleted.' : AGAIN),
        describe,
      ),
    );
    onDone();
  };
  const list = (items) => html`<ul>${items.map((item) => html`<li>${capital(item)}</li>`)}</ul>`;
  return html`
    <span role="status">${note}</span>
    <button class="button" disabled=${removable.length === 0 || note === 'Deleting…'}
      onClick=${() => dialog.current.showModal()}>Delete…</button>
    <dialog ref=${dialog} class="card" aria-label="Delete">
      <h2>Delete ${server.kind} ${server.key}?</h2>
      <div><b>Removed for good</b>${list(removable)}</div>
      <div><b>What stays</b>${list(lasting)}</div>
      <div class="buttons">
        <button class="button" onClick=${() => dialog.current.close()}>Cancel</button>
        <button class="button primary failure" onClick=${confirm}>Yes, delete for good</button>
      </div>
    </dialog>`;
}
