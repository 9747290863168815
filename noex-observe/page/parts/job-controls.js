// What a function declares and what operators have set for it, with the forms that change this.

import { post } from '../api.js';
import { count } from '../format.js';
import { html } from '../html.js';
import { useState } from '../render.js';
import { Mark } from './common.js';

// How many keys with a setting are listed.
const KEYS_MAX = 50;

// Returns a few words about the settings of a function, or `null` if it has none.
export function summaryOf(controls) {
  if (!controls) return null;
  if (controls.function.paused) return 'paused';
  const keys = Object.values(controls.keys);
  if (keys.some((setting) => setting.paused)) return 'some keys paused';
  const isSet = (setting) => Object.keys(setting).length > 0;
  return [controls.function, controls.each_key, ...keys].some(isSet) ? 'limits changed' : null;
}

// Says when the jobs start that an operator has just made due.
export function retryTimeOf(controls) {
  if (!controls) return 'now';
  const summary = summaryOf(controls);
  if (summary === 'paused') return 'after you resume the function';
  if (summary === 'some keys paused') return 'now, unless their key is paused';
  return isLimited(controls) ? 'now, as far as the limits allow' : 'now';
}

const isLimited = ({ declared }) =>
  Boolean(declared.per?.setting) || Object.keys(declared.function).length > 0;

export function JobControls({ kind, controls, onChange }) {
  const [problem, setProblem] = useState(null);
  const [isBusy, setBusy] = useState(false);
  const [key, setKey] = useState('');
  const { declared } = controls;
  const perKey = declared.per?.setting;
  const hasLimits = isLimited(controls);
  const usual = { ...perKey, ...controls.each_key };
  const keys = Object.entries(controls.keys);

  // Returns whether the change is stored.
  async function send(change) {
    setBusy(true);
    try {
      await post('job-settings', {}, { kind, ...change });
      setProblem(null);
      setKey('');
      return true;
    } catch (error) {
      setProblem(error.message);
      return false;
    } finally {
      setBusy(false);
      onChange();
    }
  }
  const shared = { send, isBusy, hasLimits };
  const keyField = html`
    <input aria-label="Key" placeholder="Another key" value=${key}
      onInput=${({ target }) => setKey(target.value)} />`;

  return html`
    <section class="card controls" aria-label="Limits and pauses">
      <${Setting} ...${shared} name="All jobs" scope=${{}} setting=${controls.function}
        usual=${declared.function} />
      ${
        declared.per &&
        html`<${Setting} ...${shared} name=${`Each ${declared.per.name}`} scope=${{ each_key: true }}
          setting=${controls.each_key} usual=${perKey} />`
      }
      ${keys.slice(0, KEYS_MAX).map(
        ([name, setting]) => html`
        <${Setting} key=${name} ...${shared} name=${`Key ${name}`} scope=${{ key: name }}
          setting=${setting} usual=${usual} />`,
      )}
      ${
        keys.length > KEYS_MAX &&
        html`<p class="soft">${count(keys.length - KEYS_MAX)} more keys have a setting.</p>`
      }
      ${
        declared.per &&
        html`<${Setting} ...${shared} isBusy=${isBusy || !key} name="Another key" title=${keyField}
          scope=${{ key }} setting=${{}} usual=${usual} />`
      }
      ${problem && html`<p class="failure toned" role="alert">${problem}</p>`}
    </section>`;
}

// An empty field stands for the `usual` value.
function Setting({ name, title = name, scope, setting, usual, send, isBusy, hasLimits }) {
  const [typed, setTyped] = useState({});
  const { limit = '', rate = '' } = { ...setting, ...typed };
  const isChanged = Boolean(setting.limit || setting.rate);
  const canSpread = setting.paused && !('key' in scope);

  async function change(values) {
    if (await send({ ...scope, ...values })) setTyped({});
  }
  function save(event) {
    event.preventDefault();
    change({ reset: true, limit: limit === '' ? null : Number(limit), rate: rate.trim() || null });
  }
  const field = (label, id, value, more) => html`
    <label>${label}
      <input value=${value} placeholder=${usual[id] ?? 'none'} ...${more}
        onInput=${({ target }) => setTyped({ ...typed, [id]: target.value })} />
    </label>`;
  const button = (text, values) => html`
    <button class="button" type="button" disabled=${isBusy} onClick=${() => change(values)}>
      ${text}
    </button>`;

  return html`
    <form aria-label=${name} class=${setting.paused ? 'warning' : ''} onSubmit=${save}>
      <b class="wrap">${title}${setting.paused && html` <${Mark} level="warning" /> paused`}</b>
      ${hasLimits && field('Limit', 'limit', limit, { type: 'number', min: 1 })}
      ${hasLimits && field('Rate', 'rate', rate, { title: 'Such as 10/s, 600/min or 50/h' })}
      ${
        hasLimits &&
        html`<button class="button" disabled=${isBusy || !Object.keys(typed).length}>Save</button>`
      }
      ${isChanged && button('Reset', { reset: true })}
      ${!scope.each_key && button(setting.paused ? 'Resume' : 'Pause', { paused: !setting.paused })}
      ${canSpread && button('Resume gradually', { paused: false, gradually: true })}
    </form>`;
}
