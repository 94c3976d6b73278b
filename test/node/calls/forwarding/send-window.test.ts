/** How many commands of one connection go out to peers at once. */

import fc from "fast-check";
import { expect, it } from "vitest";
import { SendWindow } from "../../../../node/calls/forwarding/send-window.ts";

const MIB = 1024 * 1024;

function windowOf(window: SendWindow): number {
  let count = 0;
  while (window.hasRoomBeside(count)) count++;
  return count;
}

it("begins with 16, opens to 1,024 by 64 small replies, and closes at once by a large one", () => {
  const window = new SendWindow();
  expect(windowOf(window)).toBe(16);
  for (let i = 0; i < 16; i++) window.noteReply(5);
  expect(windowOf(window)).toBeGreaterThan(100);
  for (let i = 0; i < 48; i++) window.noteReply(5);
  expect(windowOf(window)).toBe(1024);
  window.noteReply(MIB);
  expect(windowOf(window)).toBe(4);
  window.noteReply(100 * MIB);
  expect(windowOf(window)).toBe(1);
});

it("replies of one size never take more than 4 MiB once one of them has come, or are one", () => {
  fc.assert(
    fc.property(fc.array(fc.nat(4 * MIB)), fc.integer({ min: 1, max: 64 * MIB }), (before, sizeBytes) => {
      const window = new SendWindow();
      for (const size of before) window.noteReply(size);
      window.noteReply(sizeBytes);
      const count = windowOf(window);
      expect(count).toBeGreaterThanOrEqual(1);
      expect(count === 1 || count * sizeBytes <= 4 * MIB).toBe(true);
      expect(count).toBeLessThanOrEqual(1024);
    }),
  );
});

it("sends a large call alone, and a megabyte of others together", () => {
  const window = new SendWindow();
  expect(window.admits(100 * MIB)).toBe(true);
  window.add(1, MIB / 8);
  expect(window.admits(MIB / 2)).toBe(false);
  while (window.admits(MIB / 8)) window.add(1, MIB / 8);
  expect(window.count).toBe(8);
});
