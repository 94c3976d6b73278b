/**
 * Finds the longest common subsequence (LCS) of two strings, with the bit-parallel form of the usual table L.
 * L(i, j) is the LCS length for the first i bytes of one string and the first j bytes of the other.
 *
 * Along a row, L grows by 0 or 1, so a row needs one bit per column: bit j - 1 is clear if L(i, j) > L(i, j - 1).
 * One addition over those bits gives the next row. This takes 1/32 of the usual memory, and about 1/32 of the time.
 */

/** A run of consecutive bytes that both strings contain. */
export interface Match {
  readonly firstStart: number;
  readonly secondStart: number;
  readonly length: number;
}

/** The most memory that `findMatches` takes for strings of these lengths, in bytes. */
export function tableBytes(firstSize: number, secondSize: number): number {
  return 4 * wordsFor(secondSize) * (firstSize + 2 + Math.min(firstSize, 256));
}

/** Returns the length of the longest common subsequence, keeping only one row of the table in memory. */
export function commonLength(first: Buffer, second: Buffer): number {
  const row = new Int32Array(wordsFor(second.length));
  fillRows(first, second, { rows: row, stride: 0 });
  let length = 0;
  for (let column = 0; column < second.length; column++) if (growsAt(row, 0, column)) length++;
  return length;
}

/**
 * Returns the matching ranges of a longest common subsequence, from last to first, as LCS IDX does.
 *
 * If several subsequences are equally long, it picks the same one as Redis. It walks both strings backwards, and always matches
 * equal bytes. At a mismatch it skips a byte of `second`, or a byte of `first` if that gives a longer result.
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

/** Fills the dynamic-programming table of LCS. Row i starts at `rows[i * stride]`, so a stride of 0 keeps only the last row. */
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

/**
 * Builds a bit mask for each distinct byte of `first`, marking where it occurs in `second`.
 * `maskStarts[byte]` is its offset in `masks`.
 */
function makeMasks(first: Buffer, second: Buffer): { readonly masks: Int32Array; readonly maskStarts: Int32Array } {
  const width = wordsFor(second.length);
  // Byte values that do not occur in `first` keep the offset 0. The mask there is a dummy, which is written but never read.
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
