/**
 * The longest common subsequence of two strings, by the bit-parallel form of the usual table L, where L(i, j) is its
 * length for the first i bytes of one string and the first j bytes of the other. Along a row L grows by 0 or 1, so a
 * row is one bit for each column: bit j - 1 is clear where L(i, j) > L(i, j - 1). One addition over those bits gives the
 * next row. That takes a 32nd of the table's memory and about as little of its time.
 */

/** Equal bytes that follow each other in both strings. */
export interface Match {
  readonly firstStart: number;
  readonly secondStart: number;
  readonly length: number;
}

/** The most memory that `findMatches` takes for strings of these lengths, in bytes. */
export function tableBytes(firstSize: number, secondSize: number): number {
  return 4 * wordsFor(secondSize) * (firstSize + 2 + Math.min(firstSize, 256));
}

/** The length of the longest common subsequence. It keeps one row only. */
export function commonLength(first: Buffer, second: Buffer): number {
  const row = new Int32Array(wordsFor(second.length));
  fillRows(first, second, { rows: row, stride: 0 });
  let length = 0;
  for (let column = 0; column < second.length; column++) if (growsAt(row, 0, column)) length++;
  return length;
}

/**
 * The parts of a longest common subsequence, the last one first. Of several such subsequences it is the one that Redis
 * chooses: walking back, equal bytes are always taken, and else a byte of `second` is dropped unless that loses length.
 */
export function findMatches(first: Buffer, second: Buffer): Match[] {
  const stride = wordsFor(second.length);
  const rows = new Int32Array((first.length + 1) * stride);
  fillRows(first, second, { rows, stride });
  const matches: Match[] = [];
  let i = first.length;
  let j = second.length;
  while (i > 0 && j > 0) {
    let length = 0;
    for (; i > 0 && j > 0 && first[i - 1] === second[j - 1]; i--, j--) length++;
    if (length > 0) matches.push({ firstStart: i, secondStart: j, length });
    else if (growsAt(rows, i * stride, j - 1)) i--;
    else j--;
  }
  return matches;
}

function wordsFor(columnCount: number): number {
  return Math.ceil(columnCount / 32);
}

function growsAt(rows: Int32Array, rowStart: number, column: number): boolean {
  return ((rows[rowStart + (column >>> 5)] as number) & (1 << (column & 31))) === 0;
}

/** Computes row i at `rows[i * stride]`. With a stride of 0 each row replaces the one before. */
function fillRows(first: Buffer, second: Buffer, { rows, stride }: { rows: Int32Array; stride: number }): void {
  const width = wordsFor(second.length);
  const { masks, maskStarts } = makeMasks(first, second);
  rows.fill(-1, 0, width);
  for (let i = 0, above = 0; i < first.length; i++, above += stride) {
    const maskStart = maskStarts[first[i] as number] as number;
    let carry = 0;
    for (let word = 0; word < width; word++) {
      const flat = rows[above + word] as number;
      const matched = flat & (masks[maskStart + word] as number);
      const sum = (flat + matched + carry) | 0;
      carry = (matched | (flat & ~sum)) >>> 31;
      rows[above + stride + word] = sum | (flat & ~matched);
    }
  }
}

/** For each byte that `first` has, a row of bits that says where `second` has it, and where in `masks` that row begins. */
function makeMasks(first: Buffer, second: Buffer): { readonly masks: Int32Array; readonly maskStarts: Int32Array } {
  const width = wordsFor(second.length);
  // The bytes that `first` lacks share the row at 0, which nobody reads.
  const maskStarts = new Int32Array(256);
  let end = width;
  for (let i = 0; i < first.length; i++) {
    const byte = first[i] as number;
    if (maskStarts[byte] !== 0) continue;
    maskStarts[byte] = end;
    end += width;
  }
  const masks = new Int32Array(end);
  for (let column = 0; column < second.length; column++) {
    const at = (maskStarts[second[column] as number] as number) + (column >>> 5);
    masks[at] = (masks[at] as number) | (1 << (column & 31));
  }
  return { masks, maskStarts };
}
