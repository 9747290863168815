// The buttons that act on a process. Actions that interrupt the process ask for confirmation.

import { post } from '../api.js';
import { usePage } from '../data.js';
import { capital } from '../format.js';
import { html } from '../html.js';
import { useEffect, useRef, useState } from '../render.js';
import { isOfJobs } from './jobs.js';

// Returns the warning before each action that interrupts the process.
function warningsOf({ name }, { is_durable, is_supervisor }) {
  let effect = is_durable ? 'It keeps its stored state.' : 'It loses its state.';
  if (is_durable == null) effect = 'Only a durable server keeps its state.';
  if (is_supervisor) effect = 'Its children stop too, and only durable ones keep their states.';
  if (isOfJobs(name)) effect = 'Its jobs stay in the store, but running ones are interrupted.';
  return {
    suspend: 'It takes no messages until you resume it, so calls to it can time out.',
    restart: `${effect} Some supervisors count this as a crash.`,
    stop: `${effect} It may stay stopped.`,
  };
}

// Returns `[act, note]`: a function that performs an action, and its progress or error message.
export function useAction(onDone) {
  const [note, setNote] = useState('');
  const act = async (pid, action) => {
    setNote('Working…');
    try {
      await post('act', { pid }, action);
      setNote('');
    } catch (error) {
      setNote(`${capital(error.message)}.`);
    }
    onDone?.();
  };
  return [act, note];
}

export function Actions({ process, status, is_traced, is_durable, is_supervisor, onDone }) {
  const warnings = warningsOf(process, { is_durable, is_supervisor });
  const { access, signIn } = usePage();
  const [asked, setAsked] = useState(null);
  const [act, note] = useAction(onDone);
  const bar = useRef();
  const isUsed = useRef(false);
  // When the buttons are replaced, move the focus to the first new one. That button (Cancel or
  // Trace) does no harm if it is pressed by accident.
  useEffect(() => {
    if (isUsed.current) bar.current.querySelector('button').focus();
    isUsed.current = true;
  }, [asked]);

  const choose = (action) => {
    if (access.right !== 'act') signIn();
    else if (warnings[action]) setAsked(action);
    else act(process.pid, action);
  };
  const confirm = () => {
    setAsked(null);
    act(process.pid, asked);
  };
  const trace = is_traced ? 'untrace' : 'trace';
  const actions = [trace, status === 'Suspended' ? 'resume' : 'suspend', 'restart', 'stop'];
  const question = asked && `${capital(asked)} ${process.name ?? process.pid}? ${warnings[asked]}`;
  return html`
    <div class="actions" ref=${bar}>
      <p role="status">${question || note}</p>
      ${
        asked &&
        html`
        <button class="button" onClick=${() => setAsked(null)}>Cancel</button>
        <button class="button primary failure" onClick=${confirm}>Yes, ${asked}</button>`
      }
      ${
        !asked &&
        actions.map(
          (action) => html`
        <button class="button" onClick=${() => choose(action)}>
          ${action === 'untrace' ? 'End trace' : capital(action)}
        </button>`,
        )
      }
    </div>`;
}
