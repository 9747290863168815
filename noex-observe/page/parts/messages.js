// The durable messages in the store: the backlog of each kind, and one message.

import { usePage } from '../data.js';
import { count, moment, plural, span } from '../format.js';
import { html } from '../html.js';
import { Link, Mark } from './common.js';

export const Backlog = ({ rows }) => html`
  <div class="card list backlog">
    <table>
      <thead><tr>
        <th>Messages for</th><th class="number">Waiting</th><th class="number">Oldest</th>
        <th class="number">Parked</th>
      </tr></thead>
      <tbody>${rows.map((row) => html`<${Kind} key=${row.kind} ...${row} />`)}</tbody>
    </table>
  </div>`;

const Kind = ({ kind, waiting, oldest, parked }) => html`
  <tr class=${parked > 0 ? 'failure' : ''}>
    <td class="wrap">
      <${Link} data-row
        to=${{ kind, sort: parked > 0 ? 'parked' : 'messages', filter: null, after: null }}>
        ${kind}
      <//>
    </td>
    <td class="number">${count(waiting)}</td>
    <td class="number">${waiting > 0 ? span(oldest) : '–'}</td>
    <td class="number toned">
      ${parked > 0 && html`<${Mark} level="failure" />`} ${count(parked)}
    </td>
  </tr>`;

export function factsOf({ since, is_parked, retry_at, failures, method, every, last_run }, now) {
  const facts = [
    method,
    every,
    last_run && `last run ${moment(last_run, now)}`,
    since > now ? `due in ${span(since - now)}` : `waits for ${span(now - since)}`,
    failures > 0 && plural(failures, 'failure'),
    retry_at && (retry_at > now ? `next attempt in ${span(retry_at - now)}` : 'next attempt due'),
    is_parked && (failures > 0 ? 'parked' : 'parked by an operator'),
  ];
  return facts.filter(Boolean).join(' · ');
}

export function Message(props) {
  const { title, is_parked, error, cast, children } = props;
  const { now } = usePage();
  return html`
    <article class="message ${is_parked && 'failure'}">
      <div>
        <b>${title}</b> <span class="soft">${factsOf(props, now)}</span>
        <pre>${cast}</pre>
        ${error && html`<pre class="toned">${error}</pre>`}
      </div>
      ${children}
    </article>`;
}
