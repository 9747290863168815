// Numbers and times as text. Durations are in milliseconds.

export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

const WHOLE = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const COMPACT = new Intl.NumberFormat('en', { notation: 'compact' });

// The no-break space keeps a number and its unit on one line.
const unit = (number, name) => `${number}\u00a0${name}`;
const twoDigits = (value) => value.toFixed(value < 9.95 && value > 0 ? 1 : 0);

export const time = (at) => new Date(at).toTimeString().slice(0, 8);
export const day = (at) => new Date(at).toDateString().slice(4, 10);
export const count = (value) => WHOLE.format(value);
export const percent = (value) => unit(count(value), '%');
export const words = (name) => name.replaceAll('_', ' ');
export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);
export const plural = (value, one, many = `${one}s`) =>
  unit(count(value), value === 1 ? one : many);
export const short = (value) => (value < 100_000 ? count(value) : COMPACT.format(value));
export const rate = (value) => (value < 10 ? twoDigits(value) : short(value));

export function bytes(value) {
  if (value >= 1e9) return unit(twoDigits(value / 1e9), 'GB');
  if (value >= 1e6) return unit(twoDigits(value / 1e6), 'MB');
  return value >= 1e3 ? unit(twoDigits(value / 1e3), 'kB') : unit(value, 'B');
}

export function millis(value) {
  if (!value) return '–';
  if (value >= SECOND) return unit(twoDigits(value / SECOND), 's');
  return value >= 1 ? unit(twoDigits(value), 'ms') : unit(count(value * 1000), 'µs');
}

// Formats a duration, for example as "45 s", "3 min", "6 h 27 min" or "2 d 4 h".
export function span(duration) {
  const part = (size, name, within = Infinity) =>
    unit(Math.floor((Math.max(0, duration) % within) / size), name);
  if (duration < 2 * MINUTE) return part(SECOND, 's');
  if (duration < HOUR) return part(MINUTE, 'min');
  if (duration < DAY) return `${part(HOUR, 'h')} ${part(MINUTE, 'min', HOUR)}`;
  return `${part(DAY, 'd')} ${part(HOUR, 'h', DAY)}`;
}

// Like `span`, and exact enough for a step that takes a few milliseconds.
export const duration = (value) => (value < 10 * SECOND ? millis(Math.max(1, value)) : span(value));

// The time, after the day if that is not today.
export const moment = (at, now) =>
  new Date(at).toDateString() === new Date(now).toDateString()
    ? time(at)
    : `${day(at)}, ${time(at)}`;

// Describes the backlog of a process that is the queue of a pool. Returns null for other processes.
export const poolBacklog = (process) =>
  process?.pool_queue == null ? null : `${count(process.pool_queue)} waiting for a free worker`;
