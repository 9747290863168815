// The supervision trees of each node, with their restarts.

import { listedNodes, matches, processLevel, usePage } from '../data.js';
import { count, plural, poolBacklog, rate, span, time } from '../format.js';
import { html } from '../html.js';
import { useState } from '../render.js';
import { toNode, toProcess } from '../route.js';
import { useAction } from '../parts/actions.js';
import {
  Coverage,
  Empty,
  Filter,
  IconButton,
  Link,
  NodeChoice,
  OwnChoice,
} from '../parts/common.js';
import { isOfJobs } from '../parts/jobs.js';
import { Terminate } from '../parts/terminate.js';

// The number of nodes whose trees are initially expanded.
const OPEN_NODES = 3;
const ROWS_MAX = 1000;

export function Tree() {
  const page = usePage();
  const [opened, setOpened] = useState({});
  // The dialog belongs to the view, because the row of a failing child comes and goes.
  const [chosen, setChosen] = useState(null);
  const terminate = page.access.right === 'act' ? setChosen : () => page.signIn();
  const nodes = listedNodes(page).sort((a, b) => Boolean(b.level) - Boolean(a.level));
  const rows = nodes.map(nest).flatMap((root) => flatten(root, opened, page.route));
  const toggle = ({ key, isOpen }) => setOpened({ ...opened, [key]: !isOpen });
  return html`
    <div class="toolbar">
      <${Filter} label="Name or type" /><${NodeChoice} /><${OwnChoice} />
      <p>${rows.length > ROWS_MAX && `The first ${count(ROWS_MAX)} rows`}</p>
      <${Coverage} />
    </div>
    <div class="card list tree">
      <table>
        <thead><tr>
          <th>Child</th>
          <th class="number medium">Mailbox</th><th class="number wide">Messages/s</th>
          <th class="number">Restarts</th><th class="medium reason">Last restart</th>
        </tr></thead>
        <tbody>
          ${rows.slice(0, ROWS_MAX).map(
            (row) => html`
            <${Row} ...${row} onToggle=${() => toggle(row)}
              onTerminate=${row.dynamic && !page.route.at && (() => terminate(row.dynamic))} />`,
          )}
        </tbody>
      </table>
      ${rows.length === 0 && html`<${Empty} title="No child found" />`}
    </div>
    ${chosen && html`<${Terminate} child=${chosen} onClose=${() => setChosen(null)} />`}`;
}

// Turns the rows of a node into a tree, with the node as its root.
function nest({ id, name, lists }, index) {
  const root = { key: id, name, to: toNode(id), depth: 0, below: [], isOpen: index < OPEN_NODES };
  const path = [root];
  for (const { children, ...branch } of lists.tree) {
    const { id, process, depth } = branch;
    const parent = path[depth];
    const name = id ?? process.name ?? process.pid;
    const key = `${parent.key}/${name}`;
    const pid = process?.pid ?? branch.remote_pid;
    const to = pid && toProcess(pid);
    path[depth + 1] = {
      ...branch,
      key,
      name,
      to,
      parent,
      size: children,
      depth: depth + 1,
      below: [],
    };
    parent.below.push(path[depth + 1]);
  }
  return root;
}

const needsAttention = ({ down, starting }) => down || starting;

// Whether a row is a supervisor of noex that has neither a server of the program nor trouble.
function isOwn({ name, depth, size, process, below, child_restarts }) {
  const isEmptyType = name.startsWith('entity:') && size === 0;
  const isCoordinator = name.startsWith('noex.dynamic/');
  const hasTrouble =
    child_restarts?.count > 0 ||
    [{ process }, ...below].some((it) => it.process?.trouble) ||
    below.some(needsAttention);
  return depth === 1 && (isOfJobs(name) || isEmptyType || isCoordinator) && !hasTrouble;
}

// The visible rows. With a filter, these are the matches and the paths to them.
function flatten(item, opened, route) {
  if (isOwn(item) && !route.own && !route.filter) return [];
  const isPartial = item.size > item.below.length;
  const isFolded = (isPartial || isOfJobs(item.name)) && !item.below.some(needsAttention);
  const isOpen = Boolean(route.filter) || (opened[item.key] ?? item.isOpen ?? !isFolded);
  // Sort by name, so that a child keeps its position when it restarts.
  item.below.sort((a, b) => a.name.localeCompare(b.name));
  const below = isOpen ? item.below.flatMap((child) => flatten(child, opened, route)) : [];
  const problem = needsAttention(item)?.name;
  const isShown =
    below.length > 0 || matches(route, item.name, item.process?.server, problem, item.node);
  return isShown ? [{ ...item, isOpen, isPartial }, ...below] : [];
}

function Row({ onTerminate, ...row }) {
  const { name, to, depth, below, size, process, state, isOpen, isPartial, onToggle } = row;
  // A supervisor's row shows the total restarts of its children if some of them have no visible
  // count, unless the supervisor itself has been restarted.
  const isSummary = size != null && (!isOpen || isPartial || below.some(({ id }) => !id));
  const restarts = isSummary && !row.restarts.count ? row.child_restarts : row.restarts;
  const reason = row.down?.error ?? restarts?.reason;
  const listed = isPartial && isOpen ? `${below.length} of ` : '';
  const level = row.starting ? 'warning' : processLevel(process);
  const phase = row.starting ? `starting for ${span(row.starting.elapsed)}` : state?.toLowerCase();
  return html`
    <tr class="${row.down ? 'failure' : level} ${depth === 0 && 'root'}">
      <td><div class="branch">
        ${Array.from({ length: depth }, () => html`<i class="guide" />`)}
        ${below.length === 0 && html`<i class="leaf" />`}
        ${
          below.length > 0 &&
          html`
          <${IconButton} icon="right" label="Children of ${name}" aria-expanded=${isOpen}
            onClick=${onToggle} />`
        }
        <div class="label">
          ${to ? html`<${Link} to=${to} data-row>${name}<//>` : html`<span>${name}</span>`}
          ${depth > 0 && html`<span class="hidden">, below ${row.parent.name},</span>`}
          <small>
            ${process?.server ?? poolBacklog(process)}${isPartial && ` · ${listed}${plural(size, 'child', 'children')}`}
          </small>
          ${row.node && html`<small>on ${row.node}</small>`}
          ${process?.trouble && html`<span class="pill">${process.trouble}</span>`}
          ${phase && html`<span class="pill">${row.down ? 'down' : phase}</span>`}
          ${state === 'Stopped' && html`<${Start} supervisor=${row.parent.process.pid} id=${name} />`}
          ${onTerminate && html`<button class="link" onClick=${onTerminate}>Terminate</button>`}
        </div>
      </div></td>
      <td class="number medium toned">${process && size == null && count(process.mailbox)}</td>
      <td class="number wide soft">${process && size == null && rate(process.rate)}</td>
      <td class="number">
        ${restarts?.count > 0 && html`<span class="pill warning">${count(restarts.count)}</span>`}
      </td>
      <td class="medium soft" title=${reason}>
        ${restarts?.count > 0 && html`<time>${time(restarts.time)}</time> `}
        ${restarts?.count > 0 && restarts !== row.restarts && 'in a child: '}${reason}
      </td>
    </tr>`;
}

function Start({ supervisor, id }) {
  const { route, access, signIn } = usePage();
  const [act, note] = useAction();
  const start = access.right === 'act' ? () => act(supervisor, { start: id }) : signIn;
  return (
    !route.at &&
    html`
    <button class="link" onClick=${start}>Start</button><small role="status">${note}</small>`
  );
}
