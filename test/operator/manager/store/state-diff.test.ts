import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { decodeTopology, encodeTopology } from "../../../../node/meta/topology/codec.ts";
import { type ClusterState, emptyState, toTopology } from "../../../../operator/manager/core/cluster-state.ts";
import { deleteTable, putCluster } from "../../../../operator/manager/core/desired-state.ts";
import { planState } from "../../../../operator/manager/core/plan.ts";
import { beginNumbers, NUMBERS_BEGIN_MS } from "../../../../operator/manager/recovery/core/numbers.ts";
import { MetadataKeys } from "../../../../operator/manager/store/keys.ts";
import {
  MAX_TRANSACTION_BYTES,
  type MetadataEntry,
  transactionBytes,
} from "../../../../operator/manager/store/metadata-store.ts";
import { decodeState, encodeRecord, encodeSettings } from "../../../../operator/manager/store/records.ts";
import { diffStates } from "../../../../operator/manager/store/state-diff.ts";
import { clusterWith, planContext, withTable } from "../../../support/managers/cluster-states.ts";
import { budget } from "../../../support/random-budget.ts";
import { CLUSTER } from "../../../support/topology-arbitrary.ts";

const keys = new MetadataKeys("/p");

/**
 * Applies each step's transactions to a map that stands for the store.
 * Checks after each transaction that the map holds the expected state.
 */
function replay(steps: readonly ClusterState[]) {
  const start = emptyState(CLUSTER);
  const values = new Map<string, Buffer>([
    [keys.cluster, encodeRecord("cluster", { clusterId: CLUSTER, createdMs: 0 })],
    [keys.epoch, encodeRecord("epoch", { epoch: 0 })],
    [keys.counters, encodeRecord("counters", start.counters)],
    [keys.settings, encodeSettings(start.settings)],
  ]);
  let current = start;
  const counts: number[] = [];
  for (const next of steps) {
    const drafts = diffStates(current, next, keys);
    counts.push(drafts.length);
    for (const { writes, state } of drafts) {
      expect(writes.length).toBeLessThanOrEqual(126);
      expect(transactionBytes({ compares: [], writes })).toBeLessThan(MAX_TRANSACTION_BYTES);
      for (const write of writes) {
        if (write.kind === "put") values.set(write.key, write.value);
        else values.delete(write.key);
      }
      const entries = [...values].map(
        ([key, value]): MetadataEntry => ({ key, value, createdRevision: 1, modifiedRevision: 1 }),
      );
      expect(decodeState(keys, entries)).toEqual(state);
      expect(decodeTopology(encodeTopology(toTopology(state, []))).ok).toBe(true);
      current = state;
    }
    expect({ ...current, appended: undefined }).toEqual({ ...next, epoch: current.epoch });
  }
  return { current, counts, values };
}

describe("transactions between two states", () => {
  test("an ordinary change takes one transaction and one epoch", () => {
    const nodes = clusterWith(["", ""]);
    const table = withTable(nodes, "t");
    const { current, counts } = replay([nodes, table, planState(table, planContext())]);
    expect(counts).toEqual([1, 1, 1]);
    expect(current.epoch).toBe(3);
  });

  test("a change that nodes do not see keeps the epoch, and an unchanged state needs no transaction", () => {
    const nodes = clusterWith([""]);
    const desired = nodes.settings.desired;
    if (!desired) throw new Error("the cluster has settings");
    const more: ClusterState = { ...nodes, settings: { ...nodes.settings, desired: { ...desired, generation: 2 } } };
    expect(diffStates(nodes, nodes, keys)).toEqual([]);
    expect(replay([nodes, more]).current.epoch).toBe(1);
  });

  test("skipped epochs and table ids are stored as gaps, and numbering continues after them", () => {
    const nodes = replay([clusterWith(["", ""])]).current;
    const begun = beginNumbers(nodes, NUMBERS_BEGIN_MS + 5000);
    expect(begun.gaps).toEqual({ epochs: [[2, 4999]], tables: [[1, 4]] });
    const { current, counts } = replay([nodes, begun, withTable({ ...begun, epoch: 5000 }, "t")]);
    expect(counts).toEqual([1, 1, 1]);
    expect(current.epoch).toBe(5001);
    expect([...current.tables.keys()]).toEqual([5]);
  });

  test("the store key that records skipped epochs and ids may be absent", () => {
    const state = emptyState(CLUSTER);
    const stored = [
      [keys.cluster, encodeRecord("cluster", { clusterId: CLUSTER, createdMs: 0 })],
      [keys.epoch, encodeRecord("epoch", { epoch: 0 })],
      [keys.counters, encodeRecord("counters", state.counters)],
      [keys.settings, encodeSettings(state.settings)],
    ] as const;
    const entries = stored.map(([key, value]) => ({ key, value, createdRevision: 1, modifiedRevision: 1 }));
    expect(decodeState(keys, entries)).toEqual(state);
  });

  test("a change of node options and passwords starts a new epoch, which is stored as `configEpoch` and `credentialsEpoch`", () => {
    const nodes = replay([clusterWith([""])]).current;
    const spec = { nodes: 1, adminPasswordHashes: ["a".repeat(64)], nodeConfig: { maxClients: "5" } };
    const put = putCluster(nodes, { owner: "o", generation: 2, spec });
    if (!put.ok) throw new Error("must be accepted");
    const { current } = replay([nodes, put.state]);
    expect(current.settings).toMatchObject({ configEpoch: current.epoch, credentialsEpoch: current.epoch });
    expect(current.epoch).toBe(nodes.epoch + 1);
    expect(toTopology(current, []).nodeConfig).toEqual({ maxClients: "5" });
  });

  test("a large change is split, and the store holds a valid state after each part", () => {
    let state = clusterWith(["", "", ""]);
    for (let i = 0; i < 150; i++) state = withTable(state, `t${i}`, { slots: 4, replicas: 3 });
    const { counts } = replay([state, planState(state, planContext())]);
    expect(counts).toEqual([2, 3]);
  });

  test("a large change is split so that each transaction stays below MAX_TRANSACTION_BYTES", () => {
    let state = clusterWith(["", ""]);
    for (let i = 0; i < 10; i++) state = withTable(state, `t${i}`, { slots: 16384, replicas: 2 });
    const drafts = diffStates(state, planState(state, planContext()), keys);
    expect(drafts.length).toBeGreaterThan(1);
    for (const { writes } of drafts)
      expect(transactionBytes({ compares: [], writes })).toBeLessThan(MAX_TRANSACTION_BYTES);
  });

  test("deleting a table also deletes the record that assigns its slots to nodes", () => {
    const state = planState(withTable(clusterWith([""]), "t"), planContext());
    const gone = deleteTable(state, "t", { owner: "o", generation: 1 });
    if (!gone.ok) throw new Error("must be accepted");
    const { current } = replay([state, gone.state]);
    expect([current.tables.size, current.assignments.size]).toEqual([0, 0]);
  });

  test("decoding an invalid stored value throws an error that names the store key and the field", () => {
    const entry = (key: string, value: string): MetadataEntry => ({
      key,
      value: Buffer.from(value),
      createdRevision: 1,
      modifiedRevision: 1,
    });
    expect(() => decodeState(keys, [entry(keys.settings, '{"schema":"settings","version":99}')])).toThrow(
      /\/p\/settings, version/,
    );
    expect(() => decodeState(keys, [])).toThrow(/\/p\/settings is missing/);
    expect(() => decodeState(keys, [entry(keys.settings, "{")])).toThrow(/\/p\/settings: is not JSON/);
  });
});

describe("changes appended to an assignment", () => {
  const placed = (slots: number) => planState(withTable(clusterWith(["", "", ""]), "t", { slots }), planContext());
  const changeKeys = (steps: ClusterState[]) =>
    [...replay(steps).values.keys()].filter((key) => /assignments\/\d+\//.test(key));

  /**
   * Returns `first` and one further state for each run `[from, count]`.
   * In each state, that run's slots get a new term and `acceptsLoss`.
   */
  function changing(first: ClusterState, runs: readonly (readonly [number, number])[]): ClusterState[] {
    const steps = [first];
    for (const [from, count] of runs) {
      const assignments = new Map(steps.at(-1)?.assignments);
      for (const [id, slots] of assignments) {
        const changed = slots.map((slot, i) =>
          i < from || i >= from + count ? slot : { ...slot, term: slot.term + 1, acceptsLoss: true as const },
        );
        assignments.set(id, changed);
      }
      steps.push({ ...first, assignments });
    }
    return steps;
  }

  test("round-trip through the store, and are deleted with their table", async () => {
    const runs = fc.array(fc.tuple(fc.nat(255), fc.nat(200)), { maxLength: 8 });
    const first = placed(256);
    const deleted = { ...first, tables: new Map(), assignments: new Map() };
    await fc.assert(
      fc.property(runs, (some) => void expect(changeKeys([...changing(first, some), deleted])).toEqual([])),
      { numRuns: budget(15) },
    );
  });

  test("take under 400 bytes if one of 16,384 slots changes", () => {
    const first = placed(16384);
    const [draft] = diffStates(first, changing(first, [[9000, 1]])[1] ?? first, keys);
    expect(draft && transactionBytes({ compares: [], writes: draft.writes })).toBeLessThan(400);
  });

  test("are merged into the stored assignment once they are too many or too large", () => {
    expect(changeKeys(changing(placed(256), Array(103).fill([7, 1])))).toHaveLength(2);
    expect(changeKeys(changing(placed(256), Array(4).fill([0, 100])))).toHaveLength(1);
  });
});

test("a change of external addresses raises the epoch", () => {
  const at = (port: number) => ({ port: 9224, addresses: { n: { host: "lb", port } } });
  let { current } = replay([clusterWith([""])]);
  for (const external of [at(1), at(2), undefined]) {
    const { desired } = current.settings;
    const put = desired && putCluster(current, { ...desired, spec: { ...desired.spec, external } });
    const next = put?.ok ? diffStates(current, put.state, keys).at(-1)?.state : undefined;
    if (next === undefined) throw new Error("nothing was stored");
    expect(next.epoch - current.epoch).toBe(1);
    expect(toTopology(next, []).external).toEqual(external);
    expect(next.settings.configEpoch).toBe(next.epoch);
    current = next;
  }
});
