// The overview: current problems, the cluster diagram, key figures and the latest events.

import { firstPlacement, nodeName, usePage, useQuery } from '../data.js';
import { DAY, MINUTE, bytes, count, millis, plural, rate, short, span, time } from '../format.js';
import { html } from '../html.js';
import { useState } from '../render.js';
import { go, toNode, toProcess, toView } from '../route.js';
import { Line } from '../parts/chart.js';
import { Cluster, Versions } from '../parts/cluster.js';
import { Link, Mark } from '../parts/common.js';
import { groupEvents, subjectOf } from '../parts/event.js';
import { isOfJobs } from '../parts/jobs.js';
import { Shares } from '../parts/shares.js';

const CHART_TIME = 15 * MINUTE;
const LINES_MAX = 8;

// The key figures. A figure with a `subject` is coloured while there is a problem with that kind of
// subject.
const FIGURES = [
  { name: 'failure_rate', label: 'Failed calls per second', format: rate, subject: 'calls' },
  { name: 'p99_ms', label: 'Call time, worst p99', format: millis },
  { name: 'longest_mailbox', label: 'Longest mailbox', format: short, subject: 'process' },
  { name: 'message_rate', label: 'Messages per second', format: rate },
  { name: 'processes', label: 'Processes', format: short },
  { name: 'memory_bytes', label: 'Memory', format: bytes },
];

const PARKED = { message_parked: 'store', job_parked: 'jobs' };

// For each kind of problem subject, a function that returns the route to open.
const SUBJECTS = {
  node: toNode,
  process: toProcess,
  child: (name) =>
    isOfJobs(name) ? toView('jobs', { kind: name }) : toView('tree', { filter: name, only: null }),
  calls: (filter) => toView('calls', { filter }),
  placement: (of) => toView('placement', { of }),
  release: () => toView('events', { filter: null, only: null }),
  events: (filter) =>
    PARKED[filter]
      ? toView(PARKED[filter], { sort: 'parked' })
      : toView('events', { filter, only: null }),
};

export function Overview() {
  const { moment } = usePage();
  const { problems, nodes, events } = moment;
  const byTitle = Map.groupBy(groupEvents(events), ({ title }) => title);
  const latest = [...byTitle.values()].map(([event]) => ({ ...event, to: subjectOf(event) }));
  return html`
    <div class="overview">
      <section class="problems" aria-label="Problems">
        <${Verdict} />
        ${problems.map((it) => html`<${Problem} key=${JSON.stringify(it.subject)} ...${it} />`)}
      </section>
      <div class="pictures">
        <${Shares} />
        <${Cluster} placement=${firstPlacement(moment)} /><${Figures} />
        <${Versions} nodes=${nodes.filter(({ state }) => state === 'up')} />
      </div>
      <div class="recent">
        ${problems.length === 0 && html`<${Incidents} />`}
        <${Lines} title="Latest events" lines=${latest} />
      </div>
    </div>`;
}

function Verdict() {
  const { moment, route, isLost } = usePage();
  const { problems, more_problems = 0, figures } = moment;
  const nodes = moment.nodes.filter(({ state }) => state !== 'left');
  const up = nodes.filter(({ state }) => state === 'up').length;
  const fine = html`
    <${Mark} level="fine" />Everything ${route.at || isLost ? 'was' : 'is'} running`;
  const processes = plural(figures.processes, 'process', 'processes');
  return html`
    <header class="verdict">
      <h2>${problems.length > 0 ? plural(problems.length + more_problems, 'problem') : fine}</h2>
      <p>${count(up)} of ${plural(nodes.length, 'node')} up · ${processes}</p>
    </header>`;
}

function Problem({ level, title, text, since, subject, node }) {
  const { moment } = usePage();
  const [[kind, value]] = Object.entries(subject);
  // A comparison of releases that does not know its start has the time of the moment.
  const hasStart = kind !== 'release' || since !== moment.time;
  return html`
    <${Link} class="card problem ${level}" to=${SUBJECTS[kind](value)} data-row>
      <${Mark} level=${level} />
      <h3>${title}</h3>
      <p>${text}</p>
      <small>
        ${node && `on ${nodeName(moment, node)} · `}
        ${hasStart && `since ${time(since)} · ${span(moment.time - since)}`}
      </small>
    <//>`;
}

// Lists the problems of the last day. Shown when there are no current problems.
function Incidents() {
  const { moment } = usePage();
  const to = Math.ceil(moment.time / MINUTE) * MINUTE;
  const { data } = useQuery('timeline', { from: to - DAY, to });
  const earlier = (data?.incidents ?? []).filter((it) => it.time <= moment.time);
  const lines = earlier.reverse().map((it) => ({ ...it, to: { at: it.time } }));
  return html`<${Lines} title="Earlier problems" lines=${lines} />`;
}

const Lines = ({ title, lines }) =>
  lines.length > 0 &&
  html`
  <section class="lines">
    <h3>${title}</h3>
    ${lines.slice(0, LINES_MAX).map(
      (line) => html`
      <${Link} key=${line.time} to=${line.to} data-row>
        <${Mark} level=${line.level} /><span>${line.title}</span><time>${time(line.time)}</time>
      <//>`,
    )}
  </section>`;

// All charts share one cursor: pointing at one shows the values of all at that time.
function Figures() {
  const { moment } = usePage();
  const [cursor, setCursor] = useState(null);
  const { data } = useQuery('timeline', { from: moment.time - CHART_TIME, to: moment.time });
  const points = [...(data?.points ?? []).filter((point) => point.time < moment.time), moment];
  const length = moment.time - points[0].time;
  const share = (point) => (length > 0 ? (point.time - points[0].time) / length : 1);
  const marked = points.findIndex((point) => share(point) >= Math.min(1, cursor ?? 1));
  const point = ({ currentTarget, clientX }) => {
    const { left, width } = currentTarget.getBoundingClientRect();
    setCursor((clientX - left) / width);
  };
  const level = (kind) => moment.problems.find(({ subject }) => kind in subject)?.level;
  const nodes = plural(moment.nodes.filter(({ figures }) => figures).length, 'node');
  return html`
    <section aria-label="Key figures">
      <div class="figures">
        ${FIGURES.map(
          ({ name, label, format, subject }) => html`
          <div class="card figure ${level(subject)}">
            <small>${label}</small>
            <strong class="toned">${format(points[marked].figures[name])}</strong>
            <div onPointerMove=${point} onPointerLeave=${() => setCursor(null)}
              onClick=${() => cursor != null && go({ at: points[marked].time })}>
              <${Line} marked=${marked}
                points=${points.map((it) => [share(it), it.figures[name]])} />
            </div>
          </div>`,
        )}
      </div>
      <p class="legend">
        ${
          cursor == null
            ? `The ${span(length)} up to ${time(moment.time)}, measured on ${nodes}`
            : `At ${time(points[marked].time)}. Click to show this moment.`
        }
      </p>
    </section>`;
}
