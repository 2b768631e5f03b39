// Numbers, times and names as people read them. Nothing here knows the page, so tests call it without a browser.

const locale = globalThis.navigator?.language;
const whole = new Intl.NumberFormat(locale, { maximumFractionDigits: 0 });
const tenths = new Intl.NumberFormat(locale, { maximumFractionDigits: 1 });

/** 1,284 */
export const count = (n: number): string => whole.format(n);

/** "1 message", "1,284 messages" */
export const counted = (n: number, one: string, many = `${one}s`): string => `${count(n)} ${n === 1 ? one : many}`;

/** Per second: with a decimal below ten. What rounds to nothing is 0. */
export const rate = (n: number): string => (n >= 10 ? whole : tenths).format(n);

/** "214 B", "3.1 MB": powers of 1000, as disks are sold and the node's settings are written. */
export function bytes(n: number): string {
  let unit = 0;
  let value = n;
  while (value >= 999.5 && unit < 5) {
    value /= 1000;
    unit++;
  }
  return `${(unit === 0 || value >= 99.95 ? whole : tenths).format(value)} ${['B', 'kB', 'MB', 'GB', 'TB', 'PB'][unit]}`;
}

/** "1.9 ms" of microseconds. */
export function micros(us: number): string {
  if (us < 999.5) return `${(us < 10 ? tenths : whole).format(us)} µs`;
  if (us < 999_500) return `${(us < 99_500 ? tenths : whole).format(us / 1000)} ms`;
  return duration(us / 1000);
}

/** At most two parts: "3 h 59 min", "14 s". */
export function duration(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000));
  const units: [number, string][] = [
    [86400, 'd'],
    [3600, 'h'],
    [60, 'min'],
    [1, 's'],
  ];
  const first = units.findIndex(([size]) => seconds >= size);
  if (first < 0) return '0 s';
  const [size, name] = units[first]!;
  const rest = seconds % size;
  const next = units[first + 1];
  const more = next ? Math.floor(rest / next[0]) : 0;
  return `${Math.floor(seconds / size)} ${name}${next && more ? ` ${more} ${next[1]}` : ''}`;
}

/** "03:12:06", with the day when it is another one, and with the year when it is half a year away. */
export function time(at: number, utc: boolean, now = Date.now()): string {
  const zone = utc ? { timeZone: 'UTC' } : {};
  const clock = new Date(at).toLocaleTimeString(locale, { ...zone, hour12: false });
  const year = Math.abs(at - now) > 183 * 86_400_000 ? 'numeric' : undefined;
  const day = (when: number) =>
    new Date(when).toLocaleDateString(locale, { ...zone, day: 'numeric', month: 'short', year });
  return (day(at) === day(now) ? clock : `${day(at)}, ${clock}`) + (utc ? ' UTC' : '');
}

// Control characters, and those that change the direction of what follows or cannot be seen.
// biome-ignore lint/suspicious/noControlCharactersInRegex: these are what is looked for
const unseen = /[\u0000-\u001f\u007f-\u009f\u00ad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb]/g;

/** A name that came from a stranger: what would not be seen is shown as an escape. */
export const printable = (name: string): string =>
  name.replace(unseen, c => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** The same for a text of several lines. */
export const printableText = (text: string): string =>
  text.replace(unseen, c => (c === '\n' || c === '\t' ? c : printable(c)));

/** Cuts a long name in the middle, where names differ least. */
export function shortened(name: string, max = 60): string {
  const shown = [...printable(name)];
  if (shown.length <= max) return shown.join('');
  const head = Math.ceil((max - 1) * 0.6);
  return `${shown.slice(0, head).join('')}…${shown.slice(shown.length - (max - 1 - head)).join('')}`;
}

/** Says what becomes of a queue at its present rates: "empty in 4 min", "grows 120/s". Nothing for one that stays as it is. */
export function trend(waiting: number, perSecond: number): string {
  // Those few are on their way, and no trend.
  if (waiting < 100) return '';
  if (perSecond >= 0.5) return `grows ${rate(perSecond)}/s`;
  if (perSecond > -0.5) return '';
  const left = waiting / -perSecond;
  return left > 7 * 86400 ? '' : `empty in ${duration(Math.max(1, left) * 1000)}`;
}

/** Octets as people read them who look for a byte: eight a line, with the text beside them. */
export function hex(octets: Uint8Array, max = 4096): string {
  const lines: string[] = [];
  for (let at = 0; at < Math.min(octets.length, max); at += 8) {
    const row = [...octets.subarray(at, Math.min(at + 8, max))];
    const pairs = row.map(one => one.toString(16).padStart(2, '0')).join(' ');
    const text = row.map(one => (one >= 32 && one < 127 ? String.fromCharCode(one) : '·')).join('');
    lines.push(`${at.toString(16).padStart(4, '0')}  ${pairs.padEnd(23)}  ${text}`);
  }
  if (octets.length > max) lines.push(`… and ${count(octets.length - max)} more`);
  return lines.join('\n');
}

/** The reason of a failure may end with the frames of a stack trace: see base/stack_trace.hpp. */
export const framePrefix = ' | at ';
export const summaryOf = (reason: string): string => reason.split(framePrefix)[0]!;
