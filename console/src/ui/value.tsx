// Shows the bytes of a record or message. React sets every string as text, never as markup.
import { ReactNode, useEffect, useState } from 'react';
import { ApiError, Decoded, decodeValues } from '../api';
import { byteLength, fromBase64, hex, hexDump, utf8Text } from '../bytes';
import { size, visible } from '../format';
import { Badge, Notice } from './layout';

export const VALUE_FORMATS: [string, string][] = [
  ['auto', 'Detect'], ['json', 'JSON'], ['msgpack', 'MessagePack'], ['text', 'Text'], ['hex', 'Hex'],
];
const FORMAT_NAMES = { json: 'JSON', msgpack: 'MessagePack' };
// In characters of base64, below the broker's limit on a request.
const DECODE_CALL_LENGTH = 1_900_000;
const DECODE_CALL_VALUES = 500;
const PREVIEW_BYTES = 300;
const SHOWN_BYTES = 1 << 16;
const SHOWN_TOKENS = 20_000;

/** `note` says why the value could not be decoded, although it may be valid. */
type Rendering = Decoded & { note?: string };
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
      .catch((thrown) => batch.map(() => ({ note: ApiError.from(thrown).message })));
    batch.forEach(({ resolve }, i) => resolve(results[i] ?? {}));
  }
}

function decode(value: string, format: string): Promise<Rendering> {
  if (format === 'text' || format === 'hex') return Promise.resolve({});
  if (value.length > DECODE_CALL_LENGTH) return Promise.resolve({ note: 'It is too large for the console. Use varve consume --decode.' });
  return new Promise((resolve) => {
    if (waiting.push({ format, value, resolve }) === 1) setTimeout(decodeWaiting);
  });
}

function useRendering(value: string, format: string): Rendering | undefined {
  const [rendering, setRendering] = useState<Rendering>();
  useEffect(() => {
    let wanted = true;
    void decode(value, format).then((decoded) => wanted && setRendering(decoded));
    return () => {
      wanted = false;
    };
  }, [value, format]);
  return rendering;
}

/** Colours and lays out valid JSON text. It is not parsed, so large numbers keep their digits. */
function layOut(json: string, indent: boolean): { parts: ReactNode[]; cut: boolean } {
  const parts: ReactNode[] = [];
  let depth = 0;
  const space = () => (indent ? `\n${'  '.repeat(depth)}` : ' ');
  for (const [token = '', colon] of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"(\s*:)?|\{\s*\}|\[\s*\]|[{}[\],]|[^\s{}[\],"]+/g)) {
    if (parts.length >= SHOWN_TOKENS) return { parts, cut: true };
    if (token === '{' || token === '[') {
      depth++;
      parts.push(indent ? token + space() : token);
    } else if (token === '}' || token === ']') {
      depth--;
      parts.push(indent ? space() + token : token);
    } else if (token === ',') {
      parts.push(token + space());
    } else {
      const kind = colon ? 'key' : token.startsWith('"') ? 'string' : 'literal';
      parts.push(<span key={parts.length} className={`json-${kind}`}>{visible(token)}{colon && ' '}</span>);
    }
  }
  return { parts, cut: false };
}

/** The first `most` bytes, and their text if they are UTF-8 without NUL. */
function prefix(value: string, most: number) {
  const length = Math.ceil(most / 3) * 4;
  const bytes = fromBase64(value.slice(0, length));
  const cut = value.length > length;
  return { bytes, cut, text: bytes.includes(0) ? undefined : utf8Text(bytes, cut) };
}

/** One line of a key or header: text where possible, and otherwise hex. */
export function Bytes({ value, asHex = false, most = PREVIEW_BYTES }: { value?: string; asHex?: boolean; most?: number }) {
  if (!value) return <span className="muted">{value === undefined ? 'null' : 'empty'}</span>;
  const { bytes, cut, text } = prefix(value, most);
  if (asHex || text === undefined) return <code className="hex">{hex(bytes)}{cut && '…'}</code>;
  return <code>{visible(text)}{cut && '…'}</code>;
}

export function ValuePreview({ value, format }: { value: string; format: string }) {
  const rendering = useRendering(value, format);
  const name = rendering?.format && FORMAT_NAMES[rendering.format];
  if (rendering?.text === undefined) {
    return <>{rendering?.error && <Badge tone="warning">not valid {name}</Badge>} <Bytes value={value} asHex={format === 'hex'} /></>;
  }
  const { parts } = layOut(rendering.text.slice(0, PREVIEW_BYTES), false);
  return <>{rendering.format === 'msgpack' && <Badge>{name}</Badge>} <code>{parts}</code></>;
}

function download(value: string) {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([fromBase64(value)], { type: 'application/octet-stream' }));
  link.download = 'value.bin';
  link.click();
  URL.revokeObjectURL(link.href);
}

function wholeValue(value: string, format: string, rendering: Rendering): { parts: ReactNode; cut: boolean; name: string } {
  if (rendering.format && rendering.text !== undefined) {
    const { parts, cut } = layOut(rendering.text, true);
    return { parts, cut, name: FORMAT_NAMES[rendering.format] };
  }
  const { bytes, cut, text } = prefix(value, SHOWN_BYTES);
  if (format === 'hex' || text === undefined) return { parts: hexDump(bytes), cut, name: 'binary' };
  return { parts: visible(text), cut, name: 'text' };
}

export function ValueView({ value, format: initial }: { value: string; format: string }) {
  const [format, setFormat] = useState(initial);
  const rendering = useRendering(value, format) ?? {};
  const { parts, cut, name } = wholeValue(value, format, rendering);
  return (
    <>
      <div className="value-head">
        <h3>Value</h3>
        <span className="muted">{name}, {size(byteLength(value))}</span>
        <select aria-label="Show the value as" value={format} onChange={(event) => setFormat(event.target.value)}>
          {VALUE_FORMATS.map(([key, label]) => <option key={key} value={key}>{label}</option>)}
        </select>
        <button type="button" onClick={() => download(value)}>Download</button>
      </div>
      {rendering.error && <Notice tone="warning">The value is {rendering.error}</Notice>}
      {rendering.note && <Notice tone="warning">The value was not decoded. {rendering.note}</Notice>}
      <pre tabIndex={0}>{parts}</pre>
      {cut && <p className="muted">Only the beginning is shown. Download the value to see all of it.</p>}
    </>
  );
}
