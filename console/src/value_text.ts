// The text of a record's or message's bytes. The pages show it, and the filter searches it.
// Only the broker decodes JSON and MessagePack.
import { ApiError, Decoded, decodeValues } from './api';
import { fromBase64, utf8Text } from './bytes';
import { visible } from './format';

// In characters of base64, below the broker's limit on a request.
const DECODE_CALL_LENGTH = 1_900_000;
const DECODE_CALL_VALUES = 500;
export const PREVIEW_BYTES = 300;

/** `note` says why the value could not be decoded, although it may be valid. */
export type Rendering = Decoded & { note?: string; failure?: ApiError };
interface Waiting {
  format: string;
  value: string;
  resolve: (rendering: Rendering) => void;
}
let waiting: Waiting[] = [];

/** Sends the values that a page shows to the broker in as few calls as possible. */
async function decodeWaiting() {
  const all = waiting;
  waiting = [];
  while (all[0]) {
    const { format } = all[0];
    let length = 0;
    const misfit = all.findIndex((item, i) =>
      item.format !== format || i === DECODE_CALL_VALUES || (length += item.value.length) > DECODE_CALL_LENGTH);
    const batch = all.splice(0, misfit < 0 ? all.length : misfit);
    const results: Rendering[] = await decodeValues(format, batch.map(({ value }) => value))
      .catch((thrown) => batch.map(() => ({ note: ApiError.from(thrown).message, failure: ApiError.from(thrown) })));
    batch.forEach(({ resolve }, i) => resolve(results[i] ?? {}));
  }
}

export function decode(value: string, format: string): Promise<Rendering> {
  if (format === 'text' || format === 'hex') return Promise.resolve({});
  if (value.length > DECODE_CALL_LENGTH) return Promise.resolve({ note: 'It is too large for the console. Use varve consume --decode.' });
  return new Promise((resolve) => {
    if (waiting.push({ format, value, resolve }) === 1) setTimeout(decodeWaiting);
  });
}

/** The first `most` bytes, and their text if they are UTF-8 without NUL. */
export function prefix(value: string, most: number) {
  const length = Math.ceil(most / 3) * 4;
  const bytes = fromBase64(value.slice(0, length));
  const cut = value.length > length;
  return { bytes, cut, text: bytes.includes(0) ? undefined : utf8Text(bytes, cut) };
}

export interface JsonPiece {
  text: string;
  /** Punctuation has none. */
  kind?: 'key' | 'string' | 'literal';
}

/** Lays out valid JSON text, or its beginning. It is not parsed, so large numbers keep their digits. */
export function* jsonPieces(json: string, indent: boolean): Generator<JsonPiece> {
  let depth = 0;
  const space = () => (indent ? `\n${'  '.repeat(depth)}` : ' ');
  for (const [token = '', colon] of json.matchAll(/"[^"\\]*(?:\\(?:.|$)[^"\\]*)*(?:"(\s*:)?|$)|\{\s*\}|\[\s*\]|[{}[\],]|[^\s{}[\],"]+/g)) {
    if (token === '{' || token === '[') {
      depth++;
      yield { text: indent ? token + space() : token };
    } else if (token === '}' || token === ']') {
      depth--;
      yield { text: indent ? space() + token : token };
    } else if (token === ',') {
      yield { text: token + space() };
    } else {
      yield { text: visible(token) + (colon ? ' ' : ''), kind: colon ? 'key' : token.startsWith('"') ? 'string' : 'literal' };
    }
  }
}
