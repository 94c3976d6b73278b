import { expect, test } from "vitest";
import { RaftStates } from "../../../node/binlog/raft-states.ts";
import { makeSegmentStart } from "../../../node/binlog/segment-start.ts";
import { LOG_DIRECTORY, LOG_IDENTITY, REPLICA, TABLE } from "../../support/storage/test-log.ts";

test("a segment's opening records are padded to the requested size, although a slot's Raft state and log position are gone", () => {
  const place = { directory: LOG_DIRECTORY, identity: LOG_IDENTITY, firstSequence: 1 };
  const positions = [{ table: TABLE, slot: 0, replica: REPLICA, term: 0, index: 0, crc: 0 }];
  const raftStates = new RaftStates();
  raftStates.set({ table: TABLE, slot: 0, term: 1, vote: REPLICA, commit: 0 });
  const source = { syncer: { durable: { segment: 0, offset: 0 } }, raftStates, unstoredPositions: () => positions };
  const { sizeBytes } = makeSegmentStart(place, source).segment;
  positions.pop();
  raftStates.remove(TABLE, 0);
  const { bytes, segment } = makeSegmentStart(place, source, sizeBytes);
  expect([bytes.length, segment.sizeBytes, segment.recordCount]).toEqual([sizeBytes, sizeBytes, 6]);
});
