// Finds a text in records, both in their bytes and in what the page shows of them.
import type { PlainRecord } from 'wire';
import { byteLength, fromBase64, hex, lenientText } from './bytes';
import { contains, folded, visible } from './format';
import { decode, jsonPieces, prefix } from './value_text';

const withoutSpace = (text: string) => text.replace(/\s/g, '');

export class RecordFilter {
  private readonly needle: string;

  /** `format` is the one in which the page shows values. */
  constructor(filter: string, private readonly keyOnly: boolean, private readonly format: string) {
    this.needle = folded(filter);
  }

  async select<T extends PlainRecord>(records: T[]): Promise<T[]> {
    if (!this.needle) return records;
    const verdicts = await Promise.all(records.map((record) => this.matches(record)));
    return records.filter((_, i) => verdicts[i]);
  }

  private async matches({ key, value, headers }: PlainRecord): Promise<boolean> {
    if (this.inBytes(key)) return true;
    if (this.keyOnly) return false;
    if (headers.some((header) => contains(header.key, this.needle) || this.inBytes(header.value))) return true;
    if (!value) return false;
    const raw = lenientText(value);
    if (contains(raw, this.needle)) return true;
    const { text, failure } = this.decodingMayMatch(value, raw) ? await decode(value, this.format) : { text: undefined, failure: undefined };
    if (failure) throw failure;
    if (text === undefined) return this.inHex(value, this.format === 'hex');
    const shown = Array.from(jsonPieces(text, false), (piece) => piece.text).join('');
    return folded(shown).includes(this.needle) || folded(shown.replace(/\\(["\\])/g, '$1')).includes(this.needle);
  }

  /** Spares the broker most values: decoding JSON changes only its escapes and its spaces. */
  private decodingMayMatch(value: string, raw: string): boolean {
    const mayBeMessagePack = this.format === 'msgpack' || (fromBase64(value.slice(0, 4))[0] ?? 0) >= 0x80;
    return mayBeMessagePack || raw.includes('\\') || this.needle.includes('\\') ||
      withoutSpace(folded(visible(raw.replace(/\r/g, '')))).includes(withoutSpace(this.needle));
  }

  private inBytes(bytes?: string): boolean {
    return bytes !== undefined && (contains(lenientText(bytes), this.needle) || this.inHex(bytes, false));
  }

  /** Bytes that are not text are shown in hex. */
  private inHex(value: string, always: boolean): boolean {
    if (!/^[0-9a-f ]+$/.test(this.needle)) return false;
    const { bytes, text } = prefix(value, byteLength(value));
    return (always || text === undefined) && hex(bytes).includes(this.needle);
  }
}
