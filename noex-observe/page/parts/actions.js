// The buttons that act on a process. Actions that interrupt the process ask for confirmation.

import { post } from '../api.js';
import { usePage } from '../data.js';
import { capital } from '../format.js';
import { html } from '../html.js';
import { useEffect, useRef, useState } from '../render.js';

const WARNINGS = {
  suspend: 'Its callers wait until you resume it.',
  restart: 'It loses its state. Some supervisors count this as a crash.',
  stop: 'It loses its state, and may stay stopped.',
};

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

export function Actions({ process, status, is_traced, onDone }) {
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
    else if (WARNINGS[action]) setAsked(action);
    else act(process.pid, action);
  };
  const confirm = () => {
    setAsked(null);
    act(process.pid, asked);
  };
  const trace = is_traced ? 'untrace' : 'trace';
  const actions = [trace, status === 'Suspended' ? 'resume' : 'suspend', 'restart', 'stop'];
  const question = asked && `${capital(asked)} ${process.name ?? process.pid}? ${WARNINGS[asked]}`;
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
