// The values of arguments, headers and policies, as the pages show them and as users type them.
import type { QueueValue } from 'wire';
import { fromBase64, hex } from '../bytes';
import { oneLine, time } from '../format';
import { parsePairs } from './dialog';

export type QueueTable = Record<string, QueueValue>;

export const TABLE_HINT = 'One name=value on each line. Put a text in double quotes if it looks like a number, true or false.';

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

function parseValue(text: string): QueueValue {
  if (/^(0|-?[1-9]\d{0,17})$/.test(text)) return { integer: text };
  if (/^-?(0|[1-9]\d*)\.\d+$/.test(text)) return { real: Number(text) };
  if (text === 'true' || text === 'false') return { boolean: text === 'true' };
  if (!text.startsWith('"')) return { text };
  try {
    return { text: JSON.parse(text) as string };
  } catch {
    throw new Error(`The value ${text} begins with a double quote, so it must be a JSON string.`);
  }
}

export function parseTable(text: string): QueueTable {
  const pairs = parsePairs(text);
  const repeated = pairs.find(([name], i) => pairs.findIndex(([other]) => other === name) < i);
  if (repeated) throw new Error(`The name “${repeated[0]}” is given twice.`);
  return Object.fromEntries(pairs.map(([name, value]) => [name, parseValue(value)]));
}

/** What parseTable reads back, for a table of texts, numbers and booleans. */
export function tableLines(fields: QueueTable): string {
  const typed = (value: QueueValue) => (value.text === undefined ? valueText(value) : JSON.stringify(value.text));
  return Object.entries(fields).sort().map(([name, value]) => `${name}=${typed(value)}`).join('\n');
}
