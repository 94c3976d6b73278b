/** What a segment begins with: its header, and all that must be said again so that older segments can go. */

import { randomInt } from "node:crypto";
import { encodeCheckpoint, encodePosition, type LogPlace, type SlotPositionRecord } from "./local-record.ts";
import type { Segment } from "./log-index.ts";
import type { RaftStates } from "./raft-states.ts";
import { encodeSegmentHeader, frameRecord, type LogIdentity, segmentName } from "./segment.ts";

/** A checkpoint of no slots says nothing. The sizes of all records of a start are multiples of its 16 bytes. */
const FILLER = frameRecord(encodeCheckpoint([]));

export interface StartSource {
  readonly syncer: { readonly durable: LogPlace };
  readonly raftStates: RaftStates;
  /** The positions of replicas that the database does not name (yet): said again in each segment. */
  readonly unstoredPositions: () => Iterable<SlotPositionRecord>;
}

export interface SegmentStart {
  /** The segment as it is once `bytes` are written. */
  readonly segment: Segment;
  readonly bytes: Buffer;
  /** What its header says. */
  readonly seal: number;
  readonly durable: LogPlace;
}

/** The start of a segment as the log stands now, filled up to `leastBytes`. */
export function makeSegmentStart(
  place: { readonly directory: string; readonly identity: LogIdentity; readonly firstSequence: number },
  source: StartSource,
  leastBytes = 0,
): SegmentStart {
  const { directory, identity, firstSequence } = place;
  const { durable } = source.syncer;
  const seal = randomInt(1, 2 ** 32);
  const header = encodeSegmentHeader({ ...identity, firstSequence, durable, seal });
  const bodies = [encodeCheckpoint(source.raftStates.all()), ...Array.from(source.unstoredPositions(), encodePosition)];
  const records = bodies.map(frameRecord);
  let sizeBytes = records.reduce((sum, record) => sum + record.length, header.length);
  for (; sizeBytes < leastBytes; sizeBytes += FILLER.length) records.push(FILLER);
  const path = `${directory}/${segmentName(firstSequence)}`;
  const segment = { firstSequence, path, sizeBytes, recordCount: records.length };
  return { segment, bytes: Buffer.concat([header, ...records]), seal, durable };
}
