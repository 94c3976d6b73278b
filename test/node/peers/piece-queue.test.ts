import { randomBytes } from "node:crypto";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { PieceQueue } from "../../../node/peers/piece-queue.ts";
import { FRAME_HEADER_BYTES, FrameWriter, PART_BYTES } from "../../../node/wire/frame.ts";
import { budget } from "../../support/random-budget.ts";
import { messagesIn } from "../../support/replication/link-ends.ts";

it("a PieceQueue frames messages of any size, and emits at most about 2 × PART_BYTES per call", async () => {
  const size = fc.constantFrom(0, 1, 100, PART_BYTES - 1, PART_BYTES, 3 * PART_BYTES + 1);
  const property = fc.property(fc.array(fc.array(size, { maxLength: 4 }), { maxLength: 3 }), (messages) => {
    const queue = new PieceQueue();
    const sent = messages.map((sizes) => sizes.map((bytes) => randomBytes(bytes)));
    for (const pieces of sent) queue.push({ type: 16, id: 1, pieces, smallBytesBefore: 0 });
    const stream: Buffer[] = [];
    while (queue.has(16, 1)) {
      const out = new FrameWriter();
      queue.takeFrames(out, 0, PART_BYTES);
      expect(out.length).toBeLessThan(2 * PART_BYTES + FRAME_HEADER_BYTES);
      stream.push(out.written());
    }
    const read = messagesIn(Buffer.concat(stream));
    expect(read.map(({ payload }, i) => payload.equals(Buffer.concat(sent[i] ?? [])))).toEqual(sent.map(() => true));
    expect(queue.sizeBytes).toBe(0);
  });
  await fc.assert(property, { numRuns: budget(40) });
});
