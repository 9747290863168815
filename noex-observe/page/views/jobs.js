// The functions with jobs: the figures of each, and the errors, keys, limits and jobs of one.

import { usePage, useQuery, useRefreshed } from '../data.js';
import { DAY, HOUR, MINUTE, SECOND, count, rate, span } from '../format.js';
import { html } from '../html.js';
import { useEffect, useState } from '../render.js';
import { adjust, go, toView } from '../route.js';
import { Line } from '../parts/chart.js';
import { Choice, Empty, Filter, Link, Mark, Present } from '../parts/common.js';
import { JobControls, summaryOf } from '../parts/job-controls.js';
import { Errors, Keys } from '../parts/job-groups.js';
import { JobPlots, pointsOf, withDoneRate } from '../parts/job-plots.js';
import { GivenUp, functionOf, isOfJobs } from '../parts/jobs.js';
import { Waiting } from '../parts/waiting.js';

// A node records the figures about this often.
const PLOT_STEP = 4 * SECOND;

const PERIODS = [
  [15 * MINUTE, '15 min'],
  [2 * HOUR, '2 h'],
  [DAY, '1 day'],
];
const STATUSES = [
  ['all', 'All jobs'],
  ['running', 'Running'],
  ['retried', 'Retried'],
  ['parked', 'Parked'],
];

export const Jobs = () => html`
  <${Present}>Only the plots, the rates and the jobs that gave up are recorded.<//>
  <${Contents} />`;

function Contents() {
  const { route, moment, now } = usePage();
  const [period, setPeriod] = useState(PERIODS[0][0]);
  const [changes, setChanges] = useState(0);
  // The node answers these two from memory.
  const backlog = useQuery('backlog', {}, now).data?.rows.filter((it) => isOfJobs(it.kind));
  const to = Math.ceil(moment.time / PLOT_STEP) * PLOT_STEP;
  const plots = useQuery('job-plots', { from: to - period, to }).data;
  const controls = useRefreshed('job-settings', {}, changes)?.functions ?? {};
  const { times = [], functions = {} } = plots ?? {};

  const names = [
    Object.keys(controls),
    Object.keys(functions),
    (backlog ?? []).map((it) => it.kind),
  ];
  const problemOf = (kind) => moment.problems.find(({ subject }) => subject.child === kind);
  const figuresOf = (kind) =>
    route.at ? functions[kind] : withLatest(functions[kind], backlog, kind);
  const rows = [...new Set(names.flat())].sort().map((kind) => ({
    kind,
    ...backlog?.find((it) => it.kind === kind),
    // The nodes learn of a pause a few seconds after the page.
    isFailing: !controls[kind]?.function.paused && problemOf(kind)?.title.endsWith('fail'),
    figures: figuresOf(kind)?.map(withDoneRate),
    note: summaryOf(controls[kind]) || (problemOf(kind)?.title.endsWith('paused') && 'paused'),
  }));
  const worst = rows.find((it) => it.parked > 0) ?? rows.find((it) => it.isFailing);
  const kind = route.kind ?? (backlog && (worst ?? rows.find((it) => it.waiting) ?? rows[0])?.kind);
  // Keep the function when its trouble is over, so that no other one takes its place.
  useEffect(() => {
    if (kind && !route.kind) adjust({ kind });
  }, [kind, route.kind]);

  if (!backlog || !plots) return null;
  if (!kind) return html`<${Empty} title="No jobs">This node knows of no recent ones.<//>`;
  if (!rows.some((it) => it.kind === kind)) {
    return html`
      <${Functions} rows=${rows} times=${times} />
      <${Empty} title="No jobs of ${functionOf(kind)}">No such function has run lately.<//>`;
  }
  const shared = { kind, version: changes, onChange: () => setChanges((before) => before + 1) };
  return html`
    <${Functions} rows=${rows} times=${times} chosen=${kind} />
    <header class="title">
      <h2>${functionOf(kind)}</h2>
      <${Choice} label="Period" options=${PERIODS} value=${period} onChange=${setPeriod} />
    </header>
    <${JobPlots} times=${times} ...${rows.find((it) => it.kind === kind)} />
    <${GivenUp} key=${kind} kind=${kind} />
    <${Details} key=${kind} controls=${controls[kind]} ...${shared} />`;
}

// Lets the plots end with the counts of the table, which can be a few seconds newer.
function withLatest(figures, backlog, kind) {
  const counts = backlog?.find((it) => it.kind === kind) ?? {};
  const { waiting = 0, running = 0, retried = 0, oldest = 0 } = counts;
  const latest = { waiting: waiting - running - retried, running, retried, oldest };
  return figures?.with(-1, { ...figures.at(-1), ...latest });
}

function Details({ controls, ...shared }) {
  const { sort, filter, error } = usePage().route;
  const [status] = STATUSES.find(([name]) => name === sort) ?? STATUSES[0];
  // A job that is selected by its id stays on the page when its status changes.
  let selection = { ...(status !== 'all' && { [status]: true }), ...(error && { error }) };
  if (filter) selection = { job: filter };
  return html`
    ${controls && html`<${JobControls} controls=${controls} ...${shared} />`}
    <div class="columns">
      <${Errors} controls=${controls} ...${shared} />
      <${Keys} controls=${controls} ...${shared} />
    </div>
    <div class="toolbar">
      <${Filter} label="Job id" />
      <${Choice} label="Show" options=${STATUSES} value=${status}
        onChange=${(sort) => go({ sort, filter: null })} />
      ${error && html`<button class="pill" onClick=${() => go({ error: null })}>One error ✕</button>`}
    </div>
    <div class="card list stored">
      <${Waiting} key=${JSON.stringify(selection)} kind=${shared.kind} controls=${controls}
        selection=${selection} />
    </div>`;
}

const Functions = ({ rows, times, chosen }) => html`
  <div class="card list backlog jobs">
    <table>
      <thead><tr>
        <th>Jobs of</th><th class="number">Waiting</th><th class="number">Running</th>
        <th class="number">Retried</th><th class="number">Parked</th>
        <th class="number medium" title="In the last hour">Gave up</th>
        <th class="number medium">Oldest</th><th class="number medium">Done/s</th>
        <th class="wide plot"><span class="hidden">Done over time</span></th>
      </tr></thead>
      <tbody>
        ${rows.map(
          (row) => html`
          <${Counts} key=${row.kind} times=${times} isOpen=${row.kind === chosen} ...${row} />`,
        )}
      </tbody>
    </table>
  </div>`;

function Counts({ kind, note, isFailing, isOpen, times, figures, ...counts }) {
  const { waiting = 0, running = 0, retried = 0, parked = 0, oldest } = counts;
  const level = parked > 0 ? 'failure' : isFailing && 'warning';
  return html`
    <tr class="${level} ${isOpen && 'open'}">
      <td>
        <${Link} data-row to=${toView('jobs', { kind, sort: parked > 0 && 'parked' })}>
          ${functionOf(kind)}
        <//>
        ${isFailing && html` <span class="pill warning">failing</span>`}
        ${note && html` <span class="pill">${note}</span>`}
      </td>
      <td class="number">${count(waiting - running - retried)}</td>
      <td class="number">${count(running)}</td>
      <td class="number">${count(retried)}</td>
      <td class="number">${parked > 0 && html`<${Mark} level="failure" /> `}${count(parked)}</td>
      <td class="number medium gave-up">${count(figures?.at(-1).gave_up ?? 0)}</td>
      <td class="number medium">${waiting > 0 ? span(oldest) : '–'}</td>
      <td class="number medium">${rate(figures?.at(-1).done_rate ?? 0)}</td>
      <td class="wide"><${Line} points=${pointsOf(times, figures, 'done_rate')} /></td>
    </tr>`;
}
