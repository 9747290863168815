// Short titles and link targets for events.

import { capital, words } from '../format.js';
import { toNode, toProcess, toView } from '../route.js';

const node = (fields) => fields.node?.split('@')[0];
const server = (fields) => fields.name ?? fields.server?.split('::').at(-1) ?? fields.pid;

function items({ supervisor = '', entity = supervisor.split('entity:')[1] }) {
  return entity ? `slots of ${entity.split('::').at(-1)}` : `children of ${supervisor}`;
}

// For each kind of event, a function that builds the title from the event's fields.
const TITLES = {
  node_up: (it) => `${node(it)} is up`,
  node_left: (it) => `${node(it)} left`,
  node_crashed: (it) => `${node(it)} crashed`,
  node_timed_out: (it) => `${node(it)} timed out`,
  node_suspected: (it) => `${node(it)} fell silent`,
  node_unreachable: (it) => `${node(it)} is unreachable`,
  slow_handler: (it) => `Slow handler in ${server(it)}`,
  mailbox_growing: (it) => `Mailbox of ${server(it)} grows`,
  mailbox_full: (it) => `Mailbox of ${server(it)} is full`,
  server_overloaded: (it) => `${server(it)}${it.key ? ` ${it.key}` : ''} is overloaded`,
  calls_time_out: (it) => `Calls to ${server(it)} time out`,
  child_restarted: (it) => `${it.child} restarted`,
  child_backs_off: (it) => `${it.child} restarts after a delay`,
  child_failed: (it) => `${it.child} failed`,
  child_moved: (it) => `Moved ${items(it)}`,
  children_claimed: (it) => `Claimed ${items(it)}`,
  operator_action: (it) => `Operator: ${it.change ?? `${it.action} ${server(it) ?? it.messages}`}`,
};

// Adds a title to each event. Consecutive events with the same title and reason within 2 seconds
// are merged into one, which lists all their nodes.
export function groupEvents(events) {
  const groups = [];
  for (const event of events) {
    const title = TITLES[event.kind]?.(event.fields) ?? capital(words(event.kind));
    const last = groups.at(-1);
    const isSame = last?.title === title && last.fields.reason === event.fields.reason;
    if (isSame && last.time - event.time < 2000) last.nodes.push(event.node);
    else groups.push({ ...event, title, nodes: [event.node] });
  }
  return groups;
}

// Returns the route to the child, process or node that an event is about.
export function subjectOf({ kind, fields, node }) {
  if (kind.startsWith('child_') && kind !== 'child_moved') {
    return toView('tree', { filter: fields.child, only: node });
  }
  return fields.pid
    ? toProcess(fields.pid)
    : toNode((kind.startsWith('node_') && fields.node) || node);
}
