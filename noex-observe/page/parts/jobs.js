// The jobs in the store: the counts of each function, and one job.

import { usePage } from '../data.js';
import { count, plural, span } from '../format.js';
import { html } from '../html.js';
import { Link, Mark } from './common.js';
import { summaryOf } from './job-controls.js';

// The kinds of jobs begin with this, and so do the names of the supervisors of their queues.
const PREFIX = 'noex.job:';

export const isOfJobs = (name) => Boolean(name?.startsWith(PREFIX));
export const functionOf = (kind) => kind.slice(PREFIX.length);

export const MAY_REPEAT =
  'has stored no step for 23 hours. The ids of its steps may have expired, so a retry can repeat ' +
  'the effect of its next step.';

export const mayRepeat = (safeUntil, now) => Boolean(safeUntil) && safeUntil < now;

// `kinds` also has the functions that have no jobs now, and so no row in the `backlog`.
export const Functions = ({ kinds, backlog, controls }) => html`
  <div class="card list backlog jobs">
    <table>
      <thead><tr>
        <th>Jobs of</th><th class="number">Waiting</th><th class="number">Running</th>
        <th class="number">Retried</th><th class="number">Parked</th>
        <th class="number medium">Oldest</th>
      </tr></thead>
      <tbody>
        ${kinds.map(
          (kind) => html`
          <${Counts} key=${kind} kind=${kind} note=${summaryOf(controls[kind])}
            ...${backlog.find((it) => it.kind === kind) ?? {}} />`,
        )}
      </tbody>
    </table>
  </div>`;

const Counts = ({ kind, note, waiting = 0, running = 0, retried = 0, parked = 0, oldest }) => html`
  <tr class=${parked > 0 ? 'failure' : ''}>
    <td class="wrap">
      <${Link} data-row
        to=${{ kind, sort: parked > 0 ? 'parked' : 'messages', filter: null, after: null }}>
        ${functionOf(kind)}
      <//>
      ${note && html` <span class="pill">${note}</span>`}
    </td>
    <td class="number">${count(waiting - running - retried)}</td>
    <td class="number">${count(running)}</td>
    <td class="number">${count(retried)}</td>
    <td class="number toned">${parked > 0 && html`<${Mark} level="failure" /> `}${count(parked)}</td>
    <td class="number medium">${waiting > 0 ? span(oldest) : '–'}</td>
  </tr>`;

// Only a job that was selected by its id has `steps`.
export function Job({ job, source, since, is_parked, retry_at, failures, error, cast, children }) {
  const { now } = usePage();
  const { id, is_running, attempt, step_count, steps = [], safe_until } = job;
  let status = is_running ? 'running' : 'waiting';
  if (retry_at) status = retry_at > now ? `next attempt in ${span(retry_at - now)}` : 'retry due';
  if (is_parked) status = failures > 0 ? 'parked' : 'parked by an operator';
  const facts = [
    status,
    attempt > 0 && `attempt ${count(attempt)}`,
    step_count > 0 && plural(step_count, 'stored step'),
    `${span(Math.max(0, now - since))} old`,
  ];
  return html`
    <article class="message ${is_parked && 'failure'}">
      <div>
        <b>${source}</b> <${Link} class="link" to=${{ filter: id }}>${id}<//>${' '}
        <span class="soft">${facts.filter(Boolean).join(' · ')}</span>
        <pre>${cast}</pre>
        ${
          steps.length > 0 &&
          html`
          <dl class="steps">
            ${steps.map(([name, value]) => html`<dt>${name}</dt><dd><pre>${value}</pre></dd>`).flat()}
          </dl>`
        }
        ${error && html`<pre class="toned">Last error: ${error}</pre>`}
        ${is_parked && mayRepeat(safe_until, now) && html`<p class="toned">It ${MAY_REPEAT}</p>`}
      </div>
      ${children}
    </article>`;
}
