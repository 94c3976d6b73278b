import assert from "node:assert/strict";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { BodyMap } from "../../../../node/engine/long-records/body-map.ts";
import { encodeHead, joinRecord, wholeRecordBytes } from "../../../../node/engine/long-records/head.ts";
import { diffRecords } from "../../../../node/engine/long-records/record-diff.ts";
import { budget } from "../../../support/random-budget.ts";

const payloadOf = (buf: Buffer) => ({ buf, start: 1, end: buf.length, headerBytes: 1 });
const BODY = Buffer.concat([Buffer.of(1), Buffer.alloc(8000, "x")]);

/** Stores `body` as a long record's body, applies the later `versions` as edits, and returns the resulting head. */
function headAfter(body: Buffer, ...versions: Buffer[]): Buffer {
  let [map, last] = [new BodyMap(), body];
  map.setWhole(body.length);
  for (const version of versions) {
    const [edit, composed] = [new BodyMap(), new BodyMap()];
    diffRecords(payloadOf(last), payloadOf(version), edit);
    composed.compose(edit, map);
    [map, last] = [composed, version];
  }
  return encodeHead(last, map);
}

test("the head of an edited long record is encoded as documented", () => {
  const head = headAfter(BODY, Buffer.concat([BODY, Buffer.from("y")]));
  expect(head.toString("hex", 9)).toBe("00001f421f4101000300031f3e01787879");
});

test("joining the head with the original body rebuilds a long record after any sequence of edits", async () => {
  const splice = fc.tuple(fc.nat(6000), fc.nat(200), fc.uint8Array({ maxLength: 200, size: "max", max: 3 }));
  const pattern = fc.uint8Array({ minLength: 1, maxLength: 900, size: "max", max: 3 });
  const writes = fc.array(fc.array(splice, { maxLength: 4 }), { maxLength: 6 });
  const property = fc.property(pattern, writes, (bytes, drawn) => {
    const body = Buffer.alloc(6000, bytes);
    let record = body;
    const versions = drawn.map((splices) => {
      for (const [at, removed, added] of splices) {
        record = Buffer.concat([record.subarray(0, 1 + at), added, record.subarray(1 + at + removed)]);
      }
      return record;
    });
    assert.deepEqual(joinRecord(headAfter(body, ...versions), body), record);
  });
  await fc.assert(property, { numRuns: budget(500) });
});

test("joinRecord with a corrupt head returns either undefined or a record of the length that the head states", async () => {
  const whole = headAfter(BODY, Buffer.from(BODY).fill("y", 4000, 4010));
  const property = fc.property(fc.nat(whole.length - 1), fc.nat(255), fc.nat(2 * whole.length), (at, byte, end) => {
    const head = Buffer.from(whole)
      .fill(at === 0 ? byte | 0x80 : byte, at, at + 1)
      .subarray(0, 1 + end);
    const record = joinRecord(head, BODY);
    assert.ok(record === undefined || record.length === wholeRecordBytes(head, 0, head.length));
  });
  await fc.assert(property, { numRuns: budget(2000) });
  expect(joinRecord(whole, BODY.subarray(1))).toBeUndefined();
});
