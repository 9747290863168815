// The messages, timers or jobs that wait for one kind: filters, the list, and the actions on them.

import { get, post } from '../api.js';
import { usePage, useQuery } from '../data.js';
import { SECOND, capital, count, plural } from '../format.js';
import { html } from '../html.js';
import { useEffect, useRef, useState } from '../render.js';
import { Empty, EntityLink } from './common.js';
import { retryTimeOf } from './job-controls.js';
import { Job, MAY_REPEAT, isOfJobs, mayRepeat } from './jobs.js';
import { Message } from './messages.js';

const REFRESH_INTERVAL = 5 * SECOND;

// The outcome of an action counts as unknown after this many failed requests in a row. Behind a
// proxy, a request can reach another node than the one that runs the action.
const MISSES_MAX = 20;

const FIELDS = [
  ['receiver', 'Receiver key'],
  ['sender', 'Sender kind'],
  ['sender_key', 'Sender key'],
  ['timer', 'Timer name'],
  ['cast', 'Cast method'],
];

const JOB_FIELDS = [['sender_key', 'Owner key']];

const nounOf = (kind) => (isOfJobs(kind) ? 'job' : 'message');

const ALL = {
  park: 'Park all',
  retry: 'Retry parked',
  retry_now: 'Retry failed now',
  discard: 'Discard all',
};
const DONE = {
  park: 'parked',
  retry: 'will be tried again',
  retry_now: 'will be tried again',
  discard: 'discarded',
  discard_silently: 'discarded, and no owner is told',
};

const toldOf = (owners) =>
  `${plural(owners, 'owner')} will be told: the then handler, if any, gets an error.`;

// `selection` has the conditions that the view has chosen, such as `parked`. Only jobs have
// `controls`.
export function Waiting({ kind, controls, selection }) {
  const noun = nounOf(kind);
  const { now } = usePage();
  const [fields, setFields] = useState({});
  const [after, setAfter] = useState(null);
  const [actions, setActions] = useState(0);
  const [note, setNote] = useState('');
  const filter = { kind, ...selection, ...fields };
  const version = [Math.floor(now / REFRESH_INTERVAL), actions];
  const { data, error } = useQuery('messages', { ...filter, after }, version);

  const edit = (name, value) => {
    setFields({ ...fields, [name]: value });
    setAfter(null);
  };
  const act = async (selected, action) => {
    const hasTime = action === 'retry_now' || (action === 'retry' && controls);
    const when = hasTime ? ` ${retryTimeOf(controls)}` : '';
    setNote('Working…');
    try {
      setNote(`${plural(await change(selected, action), noun)} ${DONE[action]}${when}.`);
    } catch (error) {
      setNote(describe(error));
    }
    setActions((before) => before + 1);
  };
  const { rows = [], next, problem } = data ?? {};
  const isFiltered = Object.values(fields).some(Boolean);
  return html`
    <div class="conditions">
      ${(isOfJobs(kind) ? JOB_FIELDS : FIELDS).map(
        ([name, label]) => html`
        <input type="search" name=${name} placeholder=${label} aria-label=${label}
          spellcheck=${false} value=${fields[name] ?? ''}
          onInput=${({ target }) => edit(name, target.value)} />`,
      )}
    </div>
    <div class="bulk">
      <${DecideAll} key=${JSON.stringify(filter)} filter=${filter} act=${act} />
      <span role="status">${note}</span>
    </div>
    ${error && html`<p>${describe(error)}</p>`}
    ${problem && html`<p>${capital(problem)}.</p>`}
    ${rows.map(
      (row) => html`
      <${row.job ? Job : Message} key=${row.job?.id ?? row.id} controls=${controls}
        title=${html`<${EntityLink} server=${row.receiver} />, from ${row.source}`} ...${row}>
        <${Decide} isParked=${row.is_parked} isJob=${Boolean(row.job)}
          isRisky=${row.is_parked && mayRepeat(row.job?.safe_until, now)}
          act=${(action) => act({ kind, id: row.id, parked: row.is_parked }, action)} />
      <//>`,
    )}
    ${
      data?.rows?.length === 0 &&
      html`<${Nothing} ...${{ noun, selection, isFiltered, after, next }} />`
    }
    <footer>
      ${after && html`<button class="button" onClick=${() => setAfter(null)}>First page</button>`}
      ${next && html`<button class="button" onClick=${() => setAfter(next)}>Next page</button>`}
    </footer>`;
}

function Nothing({ noun, selection, isFiltered, after, next }) {
  if (next || after) return html`<${Empty} title="None on this page" />`;
  if (selection.job) return html`<${Empty} title="No such job">It may have ended.<//>`;
  const title = [
    'No',
    ...Object.keys(selection).filter((name) => name !== 'error'),
    `${noun}s`,
  ].join(' ');
  if (selection.error) return html`<${Empty} title="${title} with this error" />`;
  if (!isFiltered) return html`<${Empty} title=${title} />`;
  return html`
    <${Empty} title="No ${noun} matches all filters">
      Write whole keys and names, as the list shows them. Text needs no quotes.
    <//>`;
}

// Discarding can't be undone, so it asks for confirmation. Cancel then takes the place of Discard,
// so that a double click does no harm. The button of a retry that can repeat an effect says so.
function Decide({ isParked, isJob, isRisky, act }) {
  const [isAsked, setAsked] = useState(false);
  const other = isParked ? 'retry' : 'park';
  const decide = (action) => {
    setAsked(false);
    act(action);
  };
  return html`
    ${
      isAsked &&
      isJob &&
      html`
      <span class="decide question">
        <span role="status">${toldOf(1)}</span>
        <button class="button" onClick=${() => decide('discard_silently')}>Discard silently</button>
      </span>`
    }
    <span class="decide">
      <button class="button ${isAsked && 'primary failure'}"
        onClick=${() => decide(isAsked ? 'discard' : other)}>
        ${isAsked ? 'Yes, discard for good' : capital(isRisky ? 'retry anyway' : other)}
      </button>
      <button class="button" onClick=${() => setAsked(!isAsked)}>
        ${isAsked ? 'Cancel' : 'Discard'}
      </button>
    </span>`;
}

// Counts what the filter selects, and then asks whether to act on it.
function DecideAll({ filter, act }) {
  const { now } = usePage();
  const noun = nounOf(filter.kind);
  // `{ text }`, with the `action` and the `total` if there is something to confirm.
  const [question, setQuestion] = useState({});
  const counting = useRef();
  const cancel = () => {
    counting.current?.abort();
    setQuestion({});
  };
  useEffect(() => cancel, []);
  const ask = async (action) => {
    cancel();
    const { signal } = (counting.current = new AbortController());
    setQuestion({ text: 'Counting…' });
    const next = await countAll(filter, signal).then(
      (total) => {
        let text = `${plural(total.count, noun)} selected, ${count(total.parked)} parked.`;
        if (action?.startsWith('retry') && mayRepeat(total.safe_until, now)) {
          text += ` At least one ${MAY_REPEAT}`;
        }
        if (action === 'discard' && total.owners > 0) text += ` ${toldOf(total.owners)}`;
        return { text, action, total };
      },
      (error) => ({ text: describe(error) }),
    );
    if (!signal.aborted) setQuestion(next);
  };
  const { text, action, total } = question;
  const affected = action && (action === 'retry' ? total.parked : total.count);
  const confirm = (chosen) => {
    cancel();
    // A text, because a request leaves out the number 0.
    act({ ...filter, up_to: `${total.up_to}` }, chosen);
  };
  const actions = filter.parked ? ['retry', 'discard'] : ['park', 'retry', 'retry_now', 'discard'];
  return html`
    <button class="button" onClick=${() => ask(null)}>Count</button>
    ${actions.map(
      (it) => html`<button class="button" onClick=${() => ask(it)}>${ALL[it]}</button>`,
    )}
    <span class="decide question">
      <span role="status">${text}</span>
      ${
        affected > 0 &&
        html`
        <button class="button primary failure" onClick=${() => confirm(action)}>
          Yes, ${action === 'retry_now' ? 'retry up to' : action} ${plural(affected, noun)}
          ${action === 'discard' && ' for good'}
        </button>
        ${
          action === 'discard' &&
          total.owners > 0 &&
          html`
          <button class="button" onClick=${() => confirm('discard_silently')}>
            Discard silently
          </button>`
        }
        <button class="button" onClick=${cancel}>Cancel</button>`
      }
    </span>`;
}

// Each request counts a part of the messages.
export async function countAll(filter, signal) {
  const total = { count: 0, parked: 0, owners: 0, up_to: 0, safe_until: Infinity };
  let after = null;
  do {
    const part = await get('messages/count', { ...filter, after });
    if (part.problem) throw new Error(part.problem);
    total.count += part.count;
    total.parked += part.parked;
    total.owners += part.owners ?? 0;
    total.up_to = Math.max(total.up_to, part.up_to);
    total.safe_until = Math.min(total.safe_until, part.safe_until ?? Infinity);
    after = part.next;
  } while (after && !signal.aborted);
  return total;
}

// Starts an action, waits for its end, and returns the number of messages that it has changed.
export async function change(selected, action, route = 'messages') {
  let answer = await (await post(route, selected, action)).json();
  let misses = 0;
  while (answer.ticket) {
    try {
      answer = await get('messages/outcome', { ticket: answer.ticket });
      misses = 0;
    } catch (error) {
      if (error.cause === 409) throw error;
      misses += 1;
      if (misses === MISSES_MAX) throw new Error('the action has begun, but its node is silent');
      await new Promise((resolve) => setTimeout(resolve, SECOND));
    }
  }
  return answer.count;
}

export const describe = ({ message }) => `${capital(message)}.`;
