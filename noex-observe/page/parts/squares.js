// A grid of squares. All squares of the same colour are drawn as one SVG path, because 1,000
// separate elements would be slow.

import { html } from '../html.js';

const PITCH_MAX = 22;
const PITCH_MIN = 3;

// Returns the grid with the largest squares in which `capacity` squares fit into the given size.
export function fit(capacity, width, heightMax) {
  for (let size = PITCH_MAX; ; size--) {
    const columns = Math.max(1, Math.floor(width / size));
    const pitch = width / columns;
    const height = Math.ceil(capacity / columns) * pitch;
    if (height <= heightMax || size === PITCH_MIN) return { columns, pitch, height };
  }
}

// Returns a function that maps a value to a shade from 0 to 3. The average of the positive `values`
// gets shade 1.
export function shades(values) {
  const known = values.filter((value) => value > 0);
  const average = known.reduce((total, value) => total + value, 0) / known.length;
  return (value) => [0, 1.2, 2].filter((factor) => value > average * factor).length;
}

export function Squares({ tones, columns, pitch, height, framed = [] }) {
  const corner = (index) => `${(index % columns) + 0.25} ${Math.floor(index / columns) + 0.25}`;
  const square = (index) => `M${corner(index)}h.5v.5h-.5z`;
  const paths = {};
  tones.forEach((tone, index) => (paths[tone] = (paths[tone] ?? '') + square(index)));
  return html`
    <svg class="squares" width=${columns * pitch} height=${height} aria-hidden="true">
      <g transform="scale(${pitch})">
        <path class="frame" d=${framed.map(square).join('')} />
        ${Object.keys(paths).map((tone) => html`<path class="tone-${tone}" d=${paths[tone]} />`)}
      </g>
    </svg>`;
}
