// The versions and shares of the nodes side by side, and the form that changes a share.

import { post } from '../api.js';
import { usePage } from '../data.js';
import { short } from '../format.js';
import { html } from '../html.js';
import { useState } from '../render.js';
import { Mark } from './common.js';

const NUMBERS = ['Share', 'Nodes', 'Slots', 'Messages', 'Failures'];

export function Shares() {
  const { releases = [] } = usePage().moment;
  const programs = [...new Set(releases.map(({ program }) => program))];
  if (programs.length < 2 && releases.every(({ share }) => share === 'off')) return null;
  return html`
    <section class="card shares" aria-label="Shares">
      <table>
        <thead><tr>
          <th>Last 5 minutes</th>${NUMBERS.map((title) => html`<th class="number">${title}</th>`)}
        </tr></thead>
        <tbody>${releases.map((release) => html`<${Release} ...${release} />`)}</tbody>
      </table>
      ${programs.length > 1 && html`<${ShareForm} versions=${programs.filter(Boolean)} />`}
    </section>`;
}

function Verdict({ is_worse, is_judged, findings = [] }) {
  if (!is_worse) return is_judged === false && html` <small>not yet judged</small>`;
  const reasons = [...new Set(findings.map(({ reason }) => reason))];
  return html` <${Mark} level="failure" /> worse: ${reasons.join(', ')}`;
}

const Release = ({ program, share, nodes, slots, messages, failures, ...verdict }) => html`
  <tr class=${verdict.is_worse ? 'failure' : ''}>
    <td>${program ?? 'unknown'}<${Verdict} ...${verdict} /></td>
    <td class="number">${share}</td>
    ${[nodes.length, slots, messages, failures].map(
      (value) => html`<td class="number">${value == null ? '–' : short(value)}</td>`,
    )}
  </tr>`;

// Changes the share of the `node`, or of one of the `versions`.
export function ShareForm({ node, versions }) {
  const { access, signIn, route } = usePage();
  const [note, setNote] = useState('');
  if (route.at) return null;

  async function save(event) {
    event.preventDefault();
    if (access.right !== 'act') return signIn();
    const fields = Object.fromEntries(new FormData(event.target));
    setNote('Working…');
    try {
      const nodes = await (await post('share', { node, ...fields })).json();
      const outcome = ({ error, share, before }) => error ?? `share ${share}, was ${before}`;
      setNote(nodes.map((node) => `${node.name}: ${outcome(node)}`).join(' · '));
    } catch (error) {
      setNote(error.message);
    }
  }
  return html`
    <form class="share-form" aria-label="Share" onSubmit=${save}>
      ${
        versions &&
        html`
        <select aria-label="Version" name="version" required>
          <option value="">Choose a version</option>
          ${versions.map((name) => html`<option key=${name} value=${name}>${name}</option>`)}
        </select>`
      }
      <input aria-label="Share" placeholder="1%, 0% or off" name="share" required />
      <button class="button">Set share</button>
      <p role="status">${note}</p>
    </form>`;
}
