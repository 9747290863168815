// The page header: the tabs, the number of problems, and the buttons for sign-in, theme and help.

import { setToken } from '../api.js';
import { nodeName, usePage } from '../data.js';
import { html } from '../html.js';
import { KEYS } from '../keyboard.js';
import { toLabel, useEffect, useRef } from '../render.js';
import { go, toView } from '../route.js';
import { Icon, IconButton, Link } from './common.js';

export function Header({ views, current }) {
  const { moment, access, signIn, recheck } = usePage();
  const problems = moment?.problems ?? [];
  const help = useRef();
  useEffect(() => {
    document.title = problems.length > 0 ? toLabel(`${problems[0].title} · noex`) : 'noex';
  }, [problems[0]?.title]);
  const signOut = () => {
    setToken('');
    recheck();
  };
  const total = problems.length + (moment?.more_problems ?? 0);
  const badge = html`<span class="badge ${problems[0]?.level}">${total}</span>`;
  return html`
    <header class="top">
      <strong class="brand"><img src="icon.svg" alt="" />noex</strong>
      <nav aria-label="Views">
        ${views.map(
          ({ id, title }, index) => html`
          <${Link} to=${toView(id)} data-key=${index + 1} aria-current=${id === current && 'page'}>
            ${title}${index === 0 && problems.length > 0 && badge}
          <//>`,
        )}
      </nav>
      <p class="hidden" role="status">${problems.map(({ title }) => title).join('. ')}</p>
      <div class="tools">
        <${Find} />
        ${
          moment &&
          html`
          <small class="wide">Served by ${nodeName(moment, moment.served_by)}</small>`
        }
        ${
          access.right === 'act'
            ? html`<button class="button" onClick=${signOut}>Sign out</button>`
            : html`<button class="button" onClick=${signIn}>Sign in</button>`
        }
        <${IconButton} icon="theme" label="Dark or light" data-key="d" onClick=${switchTheme} />
        <${IconButton} icon="keyboard" label="Keyboard shortcuts" data-key="?"
          onClick=${() => help.current.showModal()} />
      </div>
      <${Help} dialog=${help} />
    </header>`;
}

function Find() {
  const find = (event) => {
    event.preventDefault();
    const field = event.target.elements.key;
    if (field.value.trim()) go(toView('entity', { find: field.value.trim() }));
    field.value = '';
    field.blur();
  };
  return html`
    <form class="filter find" role="search" onSubmit=${find}>
      <${Icon} name="search" />
      <input type="search" name="key" data-key="f" placeholder="Find a key" spellcheck=${false}
        aria-label="Find an entity by its key" autocomplete="off" />
      <kbd>F</kbd>
    </form>`;
}

const Help = ({ dialog }) => html`
  <dialog ref=${dialog} class="card" aria-label="Keyboard shortcuts">
    <h2>Keyboard shortcuts</h2>
    <dl class="pairs">
      ${KEYS.map(
        ([keys, text]) => html`
        <dt>${keys.split(' ').map((key) => html`<kbd>${key}</kbd> `)}</dt><dd>${text}</dd>`,
      )}
    </dl>
    <button class="button" onClick=${() => dialog.current.close()}>Close</button>
  </dialog>`;

// Switches between the system's theme and the opposite one. The override is kept in local storage.
function switchTheme() {
  const opposite = matchMedia('(prefers-color-scheme: dark)').matches ? 'light' : 'dark';
  localStorage.setItem('theme', localStorage.getItem('theme') ? '' : opposite);
  showTheme();
}

function showTheme() {
  document.documentElement.style.colorScheme = localStorage.getItem('theme');
}

showTheme();
