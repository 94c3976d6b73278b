/**
 * Decodes text files that people write: manifests, secrets and certificates. Editors and shells on Windows add a byte-order mark,
 * write UTF-16 (PowerShell's `>`), and end lines with CRLF. YAML also allows UTF-32, UTF-16 without a mark, and CR alone.
 */

const BYTE_ORDER_MARK = "\uFEFF";
const LAST_CODE_POINT = 0x10ffff;

/** The text with LF line ends and without byte-order marks. Concatenated files have such a mark at the start of a line. */
export function decodeText(bytes: Buffer): string {
  return decodeWithMarks(bytes)
    .replaceAll(/\r\n?/g, "\n")
    .replaceAll(/^\uFEFF/gm, "");
}

/** Whether the bytes begin with the byte-order mark of UTF-8. */
export function hasUtf8Mark(bytes: Buffer): boolean {
  return bytes.toString("utf8", 0, 3) === BYTE_ORDER_MARK;
}

/**
 * Decodes UTF-8, UTF-16 or UTF-32, and keeps any byte-order marks. If the text has no mark, it is assumed to start with ASCII, so
 * the positions of the first zero bytes reveal the encoding.
 */
function decodeWithMarks(bytes: Buffer): string {
  const start = bytes.toString("hex", 0, 4);
  if (/^(0000feff|000000..)/.test(start)) return decodeUtf32(bytes, (at) => bytes.readUInt32BE(at));
  if (/^(fffe0000|..000000)/.test(start)) return decodeUtf32(bytes, (at) => bytes.readUInt32LE(at));
  const isWide = /^(feff|fffe|00..00..|..00..00)/.test(start);
  const encoding = !isWide ? "utf-8" : /^(feff|00)/.test(start) ? "utf-16be" : "utf-16le";
  return new TextDecoder(encoding, { ignoreBOM: true }).decode(bytes);
}

function decodeUtf32(bytes: Buffer, read: (at: number) => number): string {
  const points = Array.from({ length: Math.floor(bytes.length / 4) }, (_, index) => read(4 * index));
  return points.map((point) => (point > LAST_CODE_POINT ? "\uFFFD" : String.fromCodePoint(point))).join("");
}
