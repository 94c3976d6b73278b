/** Tests ordered keys and ranges through the manager's API and its metadata store. */

import { describe, expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { reportOrderedKeys } from "../../../../node/member/ordered-keys-progress.ts";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import type { Replica } from "../../../../node/meta/topology/topology.ts";
import { findTable } from "../../../../operator/manager/core/cluster-state.ts";
import { MAX_TRANSACTION_BYTES } from "../../../../operator/manager/store/metadata-store.ts";
import { encodeTable } from "../../../../operator/manager/store/records.ts";
import { describeOrderedKeys } from "../../../../operator/manager/tables/core/ordered-keys-status.ts";
import { MAX_DECLARED_BYTES } from "../../../../operator/manager/tables/core/table-users.ts";
import { viewOrderedKeys } from "../../../../operator/manager/tables/ordered-keys-view.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { findRoute } from "../../../support/managers/find-route.ts";
import { ScriptedBackup } from "../../../support/managers/scripted-backup.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const splitKeys = ["g", "n"];
/** The largest possible list of split keys. They are padded with a control character, which takes six bytes in JSON. */
const LARGEST = Array.from({ length: 1023 }, (_, index) => `${1000 + index}`.padStart(256, "\u0001"));
const refusal = (code: string, path: string, words: string) => ({
  error: { code, path, message: expect.stringContaining(words) },
});

/** Puts a table as the HTTP server does, including the validation of the body. `fields` holds spec fields and `intent`. */
async function put(cluster: ScriptedBackup, name: string, fields: object): Promise<object> {
  const { intent, ...spec } = fields as { readonly intent?: object };
  const match = findRoute("PUT", `/v1/tables/${name}`);
  const call = { ...cluster.question, params: match.params, signal: new AbortController().signal };
  const body = { owner: "o", generation: 1, spec: { ...tableSpec({ slots: 2 }), ...spec }, ...intent };
  return (await match.route.run(call, { query: {}, body })).body;
}

describe("a Range table", () => {
  test("has one slot for each range, and keeps its ranges after a manager election", async () => {
    const cluster = await ScriptedBackup.start();
    await put(cluster, "r", { slots: 0, distribution: "Range", splitKeys });
    await cluster.play.pass(1000);
    const spec = tableSpec({ slots: 3, orderedKeys: true, splitKeys });
    expect(cluster.table("r")).toMatchObject({ isReady: true, slots: { total: 3, withLeader: 3 } });
    await cluster.play.elect();
    expect(cluster.table("r").spec).toEqual(spec);
    expect(cluster.sent("r")).toMatchObject({ slots: 3, orderedKeys: true, firstKeys: ["", "Zw==", "bg=="] });
    const { tables } = cluster.play.state;
    await put(cluster, "r", { slots: 64, splitKeys });
    expect(cluster.play.state.tables).toBe(tables);
  });

  test("with an invalid spec is refused with the field and the reason", async () => {
    const cluster = await ScriptedBackup.start(undefined, { splitKeys });
    const { tables } = cluster.play.state;
    for (const [spec, path, words] of [
      [{ splitKeys: ["n", "g"] }, "spec.splitKeys.1", 'must come before "n"'],
      [{ splitKeys: ["g", "g"] }, "spec.splitKeys.1", "repeats"],
      [{ splitKeys: [1] }, "spec.splitKeys.0", "must be a string"],
      [{ splitKeys: [] }, "spec.splitKeys", "at least one"],
      [{ splitKeys: [...LARGEST, "z"] }, "spec.splitKeys", "limit is 1023"],
      [{ distribution: "Range", slots: 0 }, "spec.splitKeys", "must be set"],
      [{ distribution: "Hash", splitKeys }, "spec.splitKeys", "no meaning"],
      [{ splitKeys, orderedKeys: false }, "spec.orderedKeys", "cannot be false"],
      [{ splitKeys, clientRouting: "Redirect" }, "spec.clientRouting", "cannot be Redirect"],
      [{ slots: 3 }, "spec.slots", "power of two"],
    ] as const) {
      for (const name of ["new", "t"])
        expect(await put(cluster, name, spec)).toMatchObject(refusal("BadRequest", path, words));
    }
    expect(cluster.play.state.tables).toBe(tables);
  });

  test("refuses a change of its distribution or split keys, even when a new owner adopts the table", async () => {
    const cluster = await ScriptedBackup.start(undefined, { splitKeys: ["g"] });
    await put(cluster, "hashed", {});
    for (const [name, spec, path, words] of [
      ["t", {}, "spec.distribution", "has distribution Range"],
      ["hashed", { splitKeys: ["g"] }, "spec.distribution", "has distribution Hash"],
      ["t", { splitKeys: ["h"] }, "spec.splitKeys", "another key at splitKeys[0]"],
      ["t", { splitKeys }, "spec.splitKeys", "has 2 ranges, not 3"],
    ] as const) {
      for (const intent of [{}, { owner: "other", adopt: cluster.play.state.clusterId }]) {
        expect(await put(cluster, name, { ...spec, intent })).toMatchObject(refusal("Immutable", path, words));
      }
    }
  });

  test("is refused if the split keys of all tables together would exceed 2 MiB", async () => {
    const cluster = await ScriptedBackup.start();
    await put(cluster, "r0", { splitKeys: LARGEST });
    const usersBytes = 2 * MAX_DECLARED_BYTES + 128 * 1024;
    const record = present(findTable(cluster.play.state, "r0"), "the table");
    expect(encodeTable(record).length + usersBytes).toBeLessThan(MAX_TRANSACTION_BYTES);
    for (const name of ["r1", "r2", "r3", "r4"])
      expect(await put(cluster, name, { splitKeys: LARGEST })).toHaveProperty("epoch");
    expect(await put(cluster, "r5", { splitKeys: LARGEST })).toMatchObject(
      refusal("NotSupported", "spec.splitKeys", "the limit for all is 2 MiB"),
    );
    expect(await put(cluster, "r4", { splitKeys: LARGEST, replicas: 1 })).toHaveProperty("epoch");
    expect(await put(cluster, "small", { splitKeys })).toHaveProperty("epoch");
  });

  test.each<Partial<TableSpec>>([{}, { leaders: "Together" }, { consistency: "Consistent", replicas: 3 }])(
    "with seven slots can move to a new node and survives the loss of a leader: %j",
    async (spec) => {
      const play = await ScriptedNodes.onMachines(["a", "b", "c"], { splitKeys: [..."bcdefg"], ...spec });
      const cluster = new ScriptedBackup(play);
      await play.join();
      await play.session.putCluster({ owner: "o", generation: 2, spec: { nodes: 4, adminPasswordHashes: [] } });
      await play.post(`/v1/nodes/${play.node(0).nodeId}/drain`, { owner: "o" });
      for (let waitedMs = 0; waitedMs < 60_000 && play.holds[0] !== 0; waitedMs += 1000) await play.pass(1000);
      await play.pass(1000);
      expect([play.holds[0], cluster.table().isReady]).toEqual([0, true]);
      const leader = play.leads.indexOf(Math.max(...play.leads));
      play.node(leader).pulse = "gone";
      await play.pass(8000);
      expect([play.leads[leader], cluster.table().slots]).toMatchObject([0, { total: 7, withLeader: 7 }]);
    },
  );
});

describe("the ordered index", () => {
  /** Sends a node's report of how much of each replica's ordered index is built. `shares` are from 0 to 1, in slot order. */
  function report(
    cluster: ScriptedBackup,
    from: number | { number: number; knownEpoch?: number; state?: string },
    shares: number[],
  ) {
    const {
      number,
      knownEpoch = cluster.play.state.epoch,
      state = "Ok",
    } = typeof from === "number" ? { number: from } : from;
    const { nodeId, startId } = cluster.play.node(number);
    const own = cluster.play.slots.flatMap(({ replicas }) => replicas.filter(({ node }) => node === nodeId));
    const table = cluster.sent().id;
    const orderedKeys = reportOrderedKeys(
      shares.map((builtShare, index) => {
        const replica = present(own[index], "a replica").id;
        return { table, replica, keyCount: 1000, builtShare, isComplete: builtShare === 1 };
      }),
    );
    const load = { opsPerSecond: 0, connectedClients: 0, memoryBytes: 0, diskBytes: 0, tables: [], orderedKeys };
    const disk = { state, sizeBytes: 1, availableBytes: 1 };
    const rest = { isReady: true, isFull: false, positions: [], peers: [] };
    cluster.play.session.heartbeat({ nodeId, startId, knownEpoch, load: { ...load, disk }, ...rest });
    return cluster.table().orderedKeys;
  }

  test("is ready only once every replica has built it, and the table stays ready during the build", async () => {
    const cluster = await ScriptedBackup.start();
    expect(cluster.table().orderedKeys).toBeUndefined();
    await put(cluster, "t", { orderedKeys: true });
    expect(cluster.sent().orderedKeys).toBe(true);
    expect(report(cluster, 0, [1, 1])).toEqual({
      isReady: false,
      percent: 50,
      readyReplicas: 2,
      replicas: 4,
      silentNodes: ["demo-nodes-1"],
    });
    expect([cluster.table().isReady, cluster.status.isReady]).toEqual([true, true]);
    expect(report(cluster, 1, [1, 0.2])).toEqual({ isReady: false, percent: 80, readyReplicas: 3, replicas: 4 });
    expect(report(cluster, 1, [1])).toMatchObject({ isReady: false, percent: 99 });
    expect(report(cluster, 1, [1, 1])).toEqual({ isReady: true, percent: 100, readyReplicas: 4, replicas: 4 });
  });

  test("ignores reports about the old index after it is switched off and on again", async () => {
    const cluster = await ScriptedBackup.start(undefined, { orderedKeys: true });
    const formerEpoch = cluster.play.state.epoch;
    await put(cluster, "t", { orderedKeys: false });
    expect([cluster.sent().orderedKeys, cluster.table().orderedKeys]).toEqual([undefined, undefined]);
    await put(cluster, "t", { orderedKeys: true });
    await cluster.play.elect();
    await cluster.play.pass(100);
    report(cluster, 0, [1, 1]);
    expect(report(cluster, { number: 1, knownEpoch: formerEpoch }, [1, 1])).toMatchObject({
      isReady: false,
      readyReplicas: 2,
    });
    expect(report(cluster, 1, [1, 1])).toMatchObject({ isReady: true });
  });

  test("names the nodes whose build waits for disk space", async () => {
    const cluster = await ScriptedBackup.start(undefined, { orderedKeys: true, slots: 1 });
    report(cluster, { number: 0, state: "Full" }, [1]);
    expect(report(cluster, { number: 1, state: "Low" }, [0.5])?.fullNodes).toBeUndefined();
    expect(report(cluster, { number: 1, state: "Full" }, [0.5])?.fullNodes).toEqual(["demo-nodes-1"]);
  });

  test("counts a learner's progress only once the learner is promoted", async () => {
    const cluster = await ScriptedBackup.start(undefined, { orderedKeys: true, slots: 1 });
    report(cluster, 0, [1]);
    report(cluster, 1, [0.5]);
    const { state, session } = cluster.play;
    const record = present(findTable(state, "t"), "the table");
    const isReadyWith = (mark: Partial<Replica>) => {
      const marked = (replica: Replica) =>
        replica.node === cluster.play.node(1).nodeId ? { ...replica, ...mark } : replica;
      const slots = cluster.play.slots.map((slot) => ({ ...slot, replicas: slot.replicas.map(marked) }));
      const assignments = new Map([[record.table.id, slots]]);
      return describeOrderedKeys({ ...state, assignments }, record, viewOrderedKeys(session.heartbeats))?.isReady;
    };
    expect([isReadyWith({ isLearner: true }), isReadyWith({})]).toEqual([true, false]);
  });
});

test("after a metadata restore, the manager recovers the tables' split keys and `orderedKeys` from the nodes", async () => {
  const cluster = await ScriptedBackup.start();
  const restoreMetadata = await cluster.play.copyMetadata();
  await cluster.play.elect();
  await cluster.play.pass(1000);
  await put(cluster, "t", { orderedKeys: true });
  await put(cluster, "r", { splitKeys });
  await cluster.play.pass(1000);
  const before = [cluster.sent("t"), cluster.sent("r")];
  await restoreMetadata();
  expect([cluster.sent("t"), cluster.sent("r")]).toEqual(before);
  expect([cluster.table("t").spec, cluster.table("r").spec]).toMatchObject([
    { orderedKeys: true },
    { slots: 3, splitKeys },
  ]);
});
