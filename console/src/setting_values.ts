// The values of topic settings, as users type them and as the pages explain them. The units are the command line's.
import { ApiError } from './api';
import { duration, size } from './format';

const TIME_UNITS = new Map([['ms', 1], ['s', 1000], ['m', 60_000], ['min', 60_000], ['h', 3_600_000], ['d', 86_400_000]]);
const SIZE_UNITS = new Map<string, number>([['B', 1], ['kB', 1000], ...['K', 'M', 'G', 'T'].flatMap((prefix, i): [string, number][] =>
  [[`${prefix}iB`, 1024 ** (i + 1)], [`${prefix}i`, 1024 ** (i + 1)], [`${prefix}B`, 1000 ** (i + 1)]])]);
const QUANTITY = /(\d+(?:\.\d+)?) ?([a-z]+) ?/gi;
const LARGEST = '9223372036854775807';

export function unitHint(name: string): string | undefined {
  if (name.endsWith('.ms')) return 'Write a time such as 7d, 1h30m or 500ms, or unlimited. A bare number is milliseconds.';
  return name.endsWith('.bytes') ? 'Write a size such as 10GiB or 500MB, or unlimited. A bare number is bytes.' : undefined;
}

/** What the broker takes for a typed value. Undefined if a time or a size cannot be read. */
export function plainValue(name: string, typed: string): string | undefined {
  const text = typed.trim();
  const units = name.endsWith('.ms') ? TIME_UNITS : name.endsWith('.bytes') ? SIZE_UNITS : undefined;
  if (!units || /^[+-]?\d+$/.test(text)) return text;
  if (text === 'unlimited') return '-1';
  if (text === '' || text.length > 64 || text.replace(QUANTITY, '') !== '') return undefined;
  const amounts = [...text.matchAll(QUANTITY)].map(([, number, unit = '']) => Number(number) * (units.get(unit) ?? NaN));
  const total = Math.round(amounts.reduce((a, b) => a + b));
  return Number.isSafeInteger(total) ? String(total) : undefined;
}

export function parseSetting(name: string, typed: string): { name: string; value: string } {
  const value = plainValue(name, typed);
  if (value === undefined) throw new ApiError(`“${typed}” is no value for ${name}.`, '', { advice: unitHint(name) ?? '' });
  return { name, value };
}

/** A time or a size in words. Empty for any other value. */
export function meaning(name: string, value: string): string {
  if (!unitHint(name)) return '';
  if (value === '-1' || value === LARGEST) return 'no limit';
  if (value === '-2' && name.startsWith('local.')) return `as ${name.slice('local.'.length)}`;
  if (!/^\+?\d+$/.test(value)) return '';
  return name.endsWith('.ms') ? duration(value) : size(value);
}
