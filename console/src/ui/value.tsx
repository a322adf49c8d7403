// Shows the bytes of a record or message. React sets every string as text, never as markup.
import { ReactNode, useEffect, useState } from 'react';
import { byteLength, fromBase64, hex, hexDump } from '../bytes';
import { oneLine, size, visible } from '../format';
import { decode, jsonPieces, prefix, PREVIEW_BYTES, Rendering } from '../value_text';
import { Badge, Notice } from './layout';

export const VALUE_FORMATS: [string, string][] = [
  ['auto', 'Detect'], ['json', 'JSON'], ['msgpack', 'MessagePack'], ['text', 'Text'], ['hex', 'Hex'],
];
const FORMAT_NAMES = { json: 'JSON', msgpack: 'MessagePack' };
const SHOWN_BYTES = 1 << 16;
const SHOWN_TOKENS = 20_000;

function useRendering(value: string, format: string): Rendering | undefined {
  const [latest, setLatest] = useState<{ value: string; format: string; rendering: Rendering }>();
  useEffect(() => {
    let wanted = true;
    void decode(value, format).then((rendering) => wanted && setLatest({ value, format, rendering }));
    return () => {
      wanted = false;
    };
  }, [value, format]);
  return latest?.value === value && latest.format === format ? latest.rendering : undefined;
}

function layOut(json: string, indent: boolean): { parts: ReactNode[]; cut: boolean } {
  const parts: ReactNode[] = [];
  for (const { text, kind } of jsonPieces(json, indent)) {
    if (parts.length >= SHOWN_TOKENS) return { parts, cut: true };
    parts.push(kind ? <span key={parts.length} className={`json-${kind}`}>{text}</span> : text);
  }
  return { parts, cut: false };
}

/** One line of a key or header: text where possible, and otherwise hex. */
export function Bytes({ value, asHex = false, most = PREVIEW_BYTES }: { value?: string; asHex?: boolean; most?: number }) {
  if (!value) return <span className="muted">{value === undefined ? 'null' : 'empty'}</span>;
  const { bytes, cut, text } = prefix(value, most);
  if (asHex || text === undefined) return <code className="hex">{hex(bytes)}{cut && '…'}</code>;
  return <code>{oneLine(text)}{cut && '…'}</code>;
}

export function ValuePreview({ value, format }: { value: string; format: string }) {
  const rendering = useRendering(value, format);
  const name = rendering?.format && FORMAT_NAMES[rendering.format];
  if (rendering?.text === undefined) {
    return <>{rendering?.error && <Badge tone="warning">not valid {name}</Badge>} <Bytes value={value} asHex={format === 'hex'} /></>;
  }
  const cut = rendering.text.length > PREVIEW_BYTES;
  // The cut must not leave half of a character.
  const { parts } = layOut(rendering.text.slice(0, PREVIEW_BYTES).replace(/[\ud800-\udbff]$/, ''), false);
  return <>{rendering.format === 'msgpack' && <Badge>{name}</Badge>} <code>{parts}{cut && '…'}</code></>;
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
