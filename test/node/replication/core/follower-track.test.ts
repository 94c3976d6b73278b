import { expect, it } from "vitest";
import { FollowerTrack, progressOf } from "../../../../node/replication/core/follower-track.ts";

function streaming(lastIndex: number, windowBytes = 100): FollowerTrack {
  const track = new FollowerTrack();
  track.begin(lastIndex, windowBytes);
  return track;
}

it("sent entries use up a follower's send window, and acknowledgements free it", () => {
  const track = streaming(10);
  expect(track.roomBytes).toBe(100);
  track.sent(2, 60);
  track.sent(1, 70);
  expect([track.roomBytes, track.sentIndex]).toEqual([0, 13]);
  expect(track.acknowledged(11, 10, 13)).toBe(true);
  expect(track.roomBytes).toBe(0);
  expect(track.acknowledged(12, 10, 13)).toBe(true);
  expect(track.roomBytes).toBe(30);
  expect([track.appendedIndex, track.durableIndex]).toEqual([12, 10]);
});

it("an acknowledgement of entries that were not sent is rejected", () => {
  const track = streaming(10);
  expect(track.acknowledged(11, 0, 20)).toBe(false);
  expect(track.acknowledged(10, 11, 20)).toBe(false);
});

it("a follower counts as in sync from when it first catches up until it disconnects", () => {
  const track = streaming(10);
  track.sent(2, 10);
  track.acknowledged(11, 11, 12);
  expect(track.isInSync).toBe(false);
  track.acknowledged(12, 11, 12);
  expect(track.isInSync).toBe(true);
  track.acknowledged(12, 12, 500);
  expect(track.isInSync).toBe(true);
  track.become("disconnected");
  expect([track.isInSync, track.appendedIndex]).toEqual([false, 12]);
});

it("progressOf returns the oldest entries that followers and snapshots need, and the highest in-sync acknowledgement", () => {
  expect(progressOf([])).toEqual({
    needFrom: Number.POSITIVE_INFINITY,
    copiesNeedFrom: Number.POSITIVE_INFINITY,
    acknowledged: Number.POSITIVE_INFINITY,
  });
  const fast = streaming(20);
  fast.acknowledged(20, 20, 20);
  const slow = streaming(5);
  const copying = streaming(0);
  copying.become("copying");
  copying.copies(8);
  expect(progressOf([fast, slow, copying])).toEqual({ needFrom: 6, copiesNeedFrom: 9, acknowledged: 20 });
  expect(progressOf([slow, copying])).toEqual({
    needFrom: 6,
    copiesNeedFrom: 9,
    acknowledged: Number.POSITIVE_INFINITY,
  });
});

it("the log after a snapshot is retained until the follower catches up or disconnects", () => {
  const track = streaming(3);
  expect(track.needsLogForCopy).toBe(false);
  track.become("copying");
  expect(track.needsLogForCopy).toBe(false);
  track.copies(50);
  expect([track.needsLogForCopy, track.appendedIndex]).toEqual([true, 50]);
  track.become("disconnected");
  expect(track.needsLogForCopy).toBe(false);
  track.begin(50, 100);
  track.sent(5, 10);
  expect(track.needsLogForCopy).toBe(true);
  track.acknowledged(55, 55, 55);
  expect(track.needsLogForCopy).toBe(false);
  track.become("disconnected");
  track.begin(55, 100);
  expect(track.needsLogForCopy).toBe(false);
});

it("a link's larger window replaces the stream's, but nothing follows a message that is appended in steps", () => {
  const mib = 1024 * 1024;
  const track = streaming(0, mib);
  track.linkWindowBytes = 4 * mib;
  track.sent(1, mib);
  expect(track.roomBytes).toBe(3 * mib);
  track.sent(1, 2 * mib + 1);
  expect(track.roomBytes).toBe(0);
  track.acknowledged(1, 0, 2);
  expect(track.roomBytes).toBe(0);
  track.acknowledged(2, 0, 2);
  expect(track.roomBytes).toBe(4 * mib);
});

it.each<[string, (track: FollowerTrack) => void]>([
  ["opens a stream with more entries", (track) => track.begin(11, 100)],
  [
    "gets a snapshot",
    (track) => {
      track.become("copying");
      track.copies(20);
    },
  ],
])("streams that end without an acknowledgement are counted until the follower %s", (_, recover) => {
  const track = new FollowerTrack();
  for (let count = 0; count < 3; count++) {
    track.begin(10, 100);
    track.sent(1, 10);
    track.become("disconnected");
  }
  expect(track.fruitlessCount).toBe(3);
  recover(track);
  expect(track.fruitlessCount).toBe(0);
});
