// Keyboard shortcuts. Pressing a key activates the control whose `data-key` attribute names that
// key. J and K move the focus between the links that have a `data-row` attribute.

export const KEYS = [
  ['1 2 3', 'Views, in the order of their tabs'],
  ['/', 'Filter'],
  ['F', 'Find an entity by its key'],
  ['J K', 'Next and previous row'],
  ['Esc', 'Close the panel'],
  ['T', 'Time slider; then the arrow keys move it'],
  ['[ ]', 'Previous and next incident'],
  ['L', 'Back to live'],
  ['D', 'Dark or light'],
];

export function handleKey(event) {
  const { key, target, ctrlKey, metaKey, altKey } = event;
  if (ctrlKey || metaKey || altKey || document.querySelector('dialog[open]')) return;
  if (target.matches('input:not([type=range]), select')) {
    if (key === 'Escape') target.blur();
    return;
  }
  if (key === 'j' || key === 'k') return step(key === 'j' ? 1 : -1);
  const control = document.querySelector(`[data-key="${CSS.escape(key)}"]`);
  if (!control) return;
  event.preventDefault();
  if (control.matches('input')) control.focus();
  else control.click();
}

function step(direction) {
  const rows = [...document.querySelectorAll('[data-row]')];
  rows[Math.max(0, rows.indexOf(document.activeElement) + direction)]?.focus();
}
