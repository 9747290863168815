// The detail panel for one process or node. It opens over any view, and shows the time that is
// selected in the time bar.

import { usePage } from '../data.js';
import { html } from '../html.js';
import { useEffect, useRef } from '../render.js';
import { CLOSED, go } from '../route.js';
import { IconButton } from './common.js';
import { NodePanel } from './node-panel.js';
import { ProcessPanel } from './process-panel.js';

export function Panel() {
  const { pid, node } = usePage().route;
  const panel = useRef();
  // When the panel closes, return the focus to the element that had it before.
  useEffect(() => {
    const opener = document.activeElement;
    return () => opener.focus();
  }, []);
  useEffect(() => panel.current.focus({ preventScroll: true }), [pid, node]);
  return html`
    <aside ref=${panel} class="panel" tabindex="-1" aria-label="Details">
      <${IconButton} icon="close" label="Close" data-key="Escape" onClick=${() => go(CLOSED)} />
      ${pid ? html`<${ProcessPanel} key=${pid} pid=${pid} />` : html`<${NodePanel} id=${node} />`}
    </aside>`;
}
