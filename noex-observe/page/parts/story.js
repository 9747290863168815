// The entries, timers, messages and jobs of one server on a time line, the latest first.

import { usePage, useRefreshed } from '../data.js';
import { count, duration, moment, plural, span } from '../format.js';
import { html } from '../html.js';
import { toView } from '../route.js';
import { EntityLink, Link, Mark } from './common.js';
import { JobBars } from './job-bars.js';
import { Steps, functionOf, statusOf } from './jobs.js';
import { factsOf } from './messages.js';

const OUTCOMES = { done: 'done after', gave_up: 'gave up after', cancelled: 'was cancelled after' };
const CUT = {
  messages: 'timers and messages',
  jobs: 'jobs',
  sent: 'messages from it',
  summaries: 'summaries of jobs',
};

export function Story({ state, details, jobs, sent, summaries, cut, before, setBefore }) {
  const { now } = usePage();
  const controls = useRefreshed('job-settings', jobs.length > 0 && {})?.functions;
  const { entries = [], first } = details.log ?? {};
  const events = entries.map(ofEntry);
  if (!before) {
    events.push(...details.waiting.map((row) => ofMessage(row, now)));
    events.push(...sent.map((row) => ofMessage(row, now, true)));
    events.push(...jobs.map((row) => ofJob(row, now, controls)), ...summaries.map(ofSummary));
    if (state?.alarm) events.push({ key: 'alarm', time: state.alarm, title: 'Alarm' });
  }
  if (events.some(({ time }) => time > now)) events.push({ key: 'now', time: now, title: 'Now' });
  // The sort is stable, so the entries of one commit keep their order.
  events.sort((a, b) => (b.time ?? 0) - (a.time ?? 0));

  const oldest = entries.at(-1)?.number;
  const more = cut.map((name) => CUT[name]).filter(Boolean);
  return html`
    <section class="story" aria-label="Time line">
      <h3>Time line</h3>
      <ol class="card">
        ${events.map(
          ({ key, time, level, title, facts, body }) => html`
          <li key=${key} class="${level ?? ''} ${key === 'now' && 'now'}">
            <time>${time ? moment(time, now) : 'no time'}</time>
            <${Mark} level=${level} />
            <div><b>${title}</b> <span class="soft">${facts}</span>${body}</div>
          </li>`,
        )}
        ${events.length === 0 && html`<li class="none soft">No entries, timers, messages or jobs.</li>`}
      </ol>
      ${more.length > 0 && html`<p>The store may have more ${more.join(', ')}.</p>`}
      <footer>
        ${before && html`<button class="button" onClick=${() => setBefore(null)}>Newest</button>`}
        ${
          oldest > first &&
          html`<button class="button" onClick=${() => setBefore(oldest)}>Older entries</button>`
        }
      </footer>
    </section>`;
}

const ofEntry = ({ number, time, text }) => ({
  key: `entry ${number}`,
  time,
  title: `Entry ${count(number)}`,
  body: html`<pre>${text}</pre>`,
});

function ofMessage(row, now, isSent) {
  const other = isSent ? row.receiver : row.sender;
  return {
    key: row.receiver.kind + row.id,
    time: row.since,
    level: levelOf(row),
    title: other
      ? html`Message ${isSent ? 'to' : 'from'} <${EntityLink} server=${other} />`
      : row.source.replace('timer', 'Timer'),
    facts: factsOf(row, now),
    body: html`<pre>${row.cast}</pre><${ErrorLine} label="Last error" text=${row.error} />`,
  };
}

function ofJob(row, now, controls) {
  const { id, is_running, steps, times } = row.job;
  const { kind } = row.receiver;
  const facts = [
    statusOf(row, now, controls?.[kind]),
    `${span(now - row.since)} old`,
    times?.failures > 0 && plural(times.failures, 'failure'),
  ];
  return {
    key: id,
    time: row.since,
    level: levelOf(row),
    title: html`
      Job <${Link} class="link" to=${toView('jobs', { kind, filter: id })}>
        ${functionOf(kind).split('.').at(-1)}
      <//>`,
    facts: facts.filter(Boolean).join(' · '),
    body: html`
      <pre>${row.cast}</pre>
      ${times && html`<${JobBars} ...${times} started=${row.since} ended=${now} isRunning=${is_running} />`}
      <${Steps} steps=${steps} />
      <${Errors} first=${times?.first_error} last=${row.error} />`,
  };
}

function ofSummary([summary]) {
  const { job, outcome, started, ended, failures, first_error, last_error } = summary;
  const hasFailed = failures > 0 || outcome === 'gave_up';
  return {
    key: `${job} ${ended}`,
    time: started,
    level: outcome === 'gave_up' ? 'failure' : failures > 0 ? 'warning' : 'fine',
    title: `Job ${summary.function}`,
    facts: `${OUTCOMES[outcome]} ${duration(ended - started)}${failures > 0 ? ` · ${plural(failures, 'failure')}` : ''}`,
    body: html`
      <${JobBars} ...${summary} />
      <${Errors} first=${first_error} last=${last_error} />
      ${hasFailed && !last_error && html`<small>Its errors are only stored if the function has <code>keep</code>.</small>`}`,
  };
}

const levelOf = ({ is_parked, failures }) =>
  is_parked ? 'failure' : failures > 0 ? 'warning' : null;

const Errors = ({ first, last }) => html`
  ${first !== last && html`<${ErrorLine} label="First error" text=${first} />`}
  <${ErrorLine} label="Last error" text=${last} />`;

const ErrorLine = ({ label, text }) => text && html`<pre class="toned">${label}: ${text}</pre>`;
