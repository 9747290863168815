// The attempts and the steps of one job, as bars on a common axis of time.

import { usePage } from '../data.js';
import { duration, moment, plural, time } from '../format.js';
import { html } from '../html.js';
import { position } from './chart.js';

const TONES = { failed: 'failure', crashed: 'failure', interrupted: 'warning' };

// An attempt or a step is `[name, began, ended]`. `began` is the beginning of a running attempt.
export function JobBars({ started, ended, failures, attempts, steps = [], began, isRunning }) {
  const { now } = usePage();
  const all = isRunning && began ? [...attempts, ['running', began, ended]] : attempts;
  if (all.length === 0) return null;
  // The clocks of the owner and of the job can differ a little.
  const start = Math.min(started, all[0][1]);
  const length = Math.max(1, ended - start);
  const bar = ([name, from, to], tone) => html`
    <i class=${tone} title="${name}: from ${time(from)}, for ${duration(to - from)}"
      style=${{ left: position((from - start) / length), width: position((to - from) / length) }} />`;
  // Only the first and the last attempts of a long trail are stored.
  const total = Math.max(
    all.length,
    failures + all.filter(([end]) => TONES[end] !== 'failure').length,
  );
  const busy = all.reduce((sum, [, from, to]) => sum + to - from, 0);
  return html`
    <div class="bars">
      <span>${plural(total, 'attempt')}</span>
      <span class="lane attempts">${all.map((it) => bar(it, TONES[it[0]]))}</span>
      <small>${total === all.length && `ran ${duration(busy)}`}</small>
      ${steps.map(
        (step) => html`
        <span title=${step[0]}>${step[0]}</span>
        <span class="lane">${bar(step, 'step')}</span>
        <small>${duration(step[2] - step[1])}</small>`,
      )}
      <span class="ends"><time>${moment(start, now)}</time><time>${moment(ended, now)}</time></span>
    </div>`;
}
