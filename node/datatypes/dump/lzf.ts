/**
 * Decompresses LZF, which Redis uses for strings in a DUMP payload. The input is a sequence of two kinds of token:
 *
 *   000nnnnn, then n + 1 bytes                    a literal: output these bytes
 *   nnnddddd, [u8 more where n is 7], u8 d        a back reference: copy n + more + 2 bytes from d + 1 bytes back
 *
 * Example: 00 61 e0 00 00 → ten times `a`. Three bytes of input expand to at most 264 bytes.
 */

/** Shorter runs are copied byte by byte, which is faster than a native call. */
const NATIVE_RUN_BYTES = 64;

/** Returns the unpacked size of `buf[start, end)` without allocating memory, or -1 if the data is damaged. */
export function measureLzf(buf: Buffer, start: number, end: number): number {
  let size = 0;
  let at = start;
  while (at < end) {
    const token = buf[at++] as number;
    if (token < 32) {
      at += token + 1;
      size += token + 1;
      continue;
    }
    const more = token >>> 5 === 7 ? (buf[at++] ?? 0) : 0;
    if ((((token & 31) << 8) | (buf[at++] ?? 0)) >= size) return -1;
    size += (token >>> 5) + more + 2;
  }
  return at === end ? size : -1;
}

/** Unpacks `buf[start, end)` into `out`, which must have the size that `measureLzf` returned. */
export function unpackLzf(buf: Buffer, start: number, end: number, out: Buffer): void {
  let to = 0;
  for (let at = start; at < end;) {
    const token = buf[at++] as number;
    if (token < 32) {
      for (const last = at + token; at <= last;) out[to++] = buf[at++] as number;
      continue;
    }
    const size = (token >>> 5) + (token >>> 5 === 7 ? (buf[at++] as number) : 0) + 2;
    let from = to - (((token & 31) << 8) | (buf[at++] as number)) - 1;
    const runEnd = to + size;
    if (size >= NATIVE_RUN_BYTES && from + size <= to) out.copyWithin(to, from, from + size);
    else while (to < runEnd) out[to++] = out[from++] as number;
    to = runEnd;
  }
}
