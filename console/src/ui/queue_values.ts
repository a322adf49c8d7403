// The values of arguments, headers and policies, as the pages show them and as users type them.
import type { QueueValue } from 'wire';
import { fromBase64, hex } from '../bytes';
import { oneLine, time } from '../format';
import { parsePairs } from './dialog';

export type QueueTable = Record<string, QueueValue>;

export const TABLE_HINT = 'One name=value on each line. Put a text in double quotes if it looks like a number, a [list], true or false.';

export function tableText(fields: QueueTable): string {
  return `{${Object.entries(fields).sort().map(([name, value]) => `${oneLine(name)}: ${valueText(value)}`).join(', ')}}`;
}

export function valueText(value: QueueValue): string {
  if (value.table) return tableText(value.table.fields);
  if (value.array) return `[${value.array.values.map(valueText).join(', ')}]`;
  if (value.text !== undefined) return `"${oneLine(value.text)}"`;
  if (value.binary !== undefined) return `0x${hex(fromBase64(value.binary), '')}`;
  if (value.timestamp !== undefined) return time(Number(value.timestamp) * 1000);
  return String(value.integer ?? value.real ?? value.boolean ?? null);
}

/** A text as it stands, or in double quotes as in JSON. */
export function parseText(text: string): string {
  try {
    return text.startsWith('"') ? JSON.parse(text) as string : text;
  } catch {
    throw new Error(`The value ${text} begins with a double quote, so it must be a JSON string.`);
  }
}

function parseList(text: string): QueueValue {
  try {
    const items = JSON.parse(text) as unknown[];
    if (items.every((item) => Array.isArray(item) || typeof item !== 'object')) {
      return { array: { values: items.map((item) => parseValue(JSON.stringify(item))) } };
    }
  } catch {
    // The message below names the cause.
  }
  throw new Error(`The value ${text} must be a list such as ["a", 7], or a text in double quotes.`);
}

function parseValue(text: string): QueueValue {
  if (/^(0|-?[1-9]\d{0,17})$/.test(text)) return { integer: text };
  if (/^-?(0|[1-9]\d*)\.\d+$/.test(text)) return { real: Number(text) };
  if (text === 'true' || text === 'false') return { boolean: text === 'true' };
  return text.startsWith('[') ? parseList(text) : { text: parseText(text) };
}

function typedText(value: QueueValue): string {
  if (value.array) return `[${value.array.values.map(typedText).join(', ')}]`;
  return value.text === undefined ? valueText(value) : JSON.stringify(value.text);
}

/** A line that is still as tableLines wrote it for `former` keeps its value, even one that cannot be typed. */
export function parseTable(text: string, former: QueueTable = {}): QueueTable {
  const pairs = parsePairs(text);
  const repeated = pairs.find(([name], i) => pairs.findIndex(([other]) => other === name) < i);
  if (repeated) throw new Error(`The name “${repeated[0]}” is given twice.`);
  return Object.fromEntries(pairs.map(([name, typed]) => {
    const before = former[name];
    return [name, before && typedText(before) === typed ? before : parseValue(typed)];
  }));
}

export function tableLines(fields: QueueTable): string {
  return Object.entries(fields).sort().map(([name, value]) => `${name}=${typedText(value)}`).join('\n');
}
