// One process in detail.

import { processLevel, usePage, useQuery } from '../data.js';
import { SECOND, bytes, count, rate, span, time } from '../format.js';
import { html } from '../html.js';
import { useEffect, useState } from '../render.js';
import { toProcess } from '../route.js';
import { Actions } from './actions.js';
import { Bar } from './chart.js';
import { Empty, Facts, Link, NodeLink } from './common.js';

const STATUSES = {
  Waiting: 'Idle: it waits for a message.',
  Handling: 'Busy with a message.',
  Suspended: 'Suspended: it takes no messages until it is resumed.',
  Exiting: 'About to end.',
};

export const ProcessPanel = ({ pid }) => html`<${usePage().route.at ? Past : Live} pid=${pid} />`;

function Live({ pid }) {
  const { now } = usePage();
  const [asked, setAsked] = useState({ time: now, count: 0 });
  const { data } = useQuery('process', { pid }, asked);
  const refresh = () => setAsked(({ count }) => ({ time: now, count: count + 1 }));
  // Refresh at the interval that the node suggests, which depends on the cost of the request.
  useEffect(() => {
    if (now - asked.time >= (data?.refresh ?? 10 * SECOND)) refresh();
  }, [now]);

  if (!data) return html`<p>Asking its node…</p>`;
  if (data.outcome === 'no_answer') return html`<${Empty} title="Its node does not answer" />`;
  if (data.outcome === 'ended') {
    return html`
      <${Empty} title="This process has ended, or its node is down">
        If it was restarted, it has a new pid.
      <//>`;
  }
  return html`
    <${Summary} process=${data.process} node=${data.node} connections=${data.connections}>
      <p class="notice ${processLevel(data.process)}"><${Activity} ...${data} /></p>
    <//>
    <section><h3>State</h3><${State} ...${data} /></section>
    <${Relations} ...${data} />
    <section><h3>Last messages</h3><${Messages} ...${data} /></section>
    <${Actions} ...${data} onDone=${refresh} />`;
}

// Shows a process at a past time. Only its row in the process list or tree was recorded, not its
// state.
function Past({ pid }) {
  const { moment, route } = usePage();
  const { data } = useQuery('moment', { view: 'processes', at: route.at, node: route.only });
  for (const { id, lists } of [...moment.nodes, ...(data?.nodes ?? [])].filter((it) => it.lists)) {
    const all = [...lists.processes, ...lists.tree.map(({ process }) => process)];
    const process = all.find((process) => process?.pid === `<${pid}>`);
    if (!process) continue;
    return html`
      <${Summary} process=${process} node=${id} />
      <p>States, links and messages are not recorded.</p>
      <${Link} class="button" to=${{ at: null }}>Show it live<//>`;
  }
  return (
    data &&
    html`
    <${Empty} title="Not recorded at this time">
      The process did not run, was in none of the lists, or its node's lists are gone.
    <//>`
  );
}

function Summary({ process, node, connections, children }) {
  const { pid, name, server, mailbox, capacity } = process;
  const facts = {
    ...(process.pool_queue != null && { 'Pool queue': count(process.pool_queue) }),
    Mailbox: count(mailbox),
    'Messages/s': rate(process.rate),
    Memory: bytes(process.memory),
    Age: span(process.age),
    ...(connections > 0 && { Connections: count(connections) }),
  };
  return html`
    <header>
      <h2>${name ?? pid}</h2>
      <p>${server ?? 'Process'} on <${NodeLink} id=${node} /> · <code>${pid}</code></p>
    </header>
    ${children}
    <div class=${processLevel(process)}>
      <${Facts} facts=${facts} />
      ${
        capacity &&
        html`
        <${Bar} share=${mailbox / capacity} />
        <small>The mailbox has room for ${count(capacity)} messages.</small>`
      }
    </div>`;
}

function Activity({ process, status, called, called_nodes }) {
  if (status === 'Waiting' && process.pool_queue > 0) return 'Waits for a free worker.';
  if (called.total === 0 && called_nodes.length === 0) return STATUSES[status];
  const nodes = called_nodes.map((id) => html`the node <${NodeLink} id=${id} />`);
  return html`Waits for a reply from ${commas([...links(called), ...nodes])}.`;
}

function State({ state, is_busy }) {
  if (state != null) return html`<pre tabindex="0">${state}</pre>`;
  if (is_busy) return html`<p>The process is too busy to show its state.</p>`;
  return html`<p>Not shown. A server shows it with <code>#[noex::server(debug)]</code>.</p>`;
}

function Relations(process) {
  const relations = [
    ['Parent', process.parent],
    ['Linked to', process.links],
    ['Monitors', process.monitors],
    ['Monitored by', process.monitored_by],
  ].filter(([, { total }]) => total > 0);
  return (
    relations.length > 0 &&
    html`
    <section>
      <h3>Relations</h3>
      <dl class="pairs">
        ${relations.map(([title, list]) => html`<dt>${title}</dt><dd>${commas(links(list))}</dd>`)}
      </dl>
    </section>`
  );
}

const links = ({ first, total }) => [
  ...first.map(
    ([pid, name]) => html`<${Link} class="link" to=${toProcess(pid)}>${name ?? pid}<//>`,
  ),
  ...(total > first.length ? [`${count(total - first.length)} more`] : []),
];

const commas = (items) => items.map((item, index) => [index > 0 && ', ', item]);

function Messages({ messages, is_traced }) {
  if (messages.length === 0) {
    return html`<p>${is_traced ? 'None since the trace began.' : 'Trace it to see them.'}</p>`;
  }
  return html`
    <table class="messages"><tbody>
      ${messages.map(
        (message) => html`
        <tr>
          <td><time>${time(message.time)}.${`${message.time}`.slice(-3)}</time></td>
          <td><b>${message.name}</b> <small>${message.kind}</small></td>
          <td class="number"><small>${count(message.queued)} waiting</small></td>
        </tr>`,
      )}
    </tbody></table>`;
}
