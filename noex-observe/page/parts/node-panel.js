// One node in detail.

import { nodeLevel, usePage } from '../data.js';
import { bytes, capital, count, millis, percent, rate, span, time, words } from '../format.js';
import { html } from '../html.js';
import { toView } from '../route.js';
import { Versions } from './cluster.js';
import { Copied, Empty, Facts, Link, Mark, NodeLink } from './common.js';
import { ShareForm } from './shares.js';

export function NodePanel({ id }) {
  const { moment } = usePage();
  const node = moment.nodes.find((node) => node.id === id);
  if (!node) return html`<${Empty} title=${id}>This node is not known at this time.<//>`;
  const { name, state, since, reason, figures, lists, share } = node;
  return html`
    <header><h2>${name}</h2><p><code>${id}</code></p></header>
    <p class="notice ${nodeLevel({ state })}">
      ${capital(state)} for ${span(moment.time - since)}, since ${time(since)}
      ${reason && `: ${words(reason)}`}
    </p>
    ${
      state !== 'up' &&
      html`
      <${Link} class="button" to=${{ at: since - 1 }}>Show the moment before<//>`
    }
    ${moment.problems
      .filter((problem) => problem.node === id)
      .map(
        ({ level, title, text }) => html`
      <p class="notice ${level}"><${Mark} level=${level} /> <b>${title}.</b> ${text}</p>`,
      )}
    ${figures && html`<${Facts} facts=${facts(figures)} />`}
    ${state === 'up' && html`<${Versions} nodes=${[node]} />`}
    ${
      share &&
      html`<section><h3>Share: ${share}</h3><${ShareForm} key=${id} node=${id} /></section>`
    }
    ${lists?.copied_at && html`<p><${Copied} nodes=${[node]} /></p>`}
    ${lists && html`<${Details} id=${id} connections=${lists.connections} />`}
    ${
      !lists &&
      state === 'up' &&
      html`
      <p>
        There are no lists of this node. It does not answer, has no observer, or has ended since.
        Other nodes only keep the lists of its last few minutes.
      </p>`
    }`;
}

const facts = (figures) => ({
  Processes: count(figures.processes),
  'Messages/s': rate(figures.message_rate),
  CPU: percent(figures.cpu_percent),
  Memory: bytes(figures.memory_bytes),
  'Calls/s': rate(figures.call_rate),
  'Failed/s': rate(figures.failure_rate),
  'Call p99': millis(figures.p99_ms),
  'Top mailbox': count(figures.longest_mailbox),
});

const Details = ({ id, connections }) => html`
  <section>
    <h3>Connections</h3>
    <table class="connections">
      <thead><tr>
        <th>Node</th>
        ${['Round trip', 'Sent', 'Received'].map((title) => html`<th class="number">${title}</th>`)}
      </tr></thead>
      <tbody>
        ${connections.map(
          ({ peer, round_trip_ms, sent_bytes, received_bytes }) => html`
          <tr key=${peer}>
            <td><${NodeLink} id=${peer} /></td>
            <td class="number">${millis(round_trip_ms)}</td>
            <td class="number">${bytes(sent_bytes)}</td>
            <td class="number">${bytes(received_bytes)}</td>
          </tr>`,
        )}
      </tbody>
    </table>
  </section>
  <div class="actions">
    ${['processes', 'tree', 'events'].map(
      (view) => html`
      <${Link} class="button" to=${toView(view, { only: id })}>Its ${view}<//>`,
    )}
  </div>`;
