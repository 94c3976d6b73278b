import { expect, test } from "vitest";
import { BufferRoom } from "../../../node/limits/buffer-room.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

test("collects garbage before it says that there is no room", () => {
  const clock = new VirtualClock();
  let processBytes = 7000;
  let garbageBytes = 700;
  let collectedCount = 0;
  const room = new BufferRoom(
    { bufferBytes: 1000, processBytes: 10_000 },
    {
      processBytes: () => processBytes,
      bufferBytes: () => 5000 + 200 + garbageBytes,
      knownBytes: () => 5000,
      clock,
      collect: () => {
        collectedCount++;
        garbageBytes = 0;
      },
    },
  );
  expect([room.hasRoom(100), collectedCount]).toEqual([true, 0]);
  expect([room.hasRoom(500), collectedCount]).toEqual([true, 1]);
  expect([room.hasRoom(801), collectedCount]).toEqual([false, 1]);
  clock.advance(1000);
  expect([room.hasRoom(801), collectedCount]).toEqual([false, 2]);
  processBytes = 9500;
  clock.advance(1000);
  expect([room.hasRoom(400), room.hasRoom(600)]).toEqual([true, false]);
});
