/**
 * Unsigned, canonical (unpadded) LEB128 varints up to 2^53, for lengths and counts in stored formats.
 * `readVarint` returns only the value, to avoid an allocation. The next field starts at `at + varintSize(value)`.
 * Example: 300 = 0b10_0101100 → `ac 02`.
 */

/** The number that starts at `buf[at]`. The caller knows that a whole varint lies there. */
export function readVarint(buf: Uint8Array, at: number): number {
  const first = buf[at] as number;
  if (first < 0x80) return first;
  let value = first & 0x7f;
  let scale = 0x80;
  for (let next = at + 1; ; next++) {
    const byte = buf[next] as number;
    value += (byte & 0x7f) * scale;
    if (byte < 0x80) return value;
    scale *= 0x80;
  }
}

/** How many bytes the varint of `value` takes. */
export function varintSize(value: number): number {
  if (value < 0x80) return 1;
  if (value < 0x4000) return 2;
  let size = 3;
  for (let limit = 0x200000; value >= limit; limit *= 0x80) size++;
  return size;
}

/** Writes `value` at `buf[at]`, and returns the offset after it. */
export function writeVarint(buf: Uint8Array, at: number, value: number): number {
  let rest = value;
  let next = at;
  // Use division until the rest fits in 31 bits. The second loop then uses shifts, which are faster but limited to 32 bits.
  while (rest > 0x7fffffff) {
    buf[next++] = (rest % 0x80) | 0x80;
    rest = Math.floor(rest / 0x80);
  }
  for (; rest >= 0x80; rest >>>= 7) buf[next++] = (rest & 0x7f) | 0x80;
  buf[next++] = rest;
  return next;
}
