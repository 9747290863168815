// The latest events up to the time that is shown.

import { matches, nodeName, usePage } from '../data.js';
import { capital, time, words } from '../format.js';
import { html } from '../html.js';
import { go } from '../route.js';
import { Choice, Coverage, Empty, Filter, Link, Mark, NodeChoice } from '../parts/common.js';
import { groupEvents, subjectOf } from '../parts/event.js';

const LEVELS = [
  ['', 'All'],
  ['warning', 'Warnings'],
  ['failure', 'Failures'],
];

export function Events() {
  const { moment, route } = usePage();
  const { only, level = '' } = route;
  const events = moment.events.filter(
    (it) => (!only || it.node === only) && (!level || it.level === level),
  );
  const rows = groupEvents(events).filter(({ kind, title, message, fields }) =>
    matches(route, kind, title, message, ...Object.values(fields)),
  );
  return html`
    <div class="toolbar">
      <${Filter} label="Kind, name or reason" /><${NodeChoice} />
      <${Choice} label="Level" options=${LEVELS} value=${level}
        onChange=${(level) => go({ level })} />
      <p>The latest of each kind. The slider shows earlier ones.</p>
      <${Coverage} />
    </div>
    <div class="card list">
      <ol class="events">${rows.map((row) => html`<${Row} key=${row.time} ...${row} />`)}</ol>
      ${rows.length === 0 && html`<${Empty} title="No event found" />`}
    </div>`;
}

function Row(event) {
  const { moment } = usePage();
  const { level, title, message, fields, nodes } = event;
  const names = [...new Set(nodes)].map((id) => nodeName(moment, id)).sort();
  const day = new Date(event.time).toDateString();
  return html`
    <li>
      <time>
        ${time(event.time)} ${day !== new Date(moment.time).toDateString() && day.slice(4, 10)}
      </time>
      <${Mark} level=${level} />
      <div>
        <${Link} to=${subjectOf(event)} data-row>${title}<//>
        <small>${nodes.length > names.length && 'several times, '}on ${names.join(', ')}</small>
      </div>
      <div>
        <p>${capital(message)}</p>
        <dl class="fields">
          ${Object.entries(fields).map(
            ([name, value]) => html`
            <div><dt>${words(name)}</dt><dd>${value}</dd></div>`,
          )}
        </dl>
      </div>
    </li>`;
}
