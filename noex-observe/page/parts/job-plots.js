// The figures of one function with jobs, as plots over time.

import { rate, short, span, time } from '../format.js';
import { html } from '../html.js';
import { useState } from '../render.js';
import { Line } from './chart.js';

const FIGURES = [
  { name: 'waiting', label: 'Waiting', format: short },
  { name: 'running', label: 'Running', format: short },
  { name: 'done_rate', label: 'Done per second', format: rate },
  { name: 'gave_up', label: 'Gave up, last hour', format: short, tone: 'warning' },
  { name: 'failure_rate', label: 'Failures per second', format: rate, tone: 'warning' },
  { name: 'retried', label: 'Waiting for a retry', format: short, tone: 'warning' },
  { name: 'oldest', label: 'Age of the oldest', format: (age) => (age > 0 ? span(age) : '–') },
];

export const withDoneRate = (point) => ({
  ...point,
  done_rate: Math.max(0, point.end_rate - (point.gave_up_rate ?? 0)),
});

// Returns the points of one figure for a `Line`. An idle function has no `figures`.
export function pointsOf(times, figures, name) {
  const length = times.at(-1) - times[0];
  return times.map((at, i) => [length > 0 ? (at - times[0]) / length : 1, figures?.[i][name] ?? 0]);
}

// All plots share one cursor. A figure has its `tone` while the function `isFailing`.
export function JobPlots({ times, figures, isFailing }) {
  const [cursor, setCursor] = useState(null);
  const marked = pointsOf(times).findIndex(([x]) => x >= Math.min(1, cursor ?? 1));
  const point = ({ currentTarget, clientX }) => {
    const { left, width } = currentTarget.getBoundingClientRect();
    setCursor((clientX - left) / width);
  };
  if (times.length === 0) return null;
  return html`
    <div class="figures plots">
      ${FIGURES.map(
        ({ name, label, format, tone }) => html`
        <div class="card figure ${isFailing && (tone ?? '')}">
          <small>${label}</small>
          <strong class="toned">${format(figures?.[marked][name] ?? 0)}</strong>
          <div onPointerMove=${point} onPointerLeave=${() => setCursor(null)}>
            <${Line} marked=${marked} points=${pointsOf(times, figures, name)} />
          </div>
        </div>`,
      )}
    </div>
    <p class="legend">
      ${
        cursor == null
          ? `The ${span(times.at(-1) - times[0])} up to ${time(times.at(-1))}`
          : `At ${time(times[marked])}`
      }
    </p>`;
}
