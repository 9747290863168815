// Requests to the node that serves the page. The server side is in `routes.rs`.

// A stream counts as disconnected after this many milliseconds without data.
const SILENCE = 4000;
const TIMEOUT = 12_000;

// The token is kept until the tab is closed.
export const setToken = (token) => sessionStorage.setItem('token', token);

async function request(route, parameters, options) {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value));
  const token = sessionStorage.getItem('token');
  const headers = { 'Content-Type': 'application/json' };
  if (token) headers.Authorization = `Bearer ${token}`;
  const signal = AbortSignal.timeout(TIMEOUT);
  const response = await fetch(`api/${route}?${query}`, { headers, signal, ...options });
  if (!response.ok) throw new Error((await response.text()).trim(), { cause: response.status });
  return response;
}

export const get = async (route, parameters = {}) => (await request(route, parameters)).json();

export const post = (route, parameters, body) =>
  request(route, parameters, { method: 'POST', body: JSON.stringify(body) });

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
