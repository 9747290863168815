// Requests to the node that serves the page. The server side is in `routes.rs`.

// A stream counts as disconnected after this many milliseconds without data.
const SILENCE = 4000;
const TIMEOUT = 12_000;

// The URL of the page, without the user and the password of a proxy, which `fetch` refuses.
const BASE = location.origin + location.pathname;

// The token is kept until the tab is closed.
export const setToken = (token) => sessionStorage.setItem('token', token);

// Takes the token out of a link such as `#/?token=…`, so that the URL can be shared. Returns
// whether the link had one.
function takeToken() {
  const [view, query] = location.hash.split('?');
  const values = new URLSearchParams(query);
  if (!values.has('token')) return false;
  setToken(values.get('token'));
  values.delete('token');
  history.replaceState(null, '', `${view}${values.size > 0 ? '?' : ''}${values}`);
  return true;
}

// This runs before `route.js` reads the URL. A link that is pasted into an open page, as after a
// restart of the node, does not load the page again by itself.
takeToken();
addEventListener('hashchange', () => takeToken() && location.reload());

async function request(route, parameters, options) {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value));
  // The header `Authorization` is left to the browser, for the password of a proxy.
  const token = sessionStorage.getItem('token') || 'none';
  const headers = { 'Content-Type': 'application/json', 'Noex-Token': token };
  const signal = AbortSignal.timeout(TIMEOUT);
  const url = new URL(`api/${route}?${query}`, BASE);
  const response = await fetch(url, { headers, signal, ...options });
  if (response.ok) return response;
  // The errors of a node are text, and those of a proxy are usually whole pages.
  const isText = response.headers.get('Content-Type')?.startsWith('text/plain');
  const text = isText ? await response.text() : `the answer has the status ${response.status}`;
  throw new Error(text.trim(), { cause: response.status });
}

export const get = async (route, parameters = {}) => (await request(route, parameters)).json();

export const post = (route, parameters, body) =>
  request(route, parameters, { method: 'POST', body: JSON.stringify(body) });

// Like `get`, but gives up as soon as a stream does.
export async function poll(route, parameters, signal) {
  const options = { signal: AbortSignal.any([signal, AbortSignal.timeout(SILENCE)]) };
  return JSON.parse(await (await request(route, parameters, options)).text());
}

// Passes each server-sent event to `receive`, until the stream ends. `EventSource` can't be used,
// because it can't send the token in a header.
export async function stream(route, parameters, signal, receive) {
  const silence = new AbortController();
  const arm = () => setTimeout(() => silence.abort(), SILENCE);
  let timer = arm();
  const options = { signal: AbortSignal.any([signal, silence.signal]) };
  const { body } = await request(route, parameters, options);
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    clearTimeout(timer);
    timer = arm();
    const events = (rest + chunk.value).split('\n\n');
    rest = events.pop();
    if (events.length > 0) receive(JSON.parse(events.at(-1).slice('data:'.length)));
  }
}
