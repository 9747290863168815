// A job in the store.

import { usePage } from '../data.js';
import { count, moment, plural, span } from '../format.js';
import { html } from '../html.js';
import { useState } from '../render.js';
import { EntityLink, Link } from './common.js';
import { JobBars } from './job-bars.js';

// The kinds of jobs begin with this, and so do the names of the supervisors of their queues.
const PREFIX = 'noex.job:';

// How many of the jobs that gave up are shown at first.
const GIVEN_UP_FIRST = 4;

export const isOfJobs = (name) => Boolean(name?.startsWith(PREFIX));
export const functionOf = (kind) => kind.slice(PREFIX.length);

export const MAY_REPEAT =
  'has stored no step for 23 hours. The ids of its steps may have expired, so a retry can repeat ' +
  'the effect of its next step.';

export const mayRepeat = (safeUntil, now) => Boolean(safeUntil) && safeUntil < now;

export function statusOf({ job, is_parked, retry_at, failures }, now, controls) {
  if (is_parked && retry_at > now && !controls?.function.paused) {
    return `parked, next attempt in ${span(retry_at - now)}`;
  }
  if (is_parked) return failures > 0 ? 'parked' : 'parked by an operator';
  if (controls?.function.paused && !job.is_running) return 'paused';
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
    statusOf(props, now, props.controls),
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

// The last jobs of a function that have given up. The page of the owner has their attempts.
export function GivenUp({ kind }) {
  const page = usePage();
  const [limit, setLimit] = useState(GIVEN_UP_FIRST);
  const jobs = (page.moment.given_up ?? []).filter((it) => it.kind === kind);
  if (jobs.length === 0) return null;
  jobs.sort((a, b) => b.time - a.time);
  return html`
    <section class="card groups given-up" aria-label="Jobs that gave up">
      <h3>The last jobs that gave up</h3>
      <ol>
        ${jobs.slice(0, limit).map(
          ({ job, time, owner, error }) => html`
          <li key=${job}>
            <time>${moment(time, page.now)}</time>
            <${EntityLink} server=${owner} />
            <code>${error}</code>
            <small>${job}</small>
          </li>`,
        )}
      </ol>
      ${
        jobs.length > limit &&
        html`<button class="link" onClick=${() => setLimit(Infinity)}>Show more</button>`
      }
    </section>`;
}
