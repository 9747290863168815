// What the store has for one durable server: its state, its view, its log and its messages.

import { useRefreshed } from '../data.js';
import { capital, count } from '../format.js';
import { html } from '../html.js';
import { useState } from '../render.js';
import { Message } from './messages.js';

export function StoredServer({ lookup }) {
  // The position in the log only applies to the server for which it was chosen.
  const [position, setPosition] = useState({});
  const server = JSON.stringify(lookup);
  const before = position.server === server ? position.before : null;
  const setBefore = (before) => setPosition({ server, before });
  const state = useRefreshed('state', lookup);
  const details = useRefreshed('details', { ...lookup, before });
  const { problem, view, log, waiting = [], has_more_waiting } = details ?? {};
  return html`
    <div class="server">
      <pre tabindex="0">${state?.text ?? state?.problem}</pre>
      ${problem && html`<p>${capital(problem)}.</p>`}
      ${view && html`<h3>View</h3><pre tabindex="0" class="view">${view}</pre>`}
      ${log && html`<${Log} ...${{ ...log, before, setBefore }} />`}
      ${waiting.length > 0 && html`<h3>Timers and messages</h3>`}
      ${waiting.map((it) => html`<${Message} key=${it.id} title="From ${it.source}" ...${it} />`)}
      ${has_more_waiting && html`<p class="soft">More are waiting.</p>`}
    </div>`;
}

function Log({ first, next, entries, before, setBefore }) {
  const oldest = entries.at(-1)?.number;
  const range = first < next ? `entries ${count(first)} to ${count(next - 1)}` : 'no entries';
  return html`
    <h3>Log <span class="soft">${range}</span></h3>
    <dl class="log" tabindex="0">
      ${entries.map(
        ({ number, text }) => html`
        <div key=${number}><dt>${count(number)}</dt><dd><pre>${text}</pre></dd></div>`,
      )}
    </dl>
    <footer>
      ${before && html`<button class="button" onClick=${() => setBefore(null)}>Newest</button>`}
      ${
        oldest > first &&
        html`<button class="button" onClick=${() => setBefore(oldest)}>Older</button>`
      }
    </footer>`;
}
