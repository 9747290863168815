// The most common errors of a function, and its largest keys.

import { get, post } from '../api.js';
import { usePage } from '../data.js';
import { SECOND, count, plural, span } from '../format.js';
import { html } from '../html.js';
import { useEffect, useState } from '../render.js';
import { Bar } from './chart.js';
import { Link } from './common.js';
import { retryTimeOf } from './job-controls.js';
import { MAY_REPEAT, functionOf, mayRepeat } from './jobs.js';
import { change, countAll, describe } from './waiting.js';

// How many groups are shown at first, and on request.
const GROUPS_FIRST = 4;
const GROUPS_MAX = 50;
const COUNTS = ['count', 'waiting', 'running', 'retried', 'parked'];

// The pause between two counts is this many times as long as a count, and at least `PAUSE_MIN`.
const PAUSE_FACTOR = 20;
const PAUSE_MIN = 5 * SECOND;

export function Errors({ kind, controls, version, onChange }) {
  const { route, now } = usePage();
  const found = useGroups(kind, 'error', version);
  // `{ text }`, with the `error` if there is something to confirm.
  const [note, setNote] = useState({});
  const retry = async (error, confirmed) => {
    setNote({ text: 'Working…' });
    try {
      const total = await countAll({ kind, error }, new AbortController().signal);
      if (mayRepeat(total.safe_until, now) && !confirmed) {
        return setNote({ text: `At least one job ${MAY_REPEAT}`, error });
      }
      const changed = await change({ kind, error, up_to: `${total.up_to}` }, 'retry_now');
      setNote({ text: `${plural(changed, 'job')} will be tried again ${retryTimeOf(controls)}.` });
    } catch (error) {
      setNote({ text: describe(error) });
    }
    onChange();
  };
  const row = (error, group) => html`
    <${Link} to=${{ error: route.error === error ? null : error, sort: null, filter: null }}
      aria-current=${route.error === error}><code>${error}</code><//>
    <small>${factsOf(group, now)}</small>
    <button class="button" onClick=${() => retry(error)}>Retry now</button>`;
  return html`
    <${Groups} title="Errors" none="No job that waits has failed." row=${row} ...${found}>
      ${note.text && html`<p role="status">${note.text}</p>`}
      ${
        note.error &&
        html`<button class="button" onClick=${() => retry(note.error, true)}>Retry anyway</button>`
      }
    <//>`;
}

export function Keys({ kind, controls, version, onChange }) {
  const { now } = usePage();
  const found = useGroups(kind, 'key', version);
  const [problem, setProblem] = useState(null);
  const per = controls?.declared.per?.name;
  const isOwner = !per || per === 'job.key()';
  const owner = functionOf(kind).replace(/\.[^.]*$/, '');
  const pause = async (key, paused) => {
    const failure = await post('job-settings', {}, { kind, key, paused }).then(
      () => null,
      describe,
    );
    setProblem(failure);
    onChange();
  };
  const row = (key, group) => {
    const isPaused = found.paused.has(key);
    const toOwner = { view: 'entity', kind: null, error: null, find: `${owner} ${key}` };
    return html`
      ${isOwner ? html`<${Link} to=${toOwner}><code>${key}</code><//>` : html`<code>${key}</code>`}
      <small>${isPaused && 'paused · '}${factsOf(group, now)}</small>
      ${
        per &&
        html`
        <button class="button" onClick=${() => pause(key, !isPaused)}>
          ${isPaused ? 'Resume' : 'Pause'}
        </button>`
      }`;
  };
  const isEven = !per && found.groups?.[0]?.[1].count === 1;
  return html`
    <${Groups} title=${isOwner ? 'Owners with the most jobs' : `Largest keys of ${per}`}
      none=${isEven ? 'No owner has more than one.' : 'No job waits.'} row=${row} ...${found}
      groups=${isEven ? [] : found.groups}>
      ${problem && html`<p class="failure toned" role="alert">${problem}</p>`}
    <//>`;
}

const factsOf = (group, now) =>
  COUNTS.slice(1)
    .filter((name) => group[name] > 0)
    .map((name) => `${count(group[name])} ${name}`)
    .concat(`oldest ${span(now - group.since)}`)
    .join(' · ');

function Groups({ title, none, row, groups, counted, isPartial, problem, children }) {
  const [limit, setLimit] = useState(GROUPS_FIRST);
  return html`
    <section class="card groups" aria-label=${title}>
      <h3>${title} ${isPartial && html`<small>counting, ${count(counted)} jobs so far</small>`}</h3>
      ${children}
      ${problem && html`<p>${problem}</p>`}
      ${groups?.length === 0 && !isPartial && html`<p>${none}</p>`}
      ${groups?.slice(0, limit).map(
        ([name, group]) => html`
        <div key=${name} class="group">
          <b class="number">${count(group.count)}</b>
          ${row(name, group)}
          <${Bar} share=${group.count / groups[0][1].count} />
        </div>`,
      )}
      ${
        groups?.length > limit &&
        html`<button class="link" onClick=${() => setLimit(GROUPS_MAX)}>Show more</button>`
      }
    </section>`;
}

// Counts all jobs of a function again and again, a part with each request. The first count shows
// its progress.
function useGroups(kind, by, version) {
  const [found, setFound] = useState({});
  useEffect(() => {
    let isActive = true;
    let timer;
    const countOnce = async (isFirst) => {
      const began = performance.now();
      const all = new Map();
      const paused = new Set();
      let after = null;
      try {
        do {
          const part = await get('job-groups', { kind, by, after });
          if (part.problem) throw new Error(part.problem);
          part.groups.forEach(([name, group]) => all.set(name, plus(all.get(name), group)));
          part.paused?.forEach((name) => paused.add(name));
          after = part.next;
          if (isActive && (isFirst || !after))
            setFound({ ...largest(all), paused, isPartial: Boolean(after) });
        } while (after && isActive);
      } catch (error) {
        if (isActive) setFound({ problem: describe(error) });
      }
      const pause = Math.max(PAUSE_MIN, PAUSE_FACTOR * (performance.now() - began));
      const again = () =>
        document.hidden ? (timer = setTimeout(again, PAUSE_MIN)) : countOnce(false);
      if (isActive) timer = setTimeout(again, pause);
    };
    countOnce(true);
    return () => {
      isActive = false;
      clearTimeout(timer);
    };
  }, [kind, by, version]);
  return found;
}

function plus(one, other) {
  if (!one) return other;
  const sums = COUNTS.map((name) => [name, one[name] + other[name]]);
  return { ...Object.fromEntries(sums), since: Math.min(one.since, other.since) };
}

function largest(all) {
  const groups = [...all].sort(([, a], [, b]) => b.count - a.count);
  const counted = groups.reduce((total, [, group]) => total + group.count, 0);
  return { groups: groups.slice(0, GROUPS_MAX), counted };
}
