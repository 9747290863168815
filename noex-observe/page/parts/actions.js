// The buttons that act on a process. Those that interrupt its work ask first.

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

// Returns a function that performs an action, and a text about its progress or its failure.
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
  // When the buttons are replaced, focus the first new one. It is safe to press by accident.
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
