/** Splits a stream of bytes into lines of text, with bounded memory. */

const LF = 10;
/** Longer lines are truncated to this length. */
export const MAX_LINE_BYTES = 1024 * 1024;

/** Yields each line without its line ending. The last line may be unterminated. */
export async function* splitLines(chunks: AsyncIterable<Buffer>, maxBytes = MAX_LINE_BYTES): AsyncGenerator<string> {
  let pieces: Buffer[] = [];
  let sizeBytes = 0;
  const finish = (): string => {
    const line = Buffer.concat(pieces).toString("utf8").replace(/\r$/, "");
    pieces = [];
    sizeBytes = 0;
    return line;
  };
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length;) {
      const found = chunk.indexOf(LF, at);
      const end = found < 0 ? chunk.length : found;
      const kept = chunk.subarray(at, Math.min(end, at + maxBytes - sizeBytes));
      if (kept.length > 0) pieces.push(kept);
      sizeBytes += kept.length;
      at = end + 1;
      if (found >= 0) yield finish();
    }
  }
  if (sizeBytes > 0) yield finish();
}
