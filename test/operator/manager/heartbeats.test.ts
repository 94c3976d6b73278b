import { describe, expect, test } from "vitest";
import {
  type HeartbeatRequest,
  REPLICA_COPYING,
  REPLICA_IN_SYNC,
  type ReplicaPosition,
} from "../../../node/meta/api/manager-api.ts";
import { replicaId } from "../../../node/meta/ids.ts";
import { HeartbeatBook } from "../../../operator/manager/heartbeats.ts";
import { nodeIdOf } from "../../support/topology-arbitrary.ts";

const NODE = nodeIdOf(1);
const R1 = replicaId(1);
const R2 = replicaId(2);
const beat = (start: string, isFull: boolean, positions: ReplicaPosition[]): HeartbeatRequest => ({
  nodeId: NODE,
  startId: start.repeat(32),
  knownEpoch: 3,
  isReady: true,
  isFull,
  positions,
  load: { opsPerSecond: 1, connectedClients: 0, memoryBytes: 0, diskBytes: 0, tables: [] },
  peers: [],
});

describe("HeartbeatBook", () => {
  test("ignores late and duplicate heartbeats, and resets the sequence when the node restarts", () => {
    const book = new HeartbeatBook();
    book.heartbeat({ ...beat("a", true, [[R1, 1, 6, 0]]), sequence: 2 }, 10);
    for (const sequence of [1, 2]) book.heartbeat({ ...beat("a", false, [[R1, 1, 5, 0]]), sequence }, 20);
    expect([book.positionOf(R1)?.index, book.of(NODE)?.lastHeardMs]).toEqual([6, 10]);
    book.heartbeat({ ...beat("b", true, [[R1, 1, 4, 0]]), sequence: 1 }, 30);
    expect(book.positionOf(R1)?.index).toBe(4);
  });

  test("does not let a late registration overwrite newer heartbeats of the same process", () => {
    const book = new HeartbeatBook();
    book.heartbeat({ ...beat("a", true, [[R1, 2, 6, 0]]), sequence: 1 }, 10);
    book.register(NODE, { startId: "a".repeat(32), positions: [[R1, 1, 5, 1]], knownEpoch: 1, nowMs: 20 });
    expect(book.positionOf(R1)).toEqual({ term: 2, index: 6, state: 0 });
  });

  test("merges the log positions from a node's heartbeats, and treats them as complete only after a full heartbeat", () => {
    const book = new HeartbeatBook();
    expect(book.heartbeat(beat("a", false, [[R1, 1, 5, 0]]), 10)).toBe(false);
    expect(
      book.heartbeat(
        beat("a", true, [
          [R1, 1, 6, 0],
          [R2, 1, 9, 1],
        ]),
        20,
      ),
    ).toBe(true);
    expect(book.heartbeat(beat("a", false, [[R1, 1, 7, 0]]), 30)).toBe(true);
    expect(book.positionOf(R1)).toEqual({ term: 1, index: 7, state: 0 });
    expect(book.positionOf(R2)).toEqual({ term: 1, index: 9, state: 1 });
    expect(book.of(NODE)).toMatchObject({ lastHeardMs: 30, knownEpoch: 3, isReady: true });
  });

  test("discards a node's earlier log positions when the node sends a full heartbeat or restarts", () => {
    const book = new HeartbeatBook();
    book.heartbeat(
      beat("a", true, [
        [R1, 1, 6, 0],
        [R2, 1, 9, 0],
      ]),
      1,
    );
    book.heartbeat(beat("a", true, [[R1, 1, 7, 0]]), 2);
    expect(book.positionOf(R2)).toBeUndefined();
    book.register(NODE, { startId: "b".repeat(32), positions: [[R2, 2, 1, 2]], knownEpoch: 5, nowMs: 3 });
    expect(book.of(NODE)?.knownEpoch).toBe(5);
    expect(book.positionOf(R1)).toBeUndefined();
    expect(book.heartbeat(beat("b", false, []), 4)).toBe(true);
    expect(book.positionOf(R2)).toEqual({ term: 2, index: 1, state: 2 });
  });

  test("`lastSyncMs` records only a replica's initial catch-up after its node starts", () => {
    const book = new HeartbeatBook();
    const lastAfter = (nowMs: number, ...[start, isFull, state]: [string, boolean, ReplicaPosition[3]]) => {
      book.heartbeat(beat(start, isFull, [[R1, 1, 5, state]]), nowMs);
      return book.of(NODE)?.lastSyncMs;
    };
    const [never, copying, inSync] = [Number.NEGATIVE_INFINITY, REPLICA_COPYING, REPLICA_IN_SYNC] as const;
    expect(lastAfter(1, "a", true, inSync)).toBe(never);
    expect(lastAfter(2, "a", false, copying)).toBe(never);
    expect(lastAfter(3, "a", false, inSync)).toBe(never);
    expect(lastAfter(4, "b", true, copying)).toBe(never);
    expect(lastAfter(5, "b", false, inSync)).toBe(5);
    expect(lastAfter(6, "b", false, copying)).toBe(5);
    expect(lastAfter(7, "b", false, inSync)).toBe(5);
    expect(lastAfter(8, "c", true, inSync)).toBe(5);
  });

  test("adds a safety margin to the expiry of a lease vote that the manager has given", () => {
    const book = new HeartbeatBook();
    expect(book.grantedUntilMs(NODE)).toBe(Number.NEGATIVE_INFINITY);
    book.grant(NODE, 2000, 500);
    expect(book.grantedUntilMs(NODE)).toBe(500 + 2020 + 1);
  });
});
