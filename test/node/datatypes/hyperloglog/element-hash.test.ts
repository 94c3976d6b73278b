import * as fc from "fast-check";
import { expect, test } from "vitest";
import { placeElement } from "../../../../node/datatypes/hyperloglog/element-hash.ts";
import { HyperLogLog } from "../../../../node/datatypes/hyperloglog/hyperloglog.ts";
import { LiveRecord } from "../../../../node/datatypes/record.ts";
import { budget } from "../../../support/random-budget.ts";
import { MapTransaction } from "../../../support/storage/map-transaction.ts";

const FACTOR = 0xc6a4a7935bd1e995n;
const SEED = 0xadc83b19n;
const times = (a: bigint, b = FACTOR) => BigInt.asUintN(64, a * b);
/** The hash's xor-shift step. Applying it twice gives the original value. */
const fold = (a: bigint) => a ^ (a >> 47n);

function hashOf(bytes: Buffer): bigint {
  let hash = SEED ^ times(BigInt(bytes.length));
  for (let at = 0; at < bytes.length; at += 8) {
    const word = Buffer.concat([bytes.subarray(at)], 8).readBigUInt64LE();
    hash = times(hash ^ (at + 8 <= bytes.length ? times(fold(times(word))) : word));
  }
  return fold(times(fold(hash)));
}

/** Inverts the hash function: returns the 8-byte element that has this hash. */
function elementWith(hash: bigint): Buffer {
  let inverse = FACTOR;
  for (let i = 0; i < 5; i++) inverse = times(inverse, 2n - FACTOR * inverse);
  const mixed = times(fold(times(fold(hash), inverse)), inverse) ^ SEED ^ times(8n);
  const element = Buffer.alloc(8);
  element.writeBigUInt64LE(times(fold(times(mixed, inverse)), inverse));
  return element;
}

test("the HyperLogLog hash on 32-bit halves agrees with 64-bit BigInt arithmetic", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40, size: "max" }), (bytes) => {
      const hash = hashOf(Buffer.from(bytes));
      const rank = 1 + ((hash >> 14n) | (1n << 50n)).toString(2).replace(/.*1/, "").length;
      const framed = Buffer.from([1, ...bytes, 2]);
      expect(placeElement(framed, 1, 1 + bytes.length)).toBe(Number(hash & 16_383n) + rank * 16_384);
    }),
    { numRuns: budget(500) },
  );
});

test("placeElement computes every rank from 1 to 51, including those too rare for random tests", () => {
  for (let rank = 1; rank <= 51; rank++) {
    const element = elementWith(BigInt.asUintN(64, (-1n << BigInt(13 + rank)) | 77n));
    expect(placeElement(element, 0, 8)).toBe(77 + rank * 16_384);
  }
});

test("a register value above 32 switches a HyperLogLog to the dense encoding", () => {
  const value = new HyperLogLog();
  value.open(new MapTransaction(), new LiveRecord());
  expect([value.raise(5, 32), value.isDense, value.raise(16_383, 33), value.isDense]).toEqual([
    "raised",
    false,
    "raised",
    true,
  ]);
  const ranks = new Uint8Array(16_384);
  value.mergeInto(ranks);
  expect([ranks[5], ranks[16_383], ranks.filter(Boolean).length]).toEqual([32, 33, 2]);
});
