// A job in the store.

import { usePage } from '../data.js';
import { count, plural, span } from '../format.js';
import { html } from '../html.js';
import { EntityLink, Link } from './common.js';
import { JobBars } from './job-bars.js';

// The kinds of jobs begin with this, and so do the names of the supervisors of their queues.
const PREFIX = 'noex.job:';

export const isOfJobs = (name) => Boolean(name?.startsWith(PREFIX));
export const functionOf = (kind) => kind.slice(PREFIX.length);

export const MAY_REPEAT =
  'has stored no step for 23 hours. The ids of its steps may have expired, so a retry can repeat ' +
  'the effect of its next step.';

export const mayRepeat = (safeUntil, now) => Boolean(safeUntil) && safeUntil < now;

export function statusOf({ job, is_parked, retry_at, failures }, now) {
  if (is_parked) return failures > 0 ? 'parked' : 'parked by an operator';
  if (retry_at) return retry_at > now ? `next attempt in ${span(retry_at - now)}` : 'retry due';
  return job.is_running ? 'running' : 'waiting';
}

// The names and the values of stored steps.
export const Steps = ({ steps }) =>
  steps.length > 0 &&
  html`
  <dl class="steps">
    ${steps.map(([name, value]) => html`<dt>${name}</dt><dd><pre>${value}</pre></dd>`).flat()}
  </dl>`;

// Only a job that was selected by its id has `steps` and `times`.
export function Job(props) {
  const { job, sender, since, is_parked, error, cast, children } = props;
  const { now } = usePage();
  const { id, attempt, step_count, steps = [], times, safe_until } = job;
  const facts = [
    statusOf(props, now),
    attempt > 0 && `attempt ${count(attempt)}`,
    step_count > 0 && plural(step_count, 'stored step'),
    `${span(Math.max(0, now - since))} old`,
  ];
  return html`
    <article class="message ${is_parked && 'failure'}">
      <div>
        <b><${EntityLink} server=${sender} /></b>${' '}
        <${Link} class="link" to=${{ filter: id }}>${id}<//>${' '}
        <span class="soft">${facts.filter(Boolean).join(' · ')}</span>
        <pre>${cast}</pre>
        ${times && html`<${JobBars} ...${times} started=${since} ended=${now} isRunning=${job.is_running} />`}
        <${Steps} steps=${steps} />
        ${error && html`<pre class="toned">Last error: ${error}</pre>`}
        ${is_parked && mayRepeat(safe_until, now) && html`<p class="toned">It ${MAY_REPEAT}</p>`}
      </div>
      ${children}
    </article>`;
}
