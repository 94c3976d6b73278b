import { afterEach, describe, expect, test } from "vitest";
import { OperatingError } from "../../../node/base/errors.ts";
import { type ClusterState, findTable } from "../../../operator/manager/core/cluster-state.ts";
import { Executor } from "../../../operator/manager/executor.ts";
import { MetadataKeys } from "../../../operator/manager/store/keys.ts";
import type { MetadataStore, MetadataTransaction } from "../../../operator/manager/store/metadata-store.ts";
import { clusterWith, withTable } from "../../support/managers/cluster-states.ts";
import { Playground } from "../../support/managers/managers.ts";
import { CLUSTER } from "../../support/topology-arbitrary.ts";

const keys = new MetadataKeys("/p");
const play = new Playground();
afterEach(() => play.stop());

async function elect(store: MetadataStore): Promise<number> {
  const won = await store.commit({
    compares: [],
    writes: [{ kind: "put", key: keys.leader, value: Buffer.from("x") }],
  });
  const entry = await store.get(keys.leader);
  if (!won.isCommitted || !entry) throw new Error("must be committed");
  return entry.createdRevision;
}

async function setUp() {
  const store = await play.embedded();
  const seen: ClusterState[] = [];
  /** If a test sets `commit`, that function runs instead of the store's commit. */
  const faults: { commit: ((transaction: MetadataTransaction) => Promise<never>) | undefined } = { commit: undefined };
  const faulty: MetadataStore = {
    get: (key) => store.get(key),
    list: (prefix) => store.list(prefix),
    commit: (transaction) => (faults.commit ?? ((sent) => store.commit(sent)))(transaction),
    grantLease: (ttlMs) => store.grantLease(ttlMs),
    watch: (from, listener) => store.watch(from, listener),
    close: () => store.close(),
  };
  const executor = new Executor({
    store: faulty,
    keys,
    token: await elect(store),
    onState: (state) => seen.push(state),
  });
  await executor.load({ clusterId: CLUSTER, nowMs: 0 });
  return { store, executor, faults, seen };
}

const addTable = (name: string) => (state: ClusterState) => withTable(state, name);
/** Returns a state change that sets the generation of table `t`. */
const giveGeneration = (generation: number) => (state: ClusterState) => {
  const record = findTable(state, "t");
  if (!record) throw new Error("there is a table t");
  return { ...state, tables: new Map(state.tables).set(record.table.id, { ...record, generation }) };
};

describe("the executor", () => {
  test("creates the cluster once, and a later executor loads the same state", async () => {
    const { store, executor } = await setUp();
    expect(executor.state).toMatchObject({ clusterId: CLUSTER, epoch: 0 });
    await executor.mutate(addTable("t"));
    const other = new Executor({ store, keys, token: await elect(store), onState: () => {} });
    const state = await other.load({ clusterId: "d".repeat(32) as never, nowMs: 9 });
    expect(state).toEqual(executor.state);
  });

  test("commits all urgent mutations together, ahead of the ordinary mutations in the queue", async () => {
    const { executor, seen } = await setUp();
    const urgent: Promise<ClusterState>[] = [];
    const first = executor.mutate((state) => {
      if (urgent.length === 0) urgent.push(...["u", "v"].map((name) => executor.mutateUrgently(addTable(name))));
      return withTable(state, "a");
    });
    await Promise.all([first, executor.mutate(addTable("b"))]);
    const names = seen.map(({ tables }) => [...tables.values()].map(({ table }) => table.name).join(""));
    expect(names).toEqual(["", "a", "auv", "auvb"]);
    expect(await Promise.all(urgent)).toEqual([seen[2], seen[2]]);
    executor.close();
    await expect(executor.mutateUrgently(addTable("w"))).rejects.toMatchObject({ code: "NotLeader" });
  });

  test("runs mutations in sequence, each on the result of the previous one", async () => {
    const { executor, seen } = await setUp();
    await Promise.all(["a", "b", "c"].map((name) => executor.mutate(addTable(name))));
    expect([...(executor.state?.tables.keys() ?? [])]).toEqual([1, 2, 3]);
    expect(seen.map(({ epoch }) => epoch)).toEqual([0, 1, 2, 3]);
  });

  test("a mutation that changes nothing writes nothing", async () => {
    const { store, executor } = await setUp();
    const before = await store.list("/");
    await executor.mutate((state) => state);
    expect((await store.list("/")).revision).toBe(before.revision);
  });

  test.each([true, false])("reloads the state after a lost commit response (committed: %s)", async (isCommitted) => {
    const { store, executor, faults } = await setUp();
    faults.commit = async (transaction) => {
      if (isCommitted) await store.commit(transaction);
      throw new OperatingError("StoreUnavailable", "no answer");
    };
    await expect(executor.mutate(addTable("t"))).rejects.toMatchObject({ code: "StoreUnavailable" });
    faults.commit = undefined;
    const after = await executor.mutate((state) => (findTable(state, "t") ? state : withTable(state, "t")));
    expect([after.epoch, after.tables.size]).toEqual([1, 1]);
    await executor.mutate(addTable("u"));
    expect(executor.state?.epoch).toBe(2);
  });

  test("fails with NotLeader and writes nothing once another manager leads", async () => {
    const { store, executor } = await setUp();
    await store.commit({ compares: [], writes: [{ kind: "delete", key: keys.leader }] });
    await elect(store);
    await expect(executor.mutate(addTable("t"))).rejects.toMatchObject({ code: "NotLeader" });
    await expect(executor.mutate(() => clusterWith([""]))).rejects.toMatchObject({ code: "NotLeader" });
    expect((await store.list(keys.tables)).entries).toEqual([]);
  });

  test("fails a write if another writer has changed the stored epoch, and continues from that epoch afterwards", async () => {
    const { store, executor } = await setUp();
    await store.commit({
      compares: [],
      writes: [{ kind: "put", key: keys.epoch, value: Buffer.from('{"schema":"epoch","version":1,"epoch":41}') }],
    });
    await expect(executor.mutate(addTable("t"))).rejects.toMatchObject({ code: "StoreUnavailable" });
    await executor.mutate(addTable("t"));
    expect(executor.state?.epoch).toBe(42);
  });

  test("does not overwrite a change from the same leader's earlier session, even if the epoch is unchanged", async () => {
    const { store, executor } = await setUp();
    await executor.mutate(addTable("t"));
    const token = (await store.get(keys.leader))?.createdRevision ?? 0;
    const next = new Executor({ store, keys, token, onState: () => {} });
    const { epoch } = await next.load({ clusterId: CLUSTER, nowMs: 0 });
    await executor.mutate(giveGeneration(8));
    await expect(next.mutate(giveGeneration(7))).rejects.toMatchObject({ code: "StoreUnavailable" });
    expect(next.state && findTable(next.state, "t")?.generation).toBe(8);
    expect(next.state?.epoch).toBe(epoch);
  });

  test("changes nothing once it is closed", async () => {
    const { store, executor } = await setUp();
    const late = executor.mutate(addTable("t"));
    executor.close();
    await expect(late).rejects.toMatchObject({ code: "NotLeader" });
    await expect(executor.mutate(addTable("t"))).rejects.toMatchObject({ code: "NotLeader" });
    expect((await store.list(keys.tables)).entries).toEqual([]);
  });
});
