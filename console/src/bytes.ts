// Conversions of bytes, which the API carries in base64.

const strictUtf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const lenientUtf8 = new TextDecoder('utf-8', { ignoreBOM: true });

export function fromBase64(base64: string): Uint8Array {
  const binary = atob(base64);
  const bytes = new Uint8Array(binary.length);
  for (let i = 0; i < binary.length; i++) bytes[i] = binary.charCodeAt(i);
  return bytes;
}

export function toBase64(bytes: Uint8Array): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}

export const textToBase64 = (text: string) => toBase64(new TextEncoder().encode(text));

export const byteLength = (base64: string) =>
  (base64.length / 4) * 3 - (base64.endsWith('==') ? 2 : base64.endsWith('=') ? 1 : 0);

/** Bytes that are not UTF-8 become U+FFFD. */
export const lenientText = (base64: string) => lenientUtf8.decode(fromBase64(base64));

/** Undefined unless the bytes are UTF-8. With `cut`, the last character may be incomplete. */
export function utf8Text(bytes: Uint8Array, cut: boolean): string | undefined {
  for (let drop = 0; drop <= (cut ? 3 : 0); drop++) {
    try {
      return strictUtf8.decode(bytes.subarray(0, bytes.length - drop));
    } catch {
      // A shorter prefix may end with a whole character.
    }
  }
  return undefined;
}

export const hex = (bytes: Uint8Array, separator = ' ') =>
  Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(separator);

export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const line = bytes.subarray(at, at + 16);
    const ascii = Array.from(line, (byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : '.'));
    lines.push(`${at.toString(16).padStart(8, '0')}  ${hex(line).padEnd(47)}  ${ascii.join('')}`);
  }
  return lines.join('\n');
}

export function fromHex(text: string): Uint8Array {
  const digits = text.replace(/\s/g, '');
  if (digits.length % 2 !== 0 || /[^0-9a-f]/i.test(digits)) {
    throw new Error('The value must be pairs of hexadecimal digits, such as 81 a1 61 01.');
  }
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16));
}
