// The dialog that terminates a dynamic child.

import { post } from '../api.js';
import { capital } from '../format.js';
import { html } from '../html.js';
import { useEffect, useRef, useState } from '../render.js';

const PENDING = 'Not confirmed yet. The child is still stopping, or a node or the store is slow.';

export function Terminate({ child, onClose }) {
  const dialog = useRef();
  const [note, setNote] = useState('');
  useEffect(() => dialog.current.showModal(), []);

  const close = () => dialog.current?.close();
  const terminate = async () => {
    setNote('Working…');
    try {
      const outcome = await (await post('children/terminate', child)).json();
      if (outcome === 'pending') setNote(PENDING);
      else close();
    } catch (error) {
      setNote(`${capital(error.message)}.`);
    }
  };
  return html`
    <dialog ref=${dialog} class="card" aria-label="Terminate a child" onClose=${onClose}>
      <h2>Terminate ${child.supervisor}/${child.id}?</h2>
      <p>Only your program can start it again. The stored state of a durable child stays.</p>
      <p role="status">${note}</p>
      <button class="button" onClick=${close}>${note ? 'Close' : 'Cancel'}</button>
      <button class="button primary failure" onClick=${terminate}>Yes, terminate</button>
    </dialog>`;
}
