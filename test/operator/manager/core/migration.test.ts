import { afterEach, expect, test, vi } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import { MAX_FEATURE_LEVEL, MIN_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import {
  type ClusterState,
  emptyState,
  memberIds,
  toTopology,
} from "../../../../operator/manager/core/cluster-state.ts";
import { migrate } from "../../../../operator/manager/core/migration.ts";
import { withoutSet } from "../../../../operator/manager/in-sync/core/set-marks.ts";
import { rebuildFrom } from "../../../../operator/manager/recovery/core/rebuild.ts";
import type { MetadataStore } from "../../../../operator/manager/store/metadata-store.ts";
import { encodeRecord } from "../../../../operator/manager/store/records.ts";
import { diffStates } from "../../../../operator/manager/store/state-diff.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { registerRequest } from "../../../support/managers/cluster-states.ts";
import { createLoneSession, KEYS } from "../../../support/managers/lone-session.ts";
import { Playground, putClusterRequest, waitForLeader } from "../../../support/managers/managers.ts";
import { MemoryMetadata, MemoryMetadataStore } from "../../../support/managers/memory-metadata-store.ts";
import { placedCluster } from "../../../support/managers/planned-clusters.ts";
import { CLUSTER, nodeIdOf } from "../../../support/topology-arbitrary.ts";

const playground = new Playground();
afterEach(() => playground.stop());

/** A cluster of three nodes as the release of `featureLevel` stored it, but without lease rules. */
function oldCluster(featureLevel: number, { held = undefined as number | undefined, tables = 1 } = {}): ClusterState {
  const state = placedCluster(["", "", ""], new Array(tables).fill({ slots: 2 }));
  const desired = present(state.settings.desired, "a spec");
  const nodes = [...state.nodes].map(([id, record]) => [id, { ...record, maxFeatureLevel: featureLevel }] as const);
  const spec = { ...desired.spec, featureLevel: held };
  return { ...state, epoch: 5, nodes: new Map(nodes), settings: { featureLevel, desired: { ...desired, spec } } };
}

async function storeWith(state: ClusterState, store: MetadataStore): Promise<MetadataStore> {
  const value = encodeRecord("cluster", { clusterId: CLUSTER, createdMs: 0 });
  await store.commit({ compares: [], writes: [{ kind: "put", key: KEYS.cluster, value }] });
  for (const { writes } of diffStates(emptyState(CLUSTER), state, KEYS)) await store.commit({ compares: [], writes });
  return store;
}

test("the migration of 200 tables at level 1 is one transaction, and its leases fence no node that lacks them", () => {
  const old = oldCluster(1, { tables: 200 });
  const drafts = diffStates(old, migrate(old), KEYS);
  expect(drafts.map(({ writes }) => writes.map(({ key }) => key))).toEqual([[KEYS.settings, KEYS.epoch]]);
  const { epoch, settings } = present(drafts[0], "a transaction").state;
  expect(settings).toMatchObject({
    featureLevel: MIN_FEATURE_LEVEL,
    leases: { granters: memberIds(old).toSorted(), sinceEpoch: epoch, formerGranters: [] },
  });
});

test("the migration keeps existing lease rules, and leaves current metadata alone", () => {
  const old = oldCluster(4);
  const leases = { granters: [nodeIdOf(0)], sinceEpoch: 3, bars: {}, detectionMs: 2000 };
  const migrated = migrate({ ...old, settings: { ...old.settings, leases } });
  expect(migrated.settings).toEqual({ ...old.settings, leases, featureLevel: MIN_FEATURE_LEVEL });
  expect(migrate(migrated)).toBe(migrated);
});

test("metadata that is rebuilt from a topology of level 1 is held at the lowest level, and has leases", () => {
  const found = toTopology(oldCluster(1), []);
  const input = { nowMs: 0, isHeard: () => true, wasDeclared: () => false, positionOf: () => undefined };
  expect(rebuildFrom(emptyState(CLUSTER), found, input).settings).toMatchObject({
    featureLevel: MIN_FEATURE_LEVEL,
    desired: { spec: { featureLevel: MIN_FEATURE_LEVEL } },
    leases: { sinceEpoch: found.epoch + 1, formerGranters: [] },
  });
});

test.each([1, 2, 3, 4])(
  "a manager that loses its store at request %i serves nothing, and the next one migrates",
  async (lost) => {
    const clock = new VirtualClock();
    const data = new MemoryMetadata(clock);
    const store = await storeWith(oldCluster(1), new MemoryMetadataStore(data));
    const deps = { clock, managerLevels: () => [MAX_FEATURE_LEVEL], probeLiveness: async () => "silent" as const };
    clock.jumpWall(Date.UTC(2027, 0, 1) - clock.wallMs());
    let count = 0;
    const after = async () => {
      if (++count >= lost) throw new OperatingError("StoreUnavailable", "lost");
    };
    const failing = new MemoryMetadataStore(data, { before: async () => {}, after });
    const first = await createLoneSession(store, { ...deps, store: failing });
    await expect(first.load(CLUSTER)).rejects.toThrow("lost");
    expect([first.state, first.feed.current]).toEqual([undefined, undefined]);
    first.close();
    const second = await createLoneSession(store, deps);
    await second.load(CLUSTER);
    const { epoch, featureLevel, leases } = present(second.feed.current, "a topology");
    expect([featureLevel, leases?.sinceEpoch, leases?.formerGranters]).toEqual([MIN_FEATURE_LEVEL, epoch, []]);
    second.close();
  },
);

test("no topology of migrated metadata opens a table without a password", async () => {
  const old = oldCluster(7, { tables: 200 });
  const tables = [...old.tables].map(([id, record]) => {
    const { isProtected: _, synchrony: __, ...table } = record.table;
    return [id, { ...record, table }] as const;
  });
  const assignments = [...old.assignments].map(([id, slots]) => [id, slots.map(withoutSet)] as const);
  const clock = new VirtualClock();
  const stored = { ...old, tables: new Map(tables), assignments: new Map(assignments) };
  const store = await storeWith(stored, new MemoryMetadataStore(new MemoryMetadata(clock)));
  const session = await createLoneSession(store, {
    clock,
    managerLevels: () => [MAX_FEATURE_LEVEL],
    probeLiveness: async () => "silent",
  });
  const publish = vi.spyOn(session.feed, "publish");
  await session.load(CLUSTER);
  await session.plan();
  session.close();
  const published = publish.mock.calls.map(([topology]) => [...topology.tables.values()]);
  expect(new Set(published.flat().map(({ isProtected }) => isProtected))).toEqual(new Set([true]));
  expect(published[0]).toHaveLength(200);
});

test("an old node that kept running through the migration must register again, and is refused", async () => {
  const clock = new VirtualClock();
  const store = await storeWith(oldCluster(6), new MemoryMetadataStore(new MemoryMetadata(clock)));
  const managerLevels = () => [MAX_FEATURE_LEVEL];
  const session = await createLoneSession(store, { clock, managerLevels, probeLiveness: async () => "silent" });
  await session.load(CLUSTER);
  const request = registerRequest(0, { maxFeatureLevel: 6 });
  const load = { opsPerSecond: 0, connectedClients: 0, memoryBytes: 0, diskBytes: 0, tables: [] };
  const beat = { ...request, isReady: true, isFull: true, positions: [], load, peers: [] };
  expect(session.heartbeat(beat).body).toMatchObject({ mustRegister: true });
  expect((await session.register(request)).body).toMatchObject({
    error: { code: "ProtocolVersion", message: expect.stringContaining("start it with version") },
  });
  session.close();
});

test("a manager refuses an old held level before it writes anything, and the remedy that it names works", async () => {
  const store = await storeWith(oldCluster(6, { held: 6 }), await playground.embedded());
  const before = await store.list(KEYS.all);
  await expect(playground.manager(store, { prefix: "/p" })).rejects.toMatchObject({
    code: "LevelHeld",
    message: expect.stringContaining("--raise-held-level"),
  });
  expect(await store.list(KEYS.all)).toEqual(before);
  const { manager } = await playground.manager(store, { prefix: "/p", raiseHeldLevel: true });
  const client = playground.client([await waitForLeader([manager])]);
  expect((await client.status()).featureLevel).toBe(MIN_FEATURE_LEVEL);
  expect((await client.cluster()).spec?.featureLevel).toBe(MIN_FEATURE_LEVEL);
  const { spec } = putClusterRequest(3);
  await expect(
    client.putCluster({ owner: "o", generation: 2, spec: { ...spec, featureLevel: 6 } }),
  ).rejects.toMatchObject({
    code: "NotSupported",
    data: { path: "spec.featureLevel" },
  });
});

test("a manager does not migrate while an older manager is registered, and does once that one is gone", async () => {
  const store = await storeWith(oldCluster(6), await playground.embedded());
  const older = { id: "a".repeat(32), url: "http://127.0.0.1:1", maxFeatureLevel: MIN_FEATURE_LEVEL };
  const key = KEYS.manager(older.id);
  await store.commit({ compares: [], writes: [{ kind: "put", key, value: encodeRecord("manager", older) }] });
  const before = await store.list(KEYS.all);
  const { manager } = await playground.manager(store, { prefix: "/p" });
  expect(manager.unready).toEqual([expect.stringContaining(`older managers are registered (${older.url})`)]);
  expect(await store.list(KEYS.all)).toEqual(before);
  await store.commit({ compares: [], writes: [{ kind: "delete", key }] });
  const client = playground.client([await waitForLeader([manager])]);
  expect((await client.status()).featureLevel).toBe(MIN_FEATURE_LEVEL);
});
