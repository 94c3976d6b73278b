/** Copies a Bloom filter in chunks, with BF.SCANDUMP and BF.LOADCHUNK. Only one batch of chunks is in memory at a time. */

import { createHash, hash } from "node:crypto";
import type { Command } from "../command-socket.ts";
import type { Reply } from "../reply-parser.ts";
import { itemsOf } from "../server.ts";
import { lostPieces, type PieceWriter } from "./piece-writer.ts";

export interface FilterChunk {
  /** The iterator to pass to BF.LOADCHUNK with `data`, and to BF.SCANDUMP to get the next chunk. */
  readonly iterator: number;
  readonly data: Buffer;
}

/** Yields a Bloom filter's chunks from BF.SCANDUMP. `ask` sends a command to the server that has the key. */
export async function* scanFilter(key: Buffer, ask: (command: Command) => Promise<Reply>): AsyncGenerator<FilterChunk> {
  let chunk = toChunk(await ask(["BF.SCANDUMP", key, 0]));
  while (chunk !== undefined) {
    yield chunk;
    chunk = toChunk(await ask(["BF.SCANDUMP", key, chunk.iterator]));
  }
}

/**
 * Loads a Bloom filter's chunks into the target, and reads them all back to verify them.
 * A chunk lost in a failover would leave zeros in the filter, which cause false negatives.
 *
 * To detect a failover after that verification, it also registers a check that `writer` runs when it finishes the key.
 * This check reads only the last chunk, because a failover loses the newest writes first.
 */
export async function buildFilter(
  writer: PieceWriter,
  chunks: AsyncIterable<FilterChunk> | Iterable<FilterChunk>,
): Promise<void> {
  const { into } = writer;
  const sent = createHash("sha256");
  const last = { after: 0, iterator: 0, digest: "" };
  for await (const chunk of chunks) {
    Object.assign(last, { after: last.iterator, iterator: chunk.iterator, digest: digestOf(chunk) });
    sent.update(last.digest);
    await writer.add(["BF.LOADCHUNK", into, chunk.iterator, chunk.data]);
  }
  await writer.flush();
  const found = createHash("sha256");
  const ask = async (command: Command) => (await writer.flush([command]))[0] ?? null;
  for await (const chunk of scanFilter(into, ask)) found.update(digestOf(chunk));
  if (!sent.digest().equals(found.digest())) throw lostPieces();
  writer.expect(["BF.SCANDUMP", into, last.after], (reply) => {
    const chunk = toChunk(reply);
    return chunk !== undefined && digestOf(chunk) === last.digest;
  });
}

/** Parses a reply to BF.SCANDUMP. Returns undefined at the end of the filter. */
function toChunk(reply: Reply): FilterChunk | undefined {
  const [iterator, data] = itemsOf(reply);
  return Number(iterator) !== 0 && Buffer.isBuffer(data) ? { iterator: Number(iterator), data } : undefined;
}

function digestOf({ iterator, data }: FilterChunk): string {
  return `${iterator} ${hash("sha256", data, "base64")}`;
}
