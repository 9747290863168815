// Small pieces that several views use.

import { nodeName, usePage } from '../data.js';
import { count, time } from '../format.js';
import { html } from '../html.js';
import { useEffect, useRef, useState } from '../render.js';
import { adjust, go, href, toEntity, toNode } from '../route.js';

// Each severity level has its own shape, so that no meaning depends on colour alone.
const SHAPES = {
  failure: 'M1.5 1.5h9v9h-9z',
  warning: 'M6 1.5L11 10.5H1z',
  fine: 'M1.5 6.5l3.3 3.3l6-7',
  note: 'M6 4a2 2 0 1 0 .01 0z',
};

const ICONS = {
  close: 'M4 4l8 8M12 4l-8 8',
  search: 'M7 2.5a4.5 4.5 0 1 0 .01 0zM10.3 10.3L14 14',
  theme: 'M13.5 9.5A5.8 5.8 0 1 1 6.5 2.5a5 5 0 0 0 7 7z',
  keyboard: 'M1.5 4h13v8h-13zM5 9.5h6M4.5 6.5h.1M8 6.5h.1M11.5 6.5h.1',
  left: 'M10 3.5L5.5 8l4.5 4.5',
  right: 'M6 3.5L10.5 8L6 12.5',
};

export const Mark = ({ level }) => html`
  <svg class="mark ${level ?? 'note'}" viewBox="0 0 12 12" role="img" aria-label=${level ?? 'note'}>
    <path d=${SHAPES[level ?? 'note']} />
  </svg>`;

export const Icon = ({ name }) => html`
  <svg class="icon" viewBox="0 0 16 16" aria-hidden="true"><path d=${ICONS[name]} /></svg>`;

export const IconButton = ({ icon, label, ...rest }) => html`
  <button class="tool" aria-label=${label} title=${label} ...${rest}>
    <${Icon} name=${icon} />
  </button>`;

// A link to the current route, with the values in `to` changed.
export function Link({ to, children, ...rest }) {
  // Subscribe to the page context, so that `href` is computed again whenever the route changes.
  usePage();
  return html`<a href=${href(to)} ...${rest}>${children}</a>`;
}

export const NodeLink = ({ id }) => html`
  <${Link} class="link" to=${toNode(id)}>${nodeName(usePage().moment, id)}<//>`;

export const EntityLink = ({ server, ...rest }) => html`
  <${Link} class="link" to=${toEntity(server)} ...${rest}>${server.kind} ${server.key}<//>`;

// Lets a list show the processes of noex itself.
export function OwnChoice() {
  const { own } = usePage().route;
  return html`
    <label class="check">
      <input type="checkbox" checked=${Boolean(own)} onChange=${() => go({ own: !own })} />
      Show noex's own
    </label>`;
}

export const Empty = ({ title, children }) => html`
  <div class="empty"><h2>${title}</h2><p>${children}</p></div>`;

export const Facts = ({ facts }) => html`
  <dl class="facts">
    ${Object.keys(facts).map((name) => html`<div><dt>${name}</dt><dd>${facts[name]}</dd></div>`)}
  </dl>`;

// A group of buttons of which one is selected. `options` are `[value, label]` pairs.
export const Choice = ({ label, options, value, onChange }) => html`
  <div class="choice" role="group" aria-label=${label}>
    ${options.map(
      ([option, text]) => html`
      <button aria-pressed=${option === value} onClick=${() => onChange(option)}>${text}</button>`,
    )}
  </div>`;

export const Filter = ({ label }) => html`
  <label class="filter">
    <${Icon} name="search" />
    <input type="search" data-key="/" placeholder=${label} aria-label=${label} spellcheck=${false}
      value=${usePage().route.filter} onInput=${({ target }) => adjust({ filter: target.value })} />
    <kbd>/</kbd>
  </label>`;

export function NodeChoice() {
  const { moment, route } = usePage();
  const choose = ({ target }) => go({ only: target.value });
  return html`
    <select aria-label="Node" value=${route.only} onChange=${choose}>
      <option value="">All nodes</option>
      ${moment.nodes.map(({ id, name }) => html`<option key=${id} value=${id}>${name}</option>`)}
    </select>`;
}

// Shows a notice if the data covers only some of the running nodes, or if some of it is a copy.
export function Coverage() {
  const running = usePage().moment.nodes.filter(({ state }) => ['up', 'silent'].includes(state));
  const listed = running.filter(({ lists }) => lists).length;
  const text = `Data of ${listed} of ${count(running.length)} nodes`;
  return html`
    ${listed < running.length && html`<span class="pill">${text}</span>`}
    <${Copied} nodes=${running} />`;
}

// Names the nodes whose lists come from a neighbour, because they have ended or don't answer.
export function Copied({ nodes }) {
  const copied = nodes.filter(({ lists }) => lists?.copied_at);
  const texts = copied.map(({ name, lists }) => `${name} from ${time(lists.copied_at)}`);
  return copied.length > 0 && html`<span class="pill copied">Last lists: ${texts.join(', ')}</span>`;
}

// For the views that read the store, which has no history. It only appears under a past time.
export function Present({ children }) {
  const { route, moment } = usePage();
  return (
    route.at &&
    html`
    <p class="notice present warning" role="note">
      <${Mark} level="warning" /> <b>This is the present, not ${time(moment.time)}.</b>${' '}
      ${children ?? 'The store is not recorded.'}${' '}
      <${Link} class="link" to=${{ at: null }}>Go live<//>
    </p>`
  );
}

// Returns a ref for an element, and its width, which is 0 before the first layout.
export function useWidth() {
  const ref = useRef();
  const [width, setWidth] = useState(0);
  useEffect(() => {
    const measure = () => setWidth(ref.current?.clientWidth);
    // Measure in the next frame, because rendering inside the observer's callback would change the
    // observed size.
    const observer = new ResizeObserver(() => requestAnimationFrame(measure));
    observer.observe(ref.current);
    measure();
    return () => observer.disconnect();
  }, []);
  return [ref, width];
}
