// Small charts. They stretch to their container, so nothing has to be measured.

import { html } from '../html.js';

export const clamp = (share) => Math.max(0, Math.min(1, share));
export const position = (share) => `${(clamp(share) * 100).toFixed(2)}%`;

// A line chart with a filled area. Each of `points` is `[x, value]`, where `x` is a fraction of the
// width.
export function Line({ points, marked }) {
  if (points.length === 0) return html`<span class="line" />`;
  const top = Math.max(...points.map(([, value]) => value)) * 1.15 || 1;
  const scaled = points.map(([x, value]) => [x, 1 - value / top]);
  const line = scaled.map((point) => point.map((share) => share.toFixed(4))).join('L');
  const dot = scaled[marked];
  return html`
    <span class="line" aria-hidden="true">
      <svg viewBox="0 0 1 1" preserveAspectRatio="none">
        <path class="area" d="M${points[0][0]} 1L${line}V1Z" />
        <path class="stroke" d="M${line}" />
      </svg>
      ${dot && html`<i class="dot" style=${{ left: position(dot[0]), top: position(dot[1]) }} />`}
    </span>`;
}

export const Bar = ({ share }) => html`
  <span class="bar" aria-hidden="true"><i style=${{ width: position(share || 0) }} /></span>`;
