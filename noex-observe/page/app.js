// The frame around the views: header, panel and time bar.

import { Page, nodeName, useLive, usePage, useQuery, useRefreshed } from './data.js';
import { capital, time } from './format.js';
import { html } from './html.js';
import { handleKey } from './keyboard.js';
import { render, useEffect, useState } from './render.js';
import { useRoute } from './route.js';
import { Empty, Mark } from './parts/common.js';
import { Header } from './parts/header.js';
import { Panel } from './parts/panel.js';
import { SignIn } from './parts/sign-in.js';
import { TimeBar } from './parts/timebar.js';
import { Calls } from './views/calls.js';
import { Entity } from './views/entity.js';
import { Events } from './views/events.js';
import { Jobs } from './views/jobs.js';
import { Overview } from './views/overview.js';
import { Placement } from './views/placement.js';
import { Processes } from './views/processes.js';
import { Store } from './views/store.js';
import { Tree } from './views/tree.js';

// The views. The `id` of a view is part of the URL, and also tells the node which lists to send:
// see `View` in `node_report.rs`.
const VIEWS = [
  { id: 'overview', title: 'Overview', View: Overview },
  { id: 'processes', title: 'Processes', View: Processes },
  { id: 'tree', title: 'Tree', View: Tree },
  { id: 'placement', title: 'Placement', View: Placement },
  { id: 'calls', title: 'Calls', View: Calls },
  { id: 'events', title: 'Events', View: Events },
  { id: 'store', title: 'Store', View: Store },
  { id: 'jobs', title: 'Jobs', View: Jobs },
  { id: 'entity', title: 'Entity', View: Entity, hasTab: false },
];

const STORE_VIEWS = ['store', 'jobs', 'entity'];

function App() {
  const route = useRoute();
  const [isSigningIn, setSigningIn] = useState(false);
  const [version, setVersion] = useState(0);
  const { data: access } = useQuery('access', {}, version);
  const recheck = () => setVersion(version + 1);
  const signIn = () => setSigningIn(true);
  if (!access) return null;
  return html`
    ${access.right !== 'none' && html`<${Frame} ...${{ route, access, signIn, recheck }} />`}
    ${
      (access.right === 'none' || isSigningIn) &&
      html`
      <${SignIn} access=${access} onSuccess=${recheck} onClose=${() => setSigningIn(false)} />`
    }`;
}

function Frame({ route, access, signIn, recheck }) {
  const { id, title, View } = VIEWS.find(({ id }) => id === route.view) ?? VIEWS[0];
  const selection = { view: id, node: route.node ?? route.only };
  // While a past time is shown, the live stream is only needed to advance the time bar, so it
  // requests the minimal `status` view.
  const live = useLive(route.at ? { view: 'status' } : selection);
  const past = useQuery('moment', route.at && { ...selection, at: route.at });
  const { data: moment, parameters } = route.at ? past : live;
  const now = live.data?.time;
  const isLost = Boolean(live.error);
  useEffect(() => {
    if ([401, 403].includes(live.error?.cause)) recheck();
  }, [live.error]);

  const isLoaded = now && parameters?.view === id;
  return html`
    <${Page.Provider} value=${{ route, moment, now, isLost, access, signIn, recheck }}>
      <${Header} views=${VIEWS.filter(({ hasTab = true }) => hasTab)} current=${id} />
      ${isLost && html`<${Lost} error=${live.error} now=${now} />`}
      ${!isLost && moment && STORE_VIEWS.includes(id) && html`<${OtherStore} />`}
      <main key=${id} aria-busy=${!isLoaded}>
        <h1 class="hidden">${title}</h1>
        ${isLoaded && html`<${moment ? View : NoHistory} />`}
      </main>
      ${now && moment && (route.pid || route.node) && html`<${Panel} />`}
      ${now && html`<${TimeBar} />`}
    <//>`;
}

const Lost = ({ error, now }) => html`
  <p class="banner warning" role="alert">
    <${Mark} level="warning" />
    ${error.cause < 500 ? capital(error.message) : 'The node of this page does not answer'}
    ${now && `. The data is from ${time(now)}`}. Trying again.
  </p>`;

// A node without a store shows that of another node.
function OtherStore() {
  const { moment } = usePage();
  const node = useRefreshed('store-node', {});
  if (!node) return null;
  const name = nodeName(moment, node);
  return html`
    <p class="banner">This node has no store. You are reading the store of ${name}.</p>`;
}

const NoHistory = () => html`
  <${Empty} title="Nothing was recorded at this time">
    A node keeps the last day, since its own start. Another node may have more.
  <//>`;

addEventListener('keydown', handleKey);
render(html`<${App} />`, document.body);
