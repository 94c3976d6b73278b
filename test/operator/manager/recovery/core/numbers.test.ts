import { describe, expect, test } from "vitest";
import { REPLICA_ID_LIMIT } from "../../../../../node/meta/topology/assignment-codec.ts";
import { isInGap, MAX_GAPS, NO_GAPS } from "../../../../../node/meta/topology/gaps.ts";
import { emptyState } from "../../../../../operator/manager/core/cluster-state.ts";
import {
  beginNumbers,
  NUMBERS_BEGIN_MS,
  riseAboveKnown,
} from "../../../../../operator/manager/recovery/core/numbers.ts";
import { CLUSTER } from "../../../../support/topology-arbitrary.ts";

const DAY_MS = 24 * 3600 * 1000;
const copy = { ...emptyState(CLUSTER), epoch: 17, counters: { nextTableId: 3, nextReplicaId: 200 } };

describe("epochs and ids after an election", () => {
  test("are higher than any that an earlier manager issued, even if the metadata was restored from an old backup", () => {
    const lost = beginNumbers(copy, NUMBERS_BEGIN_MS + DAY_MS);
    const restored = beginNumbers(copy, NUMBERS_BEGIN_MS + DAY_MS + 10_000);
    expect(restored.epoch - lost.epoch).toBe(10_000);
    expect(restored.counters.nextTableId - lost.counters.nextTableId).toBe(10);
    expect(restored.counters.nextReplicaId - lost.counters.nextReplicaId).toBe(640_000);
    for (const epoch of [18, lost.epoch, restored.epoch - 1]) expect(isInGap(restored.gaps.epochs, epoch)).toBe(true);
    for (const epoch of [17, restored.epoch]) expect(isInGap(restored.gaps.epochs, epoch)).toBe(false);
    expect(restored.gaps.tables).toEqual([[3, restored.counters.nextTableId - 1]]);
  });

  test("rise above the highest numbers known to be in use, even if the clock was set back", () => {
    expect(beginNumbers(copy, 0)).toBe(copy);
    expect(riseAboveKnown(copy, { epoch: 17, table: 2, replica: 199 }, 0)).toBe(copy);
    const risen = riseAboveKnown(copy, { epoch: 40, table: 9, replica: 700 }, 0);
    expect(risen).toMatchObject({ epoch: 41, counters: { nextTableId: 10, nextReplicaId: 701 } });
    expect(risen.gaps).toEqual({ epochs: [[18, 40]], tables: [[3, 9]] });
  });

  test("stay within their limits whatever the clock says", () => {
    const { epoch, counters } = beginNumbers(copy, Date.UTC(9999, 0, 1));
    expect(Number.isSafeInteger(epoch)).toBe(true);
    expect(counters.nextTableId).toBeLessThan(2 ** 32 - 2 ** 30);
    expect(counters.nextReplicaId).toBeLessThanOrEqual(REPLICA_ID_LIMIT / 2);
  });

  test("skip ahead, and the metadata remembers at most MAX_GAPS of the skipped ranges", () => {
    let state = { ...copy, gaps: NO_GAPS };
    for (let day = 1; day < 2 * MAX_GAPS; day++) state = beginNumbers(state, NUMBERS_BEGIN_MS + day * DAY_MS);
    expect(state.gaps.epochs).toHaveLength(MAX_GAPS);
    expect(state.gaps.tables).toHaveLength(MAX_GAPS);
  });
});
