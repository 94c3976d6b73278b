import { expect, test } from "vitest";
import type { Channel } from "../../../../node/replication/channel.ts";
import { FollowerTrack } from "../../../../node/replication/core/follower-track.ts";
import { BehindStreams } from "../../../../node/replication/streams/behind-streams.ts";
import { STREAM_ENDED } from "../../../../node/wire/heartbeat.ts";

/** A follower that has acknowledged index 5 of a log that ends at 8. */
function setUp() {
  const channel = {} as Channel;
  const stream = { id: 3, channel };
  const follower = { stream: stream as typeof stream | undefined, track: new FollowerTrack() };
  follower.track.begin(5, 1000);
  const log = { last: { term: 1, index: 8, crc: 0 } };
  const behind = new BehindStreams();
  behind.note(follower, log);
  return { behind, channel, follower, log };
}

test("a stream is named in each reply on its own link until it has caught up, and is then no longer visited", () => {
  const { behind, channel, follower, log } = setUp();
  const named = [{ stream: 3, lastIndex: 8 }];
  expect([behind.take(channel), behind.take(channel), behind.take({} as Channel)]).toEqual([named, named, []]);
  follower.track.appendedIndex = 8;
  expect(behind.take(channel)).toEqual([]);
  Object.defineProperty(log, "last", { get: () => expect.unreachable("an idle slot's log was read") });
  expect(behind.take(channel)).toEqual([]);
});

test.each(["closed", "copying", "reopened"] as const)("a stream is named once as ended: %s", (how) => {
  const { behind, channel, follower } = setUp();
  if (how === "reopened") follower.stream = { id: 4, channel };
  else if (how === "copying") follower.track.become(how);
  else {
    follower.track.become("disconnected");
    follower.stream = undefined;
  }
  expect([behind.take(channel), behind.take(channel)]).toEqual([[{ stream: 3, lastIndex: STREAM_ENDED }], []]);
});

test("a stream that waits for old log before it begins is not named as ended", () => {
  const { behind, channel, follower, log } = setUp();
  follower.track.become("disconnected");
  expect(behind.take(channel)).toEqual([]);
  follower.track.begin(5, 1000);
  behind.note(follower, log);
  expect(behind.take(channel)).toEqual([{ stream: 3, lastIndex: 8 }]);
});
