/** How many commands of one connection go out to peers at once. */

import fc from "fast-check";
import { expect, it } from "vitest";
import { ForwardsInFlight } from "../../../node/calls/forwards-in-flight.ts";

const MIB = 1024 * 1024;

function windowOf(forwards: ForwardsInFlight): number {
  let count = 0;
  while (forwards.hasRoomBeside(count)) count++;
  return count;
}

it("begins with 16, opens to 1,024 by 64 small replies, and closes at once by a large one", () => {
  const forwards = new ForwardsInFlight();
  expect(windowOf(forwards)).toBe(16);
  for (let i = 0; i < 16; i++) forwards.noteExecuted(0, 5);
  expect(windowOf(forwards)).toBeGreaterThan(100);
  for (let i = 0; i < 48; i++) forwards.noteExecuted(0, 5);
  expect(windowOf(forwards)).toBe(1024);
  forwards.noteExecuted(0, MIB);
  expect(windowOf(forwards)).toBe(4);
  forwards.noteExecuted(0, 100 * MIB);
  expect(windowOf(forwards)).toBe(1);
});

it("replies of one size never take more than 4 MiB once one of them has come, or are one", () => {
  fc.assert(
    fc.property(fc.array(fc.nat(4 * MIB)), fc.integer({ min: 1, max: 64 * MIB }), (before, sizeBytes) => {
      const forwards = new ForwardsInFlight();
      for (const size of before) forwards.noteExecuted(0, size);
      forwards.noteExecuted(0, sizeBytes);
      const count = windowOf(forwards);
      expect(count).toBeGreaterThanOrEqual(1);
      expect(count === 1 || count * sizeBytes <= 4 * MIB).toBe(true);
      expect(count).toBeLessThanOrEqual(1024);
    }),
  );
});

it("tries each refused command once, though the last answer sends the next one, which is refused at once", async () => {
  const forwards = new ForwardsInFlight();
  const executed: string[] = [];
  const pipeline = ["a", "b", "c", "d", "e"];
  const ended = Promise.withResolvers<void>();
  // As a connection does: `count` commands go out together once all before them are answered.
  const sendNext = (count: number): void => {
    const names = pipeline.splice(0, count);
    if (names.length === 0) ended.resolve();
    let unanswered = names.length;
    queueMicrotask(() => {
      for (const name of names) {
        forwards.addRefused({
          slot: 0,
          retry: async (isOvertaken) => {
            expect(isOvertaken).toBe(false);
            executed.push(name);
            return Buffer.from(name);
          },
          answer: () => {
            if (--unanswered === 0) sendNext(1);
          },
        });
      }
      if (names.length > 0) void forwards.retryRefused();
    });
  };
  sendNext(2);
  await ended.promise;
  expect(executed).toEqual(["a", "b", "c", "d", "e"]);
  expect(forwards.hasRefused).toBe(false);
});
