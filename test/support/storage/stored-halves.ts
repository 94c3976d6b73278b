/**
 * Checks the heads and bodies of the long records in a store. It decodes their bytes itself, independently of the engine's code.
 */

import assert from "node:assert/strict";
import { generationRange } from "../../../node/engine/format/key-codec.ts";
import type { Store } from "../../../node/engine/store/store.ts";

/** Returns the number of long records in a generation. Fails if a head has no matching body, or a body has no head. */
export async function countLongRecords(store: Store, generation: number): Promise<number> {
  const iterator = store.iterate(generationRange(generation));
  const entries = await iterator.next(1_000_000).finally(() => iterator.close());
  const bodies = entries.filter(({ key }) => key[8] === 0);
  const heads = entries.filter(({ key, value }) => (key[8] === 1 || key[8] === 5) && value.readUInt8(0) >= 0x80);
  assert.deepEqual(
    bodies.map(({ key, value }) => [key.toString("hex", 9), value.length]),
    heads.map(({ key, value }) => [key.toString("hex", 8), bodyBytesOf(value)]),
  );
  return heads.length;
}

function bodyBytesOf(head: Buffer): number {
  const flags = head.readUInt8(0);
  const at = Math.max(9, 1 + (flags & 0x10 ? 8 : 0) + (flags & 0x40 ? 12 : 0));
  return head.length === at + 4 ? head.readUInt32BE(at) : head.readUInt16BE(at + 4);
}
