// The time bar, which selects the time within the last day that all views show.

import { usePage, useQuery } from '../data.js';
import { DAY, HOUR, MINUTE, SECOND, span, time } from '../format.js';
import { html } from '../html.js';
import { useEffect, useState } from '../render.js';
import { adjust, go } from '../route.js';
import { Line, position } from './chart.js';
import { Choice, IconButton, useWidth } from './common.js';

const RANGES = [
  [DAY, '24 h'],
  [HOUR, '1 h'],
  [5 * MINUTE, '5 min'],
];
const TICKS = [1 / 6, 0.5, 1, 2, 5, 10, 30, 60, 120, 180, 360, 720].map((it) => it * MINUTE);

// The minimum distance between ticks, and the estimated width of a letter, in pixels.
const TICK_WIDTH = 80;
const LETTER_WIDTH = 6.2;

export function TimeBar() {
  const {
    route: { at },
    moment,
    now,
    isLost,
  } = usePage();
  const [range, setRange] = useState(DAY);
  const [center, setCenter] = useState(at);
  const to = range < DAY && center ? Math.min(now, center + range / 2) : now;
  const { data } = useQuery('timeline', { from: to - range, to });
  const { first = now, points = [], incidents = [] } = data ?? {};
  const from = Math.min(to - SECOND, Math.max(first, to - range));
  // Centre the range on the selected time when the range changes, or when the selected time leaves
  // it.
  useEffect(() => setCenter(at), [range]);
  useEffect(() => {
    if (!at || at < from || at > to) setCenter(at);
  }, [at]);

  const previous = incidents.findLast((incident) => incident.time < (at ?? Infinity));
  const next = at && incidents.find((incident) => incident.time > at);
  const shown = at ? (moment?.time ?? at) : now;
  const state = at ? `${span(now - shown)} ago` : isLost ? 'Not connected' : 'Live';
  return html`
    <footer class="timebar ${at ? 'past' : !isLost && 'live'}">
      <div class="clock"><strong>${time(shown)}</strong><small>${state}</small></div>
      <${Track} ...${{ first, from, to, points, incidents }} />
      <div class="tools">
        <${IconButton} icon="left" label="Previous incident" data-key="["
          disabled=${!previous} onClick=${() => go({ at: previous.time })} />
        <${IconButton} icon="right" label="Next incident" data-key="]"
          disabled=${!next} onClick=${() => go({ at: next.time })} />
        <${Choice} label="Range" options=${RANGES} value=${range} onChange=${setRange} />
        <button class="button ${at && 'primary'}" data-key="l" disabled=${!at}
          onClick=${() => go({ at: null })}>Live</button>
      </div>
    </footer>`;
}

function Track({ first, from, to, points, incidents }) {
  const { route, now } = usePage();
  const [ref, width] = useWidth();
  const at = route.at ?? now;
  const share = (moment) => (moment - from) / (to - from);
  const place = (moment) => ({ left: position(share(moment)) });
  const travel = (moment) => adjust({ at: moment >= now ? null : Math.max(first, moment) });
  const press = (event) => {
    const direction = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1 }[event.key];
    if (!direction) return;
    event.preventDefault();
    travel(at + direction * Math.max(10 * SECOND, (to - from) / 200));
  };
  return html`
    <div class="track" ref=${ref}>
      <div aria-hidden="true">
        <${Line} points=${points.map((point) => [share(point.time), point.figures.message_rate])} />
        ${periods(points, to).map(
          ({ level, start, end }) => html`
          <i class="period ${level}"
            style=${{ ...place(start), right: position(1 - share(end)) }} />`,
        )}
        ${incidents.map((it) => html`<i class="incident ${it.level}" style=${place(it.time)} />`)}
        ${labels(incidents, share, width).map(
          ({ level, title, left }) => html`
          <b class="toned ${level}" style=${{ left: `${left}px` }}>${title}</b>`,
        )}
        ${ticks(from, to, width).map(([it, text]) => html`<time style=${place(it)}>${text}</time>`)}
        <i class="playhead" style=${place(at)} />
      </div>
      <input type="range" data-key="t" aria-label="Time"
        aria-valuetext=${route.at ? time(at) : 'Live'}
        min="0" max=${to - from} value=${at - from} onKeyDown=${press}
        onInput=${({ target }) => travel(from + target.valueAsNumber)} />
    </div>`;
}

// Returns the periods in which there were problems, each with its severity level.
function periods(points, to) {
  const changes = points.filter((point, index) => point.level !== points[index - 1]?.level);
  return changes
    .map(({ level, time }, index) => ({ level, start: time, end: changes[index + 1]?.time ?? to }))
    .filter(({ level }) => level);
}

// Returns the incident labels that fit without overlapping. Failures take priority over warnings.
function labels(incidents, share, width) {
  const placed = [];
  for (const incident of incidents.toSorted((a, b) => a.level.localeCompare(b.level))) {
    const size = incident.title.length * LETTER_WIDTH + 8;
    const left = Math.min(share(incident.time) * width, width - size);
    const isFree = placed.every((other) => left + size < other.left || left > other.right);
    if (left >= 0 && isFree) placed.push({ ...incident, left, right: left + size });
  }
  return placed;
}

// Returns the ticks of the time axis as [time, label] pairs, at round values of the local time.
function ticks(from, to, width) {
  const step = TICKS.find((step) => (step / (to - from)) * width >= TICK_WIDTH) ?? DAY;
  const offset = new Date(from).getTimezoneOffset() * MINUTE;
  const all = [];
  for (let at = Math.ceil((from - offset) / step) * step + offset; at < to; at += step) {
    all.push([at, time(at).slice(0, step < MINUTE ? 8 : 5)]);
  }
  return all;
}
