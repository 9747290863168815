// Hooks that give the views their data.

import { get, poll, stream } from './api.js';
import { createContext, useContext, useEffect, useRef, useState } from './render.js';

const RETRY_DELAY = 1000;
const REFRESH_INTERVAL = 5000;

// What all views share:
//   route    the values in the URL
//   moment   the cluster at the time that is shown, as in `moment.rs`
//   now      the time of the newest data, by the clock of the node
//   isLost   whether the node has stopped answering
//   access   what this client may do, and whether the node has a token
//   signIn   asks for the token
export const Page = createContext();
export const usePage = () => useContext(Page);

// Subscribes to live data, and returns the latest `{ data, parameters, error }`. The stream is
// closed while the browser tab is hidden.
export function useLive(parameters) {
  const [live, setLive] = useState({});
  const isVisible = useVisibility();
  useEffect(() => {
    const control = new AbortController();
    if (isVisible && parameters) follow(parameters, control.signal, setLive);
    return () => control.abort();
  }, [JSON.stringify(parameters), isVisible]);
  return live;
}

// Set after a stream has failed without an answer, for as long as single requests work. A proxy
// that buffers responses lets only those through in time.
let isPolling = false;

// Polls, or reopens the live stream, until `signal` aborts. The node ends each stream after a few
// seconds.
async function follow(parameters, signal, setLive) {
  const receive = (data) => setLive({ data, parameters });
  while (!signal.aborted) {
    const pause = new Promise((resolve) => setTimeout(resolve, RETRY_DELAY));
    try {
      if (isPolling) receive(await poll('moment', parameters, signal));
      else await stream('live', parameters, signal, receive);
    } catch (error) {
      if (signal.aborted) return;
      isPolling = !isPolling && !error.cause;
      if (isPolling) continue;
      setLive((live) => ({ ...live, error }));
    }
    await pause;
  }
}

// Fetches `route`, and returns `{ data, parameters, error }` for the latest response. Fetches again
// when `parameters` or `version` change, and does nothing without `parameters`. Only one request is
// in flight at a time, so dragging the slider or typing can't flood the node.
export function useQuery(route, parameters, version) {
  const [answer, setAnswer] = useState({});
  const isOpen = useRef(false);
  const key = parameters && JSON.stringify([parameters, version]);
  const ask = async () => {
    isOpen.current = true;
    const next = await get(route, parameters).then(
      (data) => ({ key, data, parameters }),
      (error) => ({ ...answer, key: null, error }),
    );
    isOpen.current = false;
    setAnswer(next);
  };
  useEffect(() => {
    if (!key || key === answer.key || isOpen.current) return;
    const timer = setTimeout(ask, answer.error ? RETRY_DELAY : 0);
    return () => clearTimeout(timer);
  }, [key, answer]);
  return answer;
}

// Like `useQuery`, but also fetches again every few seconds, and returns only the data.
export const useRefreshed = (route, parameters, version) =>
  useQuery(route, parameters, [Math.floor(usePage().now / REFRESH_INTERVAL), version]).data;

function useVisibility() {
  const [isVisible, setVisible] = useState(!document.hidden);
  useEffect(() => {
    const update = () => setVisible(!document.hidden);
    document.addEventListener('visibilitychange', update);
    return () => document.removeEventListener('visibilitychange', update);
  }, []);
  return isVisible;
}

export const nodeName = (moment, id) => moment.nodes.find((node) => node.id === id)?.name ?? id;

// Says which nodes this one can't reach, if there are any.
export function brokenPaths(moment, { unreachable }) {
  const names = Object.keys(unreachable ?? {}).map((id) => nodeName(moment, id));
  return names.length > 0 ? `can't reach ${names.join(', ')}` : null;
}

// The placement that has the worst problem, or else the largest one.
export const firstPlacement = ({ placement, troubled_placement }) =>
  placement.find(({ supervisor }) => supervisor === troubled_placement) ?? placement[0];

export const nodeLevel = ({ state, level }) =>
  ({ down: 'failure', silent: 'warning' })[state] ?? level;

export const processLevel = (process) =>
  process?.trouble && (process.trouble === 'full' ? 'failure' : 'warning');

// The nodes whose lists (processes, trees, connections) are available. If the route has an `only`
// filter, just that node.
export const listedNodes = ({ moment, route }) =>
  moment.nodes.filter(({ id, lists }) => lists && (!route.only || id === route.only));

// The ids of the nodes that are connected to the node shown in the panel.
export function selectedPeers({ moment, route }) {
  const selected = moment.nodes.find(({ id }) => id === route.node);
  return new Set(selected?.lists?.connections.map(({ peer }) => peer));
}

// Whether any of `texts` contains the route's `filter`, ignoring case.
export const matches = ({ filter = '' }, ...texts) =>
  texts.join('\n').toLowerCase().includes(filter.toLowerCase());

export const sum = (values) => values.reduce((total, value) => total + value, 0);
