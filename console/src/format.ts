// Numbers, times and users' text as the pages show them. The API writes 64-bit integers as strings.

type Numeric = number | string;

const whole = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const threeDigits = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3 });
const short = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 3 });

export const count = (value: Numeric) => whole.format(Number(value));
export const compact = (value: number) => short.format(value);
export const perSecond = (value: number) => `${short.format(value)}/s`;
export const plural = (value: Numeric, noun: string) => `${count(value)} ${noun}${Number(value) === 1 ? '' : 's'}`;
export const percent = (value: number) => `${threeDigits.format(value)}%`;
export const sum = <T>(items: readonly T[], of: (item: T) => Numeric) =>
  items.reduce((total, item) => total + Number(of(item)), 0);

export function size(value: Numeric): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  let amount = Number(value);
  let unit = 0;
  for (; amount >= 1000 && unit < units.length - 1; unit++) amount /= 1024;
  return `${threeDigits.format(amount)} ${units[unit]}`;
}

export function duration(value: Numeric): string {
  const ms = Math.max(0, Number(value));
  if (ms < 1000) return `${threeDigits.format(ms)} ms`;
  const seconds = Math.floor(ms / 1000);
  const parts: [number, string][] = [
    [Math.floor(seconds / 86_400), 'd'], [Math.floor(seconds / 3600) % 24, 'h'],
    [Math.floor(seconds / 60) % 60, 'min'], [seconds % 60, 's'],
  ];
  const first = parts.findIndex(([amount]) => amount > 0);
  return parts.slice(first, first + 2).filter(([amount]) => amount > 0).map((part) => part.join(' ')).join(' ');
}

/** In the browser's time zone, as "2026-03-01 14:05:09.120". */
export function preciseTime(value: Numeric): string {
  const ms = Number(value);
  const shifted = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
  // A producer may put any number into a timestamp.
  if (ms < 0 || Number.isNaN(shifted.getTime())) return String(value);
  return shifted.toISOString().replace('T', ' ').slice(0, -1);
}

export const time = (value: Numeric) => preciseTime(value).replace(/\.\d+$/, '');

/** "GROUP_STATE_STABLE" becomes "stable", and "ACL_OPERATION_ALTER_CONFIGS" "alter configs". */
export const enumText = (name: string) => name.split('_').slice(2).join(' ').toLowerCase();

/** Spells out the control characters that would hide or reorder the text around them. */
export const visible = (text: string) =>
  // eslint-disable-next-line no-control-regex
  text.replace(/[\0-\x08\x0b-\x1f\x7f-\x9f\xad\u061c\u180e\u200b\u200e\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** Like `visible`, and also spells out line breaks and tabs. */
export const oneLine = (text: string) => visible(text).replace(/\n/g, '\\n').replace(/\t/g, '\\t');

/** Makes texts equal that differ only in case, or in ways that a reader cannot see. */
export const folded = (text: string) => text.toLowerCase().normalize('NFC').replace(/ς/g, 'σ').replace(/\xa0/g, ' ');

/** Whether the text, as it is or as the pages spell it out, contains a `needle` that is folded. */
export const contains = (text: string, needle: string) =>
  folded(text).includes(needle) || [visible, oneLine].some((show) => show(text) !== text && folded(show(text)).includes(needle));

/** Capitalizes an ordinary first word. The name of a setting, a field or a file keeps its spelling. */
export const sentence = (text: string) => text.replace(/^[a-z](?=[a-z']*(?:[,:;]?\s|$))/, (letter) => letter.toUpperCase());

/** [0, 1, 2, 5] becomes "0–2, 5". At most `most` ranges are written. */
export function ranges(numbers: readonly number[], most = 8): string {
  const runs: [number, number][] = [];
  for (const number of [...numbers].sort((a, b) => a - b)) {
    const last = runs[runs.length - 1];
    if (last && last[1] === number - 1) last[1] = number;
    else runs.push([number, number]);
  }
  const text = runs.slice(0, most).map(([from, to]) => (from === to ? from : `${from}–${to}`)).join(', ');
  return runs.length > most ? `${text}, … (${count(numbers.length)} in all)` : text;
}

/** "Partition 3", or "Partitions 0–2, 5". */
export const partitionsText = (numbers: readonly number[]) => `${numbers.length === 1 ? 'Partition' : 'Partitions'} ${ranges(numbers)}`;
