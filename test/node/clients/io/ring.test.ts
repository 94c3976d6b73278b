import * as fc from "fast-check";
import { expect, test } from "vitest";
import { createRingMemory, NO_ROOM, RingReader, RingWriter } from "../../../../node/clients/io/ring.ts";

const CAPACITY_BYTES = 256;

const step = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.integer({ min: 1, max: 127 }),
      id: fc.nat(),
      bytes: fc.uint8Array({ maxLength: CAPACITY_BYTES / 2 - 8, size: "max" }).map((bytes) => Buffer.from(bytes)),
    }),
  },
  fc.constant("publish" as const),
  fc.constant("read" as const),
);
/** The ring starts at 0, shortly before a 32-bit position becomes negative, or shortly before it wraps around to 0. */
const startPosition = fc.constantFrom(0, 2 ** 31 - 512, -512);

test("a ring buffer delivers exactly the published records, in order, and wakes a writer that found it full", async () => {
  await fc.assert(
    fc.property(startPosition, fc.array(step, { maxLength: 200, size: "max" }), (position, steps) => {
      const memory = createRingMemory(CAPACITY_BYTES);
      // The words 0 and 16 of the ring's memory hold its write position and its read position.
      for (const word of [0, 16]) new Int32Array(memory)[word] = position;
      const [writer, reader] = [new RingWriter(memory), new RingReader(memory)];
      const [added, published]: [unknown[], unknown[]] = [[], []];
      let wasRefused = false;
      for (const next of [...steps, "publish" as const, "read" as const]) {
        if (next === "publish") {
          expect(writer.publish()).toBe(added.length > 0);
          published.push(...added.splice(0));
        } else if (next === "read") {
          const got: unknown[] = [];
          const wakes = reader.read(({ kind, id, buf, start, end }) =>
            got.push({ kind, id, bytes: Buffer.from(buf.subarray(start, end)) }),
          );
          expect(got).toEqual(published.splice(0));
          expect(wakes).toBe(wasRefused && got.length > 0);
          if (wakes) wasRefused = false;
        } else {
          const at = writer.add(next.kind, next.id, next.bytes.length);
          if (at === NO_ROOM) {
            expect(added.length + published.length, "an empty ring takes any record").toBeGreaterThan(0);
            wasRefused = true;
          } else {
            next.bytes.copy(writer.buf, at);
            added.push({ ...next });
          }
        }
      }
    }),
  );
});
