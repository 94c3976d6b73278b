/**
 * Builds the first bytes of a new segment: its header, followed by copies of the current Raft states and position records.
 * The copies allow the older segments, which hold the originals, to be deleted.
 */

import { randomInt } from "node:crypto";
import { encodeCheckpoint, encodePosition, type LogPlace, type SlotPositionRecord } from "./local-record.ts";
import type { Segment } from "./log-index.ts";
import type { RaftStates } from "./raft-states.ts";
import { encodeSegmentHeader, frameRecord, type LogIdentity, segmentName } from "./segment.ts";

/**
 * The record that pads a segment's start. It is an empty checkpoint, which has no effect.
 * Its 16 bytes can fill any gap exactly, because the sizes of all records at a segment's start are multiples of 16.
 */
const FILLER = frameRecord(encodeCheckpoint([]));

export interface StartSource {
  readonly syncer: { readonly durable: LogPlace };
  readonly raftStates: RaftStates;
  /**
   * Returns the log positions of the replicas that are not stored in the database.
   * Only the log knows of these replicas, so each new segment repeats their positions.
   */
  readonly unstoredPositions: () => Iterable<SlotPositionRecord>;
}

export interface SegmentStart {
  /** The segment as it is once `bytes` are written. */
  readonly segment: Segment;
  readonly bytes: Buffer;
  /** `seal` and `durable` are the values in the segment's header. */
  readonly seal: number;
  readonly durable: LogPlace;
}

/** Builds the start of a segment from the log's current state, padded to at least `leastBytes`. */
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
