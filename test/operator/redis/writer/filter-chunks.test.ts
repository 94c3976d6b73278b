import { expect, test } from "vitest";
import { buildFilter, type FilterChunk } from "../../../../operator/redis/writer/filter-chunks.ts";
import type { PieceWriter } from "../../../../operator/redis/writer/piece-writer.ts";

const CHUNKS: FilterChunk[] = [1, 2, 3].map((iterator) => ({ iterator, data: Buffer.from(`chunk ${iterator}`) }));

/** A target that acknowledges every chunk, and loses one of them as in a failover. */
function writerLosing(lostIterator: number): PieceWriter {
  const stored: [number, Buffer][] = [];
  const scan = ([, , after]: unknown[]) => stored.find(([iterator]) => iterator > Number(after)) ?? [0, null];
  return {
    into: Buffer.from("filter"),
    add: async ([, , iterator, data]: [string, Buffer, number, Buffer]) => {
      if (iterator !== lostIterator) stored.push([iterator, data]);
    },
    flush: async (commands: unknown[][] = []) => commands.map(scan),
    expect: () => {},
  } as unknown as PieceWriter;
}

test("copying a Bloom filter fails if the target has lost any of the filter's chunks", async () => {
  await expect(buildFilter(writerLosing(0), CHUNKS)).resolves.toBeUndefined();
  for (const { iterator } of CHUNKS) await expect(buildFilter(writerLosing(iterator), CHUNKS)).rejects.toThrow();
});
