/** Tests the limits on how many forwarded commands one connection can have in flight. */

import * as fc from "fast-check";
import { expect, it } from "vitest";
import { SendWindow } from "../../../../node/calls/forwarding/send-window.ts";
import type { SlotCall } from "../../../../node/calls/slot-call.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";

const MIB = 1024 * 1024;

function callOf(weightBytes: number, sizeBytes = weightBytes): SlotCall {
  return {
    kind: "command",
    command: commandNamed("set"),
    weightBytes,
    argv: { sizeBytes: () => sizeBytes },
  } as SlotCall;
}

function windowOf(window: SendWindow): number {
  let count = 0;
  while (window.hasRoomBeside(count)) count++;
  return count;
}

it("the window starts at 16 commands, grows to 1,024 after 64 small replies, and shrinks at once after a large reply", () => {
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

it("the window admits only as many commands as fit in 4 MiB at the last reply's size, but at least one", async () => {
  await fc.assert(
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

it("the window admits either one large command or up to 1 MiB of smaller commands", () => {
  const window = new SendWindow();
  expect(window.admits(callOf(100 * MIB))).toBe(true);
  window.add(1, MIB / 8);
  expect(window.admits(callOf(MIB / 2))).toBe(false);
  while (window.admits(callOf(MIB / 8))) window.add(1, MIB / 8);
  expect(window.count).toBe(8);
});

it("on a long link, the window admits four times as much, and large commands follow each other", () => {
  const window = new SendWindow();
  window.noteLink(4 * MIB);
  for (let i = 0; i < 64; i++) window.noteReply(5);
  expect(windowOf(window)).toBe(4096);
  while (window.admits(callOf(MIB / 2))) window.add(1, MIB / 2);
  expect(window.count).toBe(8);
});

it("on a long link, no command follows a large one that it could overtake", () => {
  const window = new SendWindow();
  window.noteLink(4 * MIB);
  window.add(1, MIB / 2);
  // The second call has a large weight because of its many arguments, but it fits in one frame.
  expect([window.admits(callOf(100)), window.admits(callOf(MIB / 2, MIB / 8))]).toEqual([false, false]);
  window.add(1, MIB / 8);
  window.add(-1, MIB / 2);
  expect(window.admits(callOf(100))).toBe(true);
});
