// The sign-in dialog, which asks for the access token.

import { get, setToken } from '../api.js';
import { html } from '../html.js';
import { useEffect, useRef, useState } from '../render.js';

export function SignIn({ access, onSuccess, onClose }) {
  const dialog = useRef();
  const [error, setError] = useState('');
  const isRequired = access.right === 'none';
  const show = () => dialog.current.showModal();
  useEffect(show, []);

  const submit = async (event) => {
    event.preventDefault();
    setToken(event.target.elements.token.value.trim());
    const answer = await get('access').catch(() => null);
    if (answer?.right === 'act') {
      onSuccess();
      onClose();
    } else {
      setToken('');
      setError(answer ? 'This is not the token of this node.' : 'The token could not be sent.');
    }
  };
  return html`
    <dialog ref=${dialog} class="card" aria-label="Sign in" onClose=${isRequired ? show : onClose}>
      <h2>Sign in to ${isRequired ? 'see this cluster' : 'act on processes'}</h2>
      ${!access.has_token && html`<${NoToken} ...${access} />`}
      ${
        access.has_token &&
        html`
        <form onSubmit=${submit}>
          <label for="token">The node's <code>NOEX_HTTP_TOKEN</code></label>
          <input id="token" type="password" autocomplete="off" required />
          <p class="failure toned" role="alert">${error}</p>
          <button class="button primary">Sign in</button>
        </form>`
      }
      ${
        !isRequired &&
        html`
        <button class="button" onClick=${() => dialog.current.close()}>Cancel</button>`
      }
    </dialog>`;
}

function NoToken({ right, has_read_token }) {
  const start = html`start the program with <code>NOEX_HTTP_TOKEN</code>`;
  if (right === 'read') return html`<p>Your link only lets you read. To act, ${start}.</p>`;
  if (!has_read_token) return html`<p>This node has no token. To sign in, ${start}.</p>`;
  return html`
    <p>Open the link that the program has printed in its terminal. Each run prints a new one.</p>`;
}
