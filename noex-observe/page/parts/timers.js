// The timers of one kind, in the order in which they ring.

import { usePage, useRefreshed } from '../data.js';
import { capital, moment, plural, span } from '../format.js';
import { html } from '../html.js';
import { go, toEntity } from '../route.js';
import { Empty, Link } from './common.js';

export function Timers({ kind }) {
  const { after } = usePage().route;
  const { rows, next, problem } = useRefreshed('timers', { kind, after }) ?? {};
  if (problem) return html`<p>${capital(problem)}.</p>`;
  if (!rows) return null;
  return html`
    <table class="timers">
      <thead><tr>
        <th>Key</th><th>Timer</th><th>Rings</th><th>Last run</th><th class="medium">Schedule</th>
      </tr></thead>
      <tbody>${rows.map((row) => html`<${Row} key=${row.id} ...${row} />`)}</tbody>
    </table>
    ${rows.length === 0 && html`<${Empty} title="No timer is set" />`}
    <footer>
      ${after && html`<button class="button" onClick=${() => go({ after: null })}>First page</button>`}
      ${next && html`<button class="button" onClick=${() => go({ after: next })}>Next page</button>`}
    </footer>`;
}

function Row({ receiver, source, since, retry_at, failures, error, every, last_run }) {
  const { now } = usePage();
  const rings = retry_at ?? since;
  return html`
    <tr class=${failures > 0 ? 'warning' : ''}>
      <td><${Link} data-row to=${toEntity(receiver)}>${receiver.key}<//></td>
      <td>
        ${source.replace(/^timer /, '')}
        ${failures > 0 && html` <span class="pill" title=${error}>${plural(failures, 'failure')}</span>`}
      </td>
      <td>
        ${moment(rings, now)}${' '}
        <small>${rings > now ? `in ${span(rings - now)}` : `${span(now - rings)} late`}</small>
      </td>
      <td>${last_run ? moment(last_run, now) : '–'}</td>
      <td class="medium soft">${every ?? 'once'}</td>
    </tr>`;
}
