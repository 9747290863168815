// The URL stores what the page shows, so that a shared link opens the same view:
//
//   #/processes?at=2026-12-17T03:14:20.000Z&filter=cart&sort=rate
//
// Without `at`, the page is live. `pid` and `node` open the panel. `only` limits lists to one node.

import { useEffect, useState } from './render.js';

// The delay in milliseconds before the URL is updated. Browsers limit how often it may change.
const REPLACE_DELAY = 200;

let route = parse(location.hash);
let notify;
let timer;

export function useRoute() {
  const [current, setCurrent] = useState(route);
  useEffect(() => {
    notify = setCurrent;
    addEventListener('hashchange', () => {
      clearTimeout(timer);
      route = parse(location.hash);
      notify(route);
    });
  }, []);
  return current;
}

// The link to the current page with some values changed.
export function href(change) {
  const { view, at, ...rest } = { ...route, ...change };
  const values = Object.entries({ at: at && new Date(at).toISOString(), ...rest });
  const query = new URLSearchParams(values.filter(([, value]) => value)).toString();
  return `#/${view}${query && '?'}${query}`.replaceAll('%3A', ':').replaceAll('%40', '@');
}

export const CLOSED = { pid: null, node: null };
export const toProcess = (pid) => ({ ...CLOSED, pid: pid.replace(/[<>]/g, '') });
export const toNode = (node) => ({ ...CLOSED, node });

const FILTERS = ['filter', 'sort', 'of', 'kind', 'id', 'find', 'after', 'due', 'error'];
const UNFILTERED = Object.fromEntries(FILTERS.map((name) => [name, null]));
export const toView = (view, rest) => ({ ...CLOSED, ...UNFILTERED, view, ...rest });
export const toEntity = ({ kind, id }) => toView('entity', { kind, id });

// Updates the route, and adds an entry to the browser history.
export function go(change) {
  const hash = href(change);
  if (hash !== location.hash) history.pushState(null, '', hash);
  adjust(change);
}

// Updates the route without adding an entry to the browser history. Used while typing or dragging.
export function adjust(change) {
  route = parse(href(change));
  notify(route);
  clearTimeout(timer);
  const before = location.hash;
  timer = setTimeout(() => {
    // Do nothing if the user has followed a link in the meantime. A link changes the URL before the
    // `hashchange` event cancels this timer.
    if (location.hash === before) history.replaceState(null, '', href());
  }, REPLACE_DELAY);
}

function parse(hash) {
  const [view, query] = hash.replace(/^#\/?/, '').split('?');
  const values = Object.fromEntries(new URLSearchParams(query));
  return { ...values, view: view || 'overview', at: Date.parse(values.at) || null };
}
