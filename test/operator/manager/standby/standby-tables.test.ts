/** Tests a standby table's life cycle in the manager: the API, the metadata store, and the topology that nodes receive. */

import { expect, onTestFinished, test, vi } from "vitest";
import { describeTableRow } from "../../../../console/server/core/table-rows.ts";
import { present } from "../../../../node/base/assert.ts";
import { Metrics } from "../../../../node/base/metrics.ts";
import { formatMoment } from "../../../../node/base/text/format-time.ts";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { tagOfPromotion } from "../../../../node/meta/api/promotion-tag.ts";
import {
  type StandbyReport,
  type StandbySource,
  type StandbySpec,
  standbyReplySchema,
} from "../../../../node/meta/api/standby-api.ts";
import { firstKeysOf } from "../../../../node/meta/tables/split-keys.ts";
import type { Output } from "../../../../operator/cli/output.ts";
import { printStandbys } from "../../../../operator/cli/status/standby-tables.ts";
import {
  type ClusterState,
  emptyState,
  findTable,
  toTopology,
} from "../../../../operator/manager/core/cluster-state.ts";
import { putTable } from "../../../../operator/manager/core/desired-state.ts";
import { adoptTopology } from "../../../../operator/manager/recovery/core/adopt-topology.ts";
import { rebuildFrom } from "../../../../operator/manager/recovery/core/rebuild.ts";
import { withFoundStandby } from "../../../../operator/manager/standby/core/standby-record.ts";
import { observeStandbys } from "../../../../operator/manager/standby/standby-metrics.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { Playground, putTableRequest, waitForLeader } from "../../../support/managers/managers.ts";
import { ScriptedBackup } from "../../../support/managers/scripted-backup.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";
import { CLUSTER } from "../../../support/topology-arbitrary.ts";

const REPLICA_OF: StandbySpec = { url: "s3://b/east", table: "orders", delaySeconds: 0 };
const SOURCE: StandbySource = { clusterId: CLUSTER, folder: "orders-1", slots: 4, hashSeed: "5".repeat(16) };
const RANGES = { ...SOURCE, slots: 3, firstKeys: firstKeysOf(["g", "n"]), leaders: "Together" } as const;
const SHORTFALL = { reason: "StoreUnreachable", message: "the archive did not answer" };

/** A cluster with the ordinary table `t`. The tests use the name `s` for the standby table. */
class Standby extends ScriptedBackup {
  static async cluster(): Promise<Standby> {
    const cluster = new Standby(await ScriptedNodes.onMachines(["a", "b"], { slots: 2 }));
    await cluster.configure({});
    return cluster;
  }

  static async following(replicaOf: Partial<StandbySpec> = {}): Promise<Standby> {
    const cluster = await Standby.cluster();
    await cluster.put(replicaOf);
    await cluster.notify({ source: SOURCE });
    await cluster.play.pass(1000);
    await cluster.notify({ isFilled: true, reachedMs: cluster.nowMs });
    return cluster;
  }

  get standby() {
    return present(this.table("s").standby, "the standby's status");
  }

  get reasons(): string[] {
    return (this.table("s").findings ?? []).map(({ reason }) => reason);
  }

  put(replicaOf: Partial<StandbySpec> = {}, spec: Partial<TableSpec> = {}): Promise<object> {
    return this.putTable("s", { slots: 0, replicaOf: { ...REPLICA_OF, ...replicaOf }, ...spec });
  }

  async notify(report: Partial<StandbyReport>) {
    return standbyReplySchema.parse(
      await this.play.post("/v1/tables/s/standby", { run: "a".repeat(16), claim: 1, ...report }),
    );
  }

  async promote(): Promise<void> {
    await this.put({ promote: {} });
    await this.notify({ promoted: { reachedMs: 7000, shortfall: SHORTFALL } });
  }
}

const refusal = (code: string, path: string) => ({ error: { code, path } });
const ACCEPTED = { epoch: expect.any(Number) };

test("a standby joins the topology only once the replicator has found its source, and then gets the source's slot layout", async () => {
  const cluster = await Standby.cluster();
  await cluster.put({}, { readOnly: true });
  await cluster.play.pass(1000);
  expect(cluster.play.session.feed.current?.tables.size).toBe(1);
  expect(cluster.status).toMatchObject({ isReady: true, slots: { total: 2, underReplicated: 0 } });
  expect(cluster.table("s")).toMatchObject({ standby: { state: "Waiting" }, readOnly: { state: "Enforced" } });
  expect(cluster.reasons).toEqual(["StandbyFilling"]);
  expect(await cluster.notify({ isFilled: true })).not.toHaveProperty("tableId");
  await cluster.play.elect();
  const reply = await cluster.notify({ source: RANGES, isFilled: true });
  expect(reply).toMatchObject({ tableId: cluster.sent("s").id, source: { folder: "orders-1" }, isPromoted: false });
  await cluster.play.pass(2000);
  const { clusterId: _clusterId, folder: _folder, ...shape } = RANGES;
  expect(cluster.sent("s")).toMatchObject({ ...shape, standby: "filling", orderedKeys: true });
  expect(cluster.table("s")).toMatchObject({ spec: { splitKeys: ["g", "n"] }, slots: { withLeader: 3 } });
  const { state } = cluster.play;
  await cluster.put({}, { readOnly: true });
  expect(cluster.play.state.tables).toBe(state.tables);
  expect(await cluster.put({ shape: { slots: 8 } })).toMatchObject(refusal("Immutable", "spec.slots"));
  await cluster.put({ shape: { leaders: "Spread" } });
  expect(cluster.reasons).toContain("StandbyNotTogether");
});

test.each<[StandbySpec["shape"], Partial<TableSpec>, StandbySource, string]>([
  [{ slots: 8 }, {}, SOURCE, "spec.slots: the source has 4 slots, not 8"],
  [{ splitKeys: ["g"] }, {}, SOURCE, "spec.splitKeys: the source has distribution Hash"],
  [{ splitKeys: ["g", "x"] }, {}, RANGES, 'the source has "n" at splitKeys[1]'],
  [{}, { clientRouting: "Redirect" }, RANGES, "spec.clientRouting"],
  [{}, {}, { ...SOURCE, slots: 3 }, "damaged: slots"],
])(
  "a standby reports ShapeMismatch if its settings conflict with the source's slot layout: layout %j, spec %j",
  async (shape, spec, source, text) => {
    const cluster = await Standby.cluster();
    await cluster.put({ shape }, spec);
    await cluster.notify({ source });
    const problem = { reason: "ShapeMismatch", message: expect.stringContaining(text) };
    expect(cluster.standby).toMatchObject({ state: "Waiting", problem });
  },
);

test.each([
  [undefined, "Approximate", "the source has Approximate, not Exact"],
  ["Approximate", undefined, "the source has Exact, not Approximate"],
] as const)(
  "a standby with keyCount %s refuses a source with %s, and takes one of its own kind",
  async (own, other, text) => {
    const cluster = await Standby.cluster();
    await cluster.put({}, own ? { keyCount: own } : {});
    await cluster.notify({ source: { ...SOURCE, keyCount: other } });
    const problem = { reason: "ShapeMismatch", message: expect.stringContaining(`spec.keyCount: ${text}`) };
    expect(cluster.standby).toMatchObject({ state: "Waiting", problem });
    await cluster.notify({ source: { ...SOURCE, keyCount: own } });
    await cluster.play.pass(2000);
    expect([cluster.sent("s").standby, cluster.sent("s").keyCount]).toEqual(["filling", own]);
  },
);

test("a spec change that a standby does not support is refused with the path of the field", async () => {
  const cluster = await Standby.following();
  expect(await cluster.putTable("t", { replicaOf: REPLICA_OF })).toMatchObject(refusal("Immutable", "spec.replicaOf"));
  expect(await cluster.putTable("s", { slots: 4 })).toMatchObject(refusal("Immutable", "spec.replicaOf"));
  expect(await cluster.put({ url: "s3://b/west" })).toMatchObject(refusal("Immutable", "spec.replicaOf.url"));
  expect(await cluster.put({ table: "other" })).toMatchObject(refusal("Immutable", "spec.replicaOf.table"));
  expect(await cluster.put({ promote: {} }, { consistency: "Consistent" })).toMatchObject(
    refusal("NotSupported", "spec.consistency"),
  );
  expect(await cluster.put({}, { quota: { maxBytes: 9 } })).toMatchObject(
    refusal("NotSupported", "spec.quota.maxBytes"),
  );
  expect(await cluster.put({}, { restore: true })).toMatchObject(refusal("NotSupported", "spec.restore"));
  expect(await cluster.put({ delaySeconds: 9 }, { quota: { maxOpsPerSecond: 9, maxConnections: 9 } })).toMatchObject(
    ACCEPTED,
  );
  const isStandby = { error: { message: expect.stringContaining("is a standby") } };
  expect(await cluster.play.post("/v1/restore", { table: cluster.sent("s").id, action: "begin" })).toMatchObject(
    isStandby,
  );
  expect(await cluster.play.post("/v1/backups", { id: "1", name: "b", tables: ["s"] })).toMatchObject(isStandby);
  expect(await cluster.notify({ promoted: { reachedMs: 1 } })).toMatchObject({
    isPromoted: false,
    spec: { delaySeconds: 9 },
  });
  await cluster.put({ promote: { timeMs: 5 } });
  expect(await cluster.put()).toMatchObject(refusal("Immutable", "spec.replicaOf.promote"));
  await cluster.put({ promote: { backup: "b" } });
  expect((await cluster.notify({})).spec.promote).toEqual({ backup: "b" });
  await cluster.notify({ tableId: cluster.sent("t").id, promoted: { reachedMs: 1 } });
  expect(cluster.standby.state).toBe("Promoting");
  expect(cluster.sent("s").standby).toBe("following");
  expect(cluster.sent("s")).not.toHaveProperty("isArchived");
});

test("a promotion makes a standby writable and starts archiving it in the same epoch, and cannot be undone", async () => {
  const cluster = await Standby.following();
  await cluster.put({ promote: {} });
  const { epoch } = cluster.play.state;
  const publish = vi.spyOn(cluster.play.session.feed, "publish");
  const reply = await cluster.notify({ promoted: { reachedMs: 7000, shortfall: SHORTFALL } });
  const promoted = { state: "Promoted", reachedMs: 7000, promotedMs: cluster.nowMs, shortfall: SHORTFALL };
  // The second epoch marks the followers of the table, which is now synchronous.
  expect(reply).toMatchObject({ epoch: epoch + 2, isPromoted: true });
  expect(publish.mock.calls[0]?.[0].tables.get(cluster.sent("s").id)).toMatchObject({
    isPromoted: true,
    isArchived: true,
    synchrony: "on",
  });
  await cluster.play.pass(200);
  expect(cluster.reasons).toEqual(["PromotionIncomplete"]);
  expect(cluster.play.session.insight.timeline.list()?.[0]?.text).toContain(
    "was promoted at its source's moment 1970-01-01T00:00:07Z",
  );
  await cluster.notify({ isFilled: false });
  expect(cluster.sent("s")).not.toHaveProperty("standby");
  expect(cluster.sent("s").isArchived).toBe(true);
  expect(await cluster.put({ promote: { timeMs: 1 } })).toMatchObject(refusal("Immutable", "spec.replicaOf.promote"));
  expect(await cluster.put({ promote: {} }, { quota: { maxBytes: 9 } })).toMatchObject(ACCEPTED);
  expect(await cluster.putTable("s", { slots: 4, consistency: "Consistent" })).toMatchObject(ACCEPTED);
  expect(await cluster.put()).toMatchObject(refusal("Immutable", "spec.replicaOf"));
  await cluster.play.elect();
  expect(cluster.standby).toEqual(promoted);
});

test.each([
  [{ backup: "b", acceptsLoss: true }, undefined],
  [{ backup: "c" }, "RequestChanged"],
  [{}, "RequestChanged"],
] as const)(
  "a promotion reports a shortfall if its target was changed too late to take effect: request %j, shortfall %s",
  async (promote, reason) => {
    const cluster = await Standby.following();
    await cluster.put({ promote });
    await cluster.notify({ promoted: { reachedMs: 7000 }, promotionTag: tagOfPromotion({ backup: "b" }) });
    expect([cluster.standby.state, cluster.standby.shortfall?.reason]).toEqual(["Promoted", reason]);
  },
);

test("a standby inherits orderedKeys from its source", async () => {
  const cluster = await Standby.cluster();
  await cluster.put();
  await cluster.notify({ source: { ...SOURCE, orderedKeys: true } });
  await cluster.play.pass(1000);
  expect(cluster.sent("s").orderedKeys).toBe(true);
  await cluster.promote();
  await cluster.play.elect();
  expect(cluster.standby.isSourceOrdered).toBe(true);
});

test("a standby whose source is read-only gets StandbySourceReadOnly until its promotion is requested", async () => {
  const cluster = await Standby.following();
  await cluster.notify({ isFilled: true, reachedMs: cluster.nowMs, isSourceReadOnly: true });
  expect(cluster.reasons).toEqual(["StandbySourceReadOnly"]);
  await cluster.put({ promote: { backup: "switch" } });
  expect(cluster.reasons).toEqual([]);
});

test("a standby's lag grows while its replicator is silent, and a replaced replicator's reports are ignored", async () => {
  const cluster = await Standby.following({ delaySeconds: 60 });
  const reachedMs = cluster.nowMs;
  await cluster.notify({ claim: 2, isFilled: true, reachedMs });
  expect(await cluster.notify({ claim: 1, isFilled: false })).toMatchObject({ activeClaim: 2 });
  await cluster.skip(10_000);
  expect(await cluster.notify({ claim: 0 })).toMatchObject({ activeClaim: 0 });
  expect(cluster.standby).toEqual({ state: "Following", reachedMs, lagSeconds: 10, reportedMs: cluster.nowMs });
  await cluster.skip(30_000);
  expect(cluster.standby).toMatchObject({ lagSeconds: 40, problem: { reason: "ReplicatorSilent" } });
  expect(cluster.reasons).toEqual(["StandbyFailing"]);
  await cluster.skip(150_000);
  await cluster.notify({ isFilled: true, reachedMs: cluster.nowMs - 180_000 });
  expect(cluster.reasons).toEqual([]);
  const copy = { cause: "Gap", doneSlots: 0, totalSlots: 1, copiedBytes: 0 } as const;
  await cluster.notify({ isFilled: true, reachedMs, copy });
  expect([cluster.standby.state, ...cluster.reasons]).toEqual(["Repairing", "StandbyLagging"]);
  await cluster.notify({ isFilled: false, source: { ...SOURCE, folder: "orders-2" } });
  expect(cluster.standby).toEqual({
    state: "Filling",
    reportedMs: cluster.nowMs,
    problem: { reason: "SourceChanged", message: expect.any(String) },
  });
  await cluster.play.elect();
  await cluster.skip(30_000);
  expect(cluster.standby.problem?.message).toContain("no replicator has reported");
});

test("pika status, the console and the metrics show a standby's replicated time and lag until its promotion", async () => {
  const cluster = await Standby.following({ delaySeconds: 60 });
  await cluster.skip(5000);
  const { reachedMs = 0 } = cluster.standby;
  const metrics = new Metrics();
  observeStandbys(metrics, () => cluster.play.session);
  const text = await metrics.text();
  for (const sample of [
    `reached_timestamp_seconds{table="s"} ${reachedMs / 1000}`,
    'lag_seconds{table="s"} 5',
    'delay_seconds{table="s"} 60',
    'failing{table="s"} 0',
  ])
    expect(text).toContain(`pika_manager_standby_${sample}\n`);
  const rows: (readonly string[])[] = [];
  const output = {
    line: () => undefined,
    table: (_headings: unknown, added: readonly string[][]) => rows.push(...added),
  };
  printStandbys([cluster.table("t"), cluster.table("s")], output as unknown as Output);
  expect(rows).toEqual([["s", "following", formatMoment(reachedMs), "5 s", "60 s", "orders in s3://b/east"]]);
  expect(describeTableRow(cluster.table("s"), undefined)).toMatchObject({
    state: "ready",
    writes: "standby",
    standby: { reachedMs, lagSeconds: 5 },
  });
  await cluster.promote();
  expect(await metrics.text()).not.toContain('table="s"');
  expect(describeTableRow(cluster.table("s"), undefined)).toMatchObject({
    writes: null,
    standby: { state: "promoted" },
  });
});

test.each([
  ["Waiting", false],
  ["Waiting", true],
  ["Following", true],
])(
  "after a metadata restore, a standby's state is recovered from the nodes: %s in the restored copy, promoted afterwards: %s",
  async (copied, isPromoted) => {
    const cluster = await Standby.cluster();
    await cluster.put();
    let restoreMetadata = await cluster.play.copyMetadata();
    await cluster.notify({ source: SOURCE });
    await cluster.notify({ isFilled: true });
    const following = cluster.sent("s");
    if (copied === "Following") restoreMetadata = await cluster.play.copyMetadata();
    if (isPromoted) await cluster.promote();
    await restoreMetadata();
    expect([...cluster.play.state.tables.values()].map(({ table }) => table.name)).toEqual(["t", "s"]);
    expect(cluster.sent("s")).toMatchObject({ id: following.id, slots: 4, hashSeed: SOURCE.hashSeed });
    expect(cluster.standby.state).toBe(isPromoted ? "Promoted" : "Following");
    // A node that was down reports its older topology late.
    const record = withFoundStandby(present(findTable(cluster.play.state, "s"), "the table"), following);
    expect(record.table.standby).toBe(isPromoted ? undefined : "following");
    expect(await cluster.put({ promote: {} })).toMatchObject(ACCEPTED);
  },
);

const ADOPTION = { isHeard: () => true, wasDeclared: () => false, positionOf: () => undefined };

test("a metadata rebuild recovers a promoted standby even if the rebuild starts from an old topology without that table", async () => {
  const cluster = await Standby.cluster();
  await cluster.put();
  const stale = toTopology(cluster.play.state, []);
  await cluster.notify({ source: SOURCE });
  await cluster.promote();
  const input = { ...ADOPTION, nowMs: cluster.nowMs };
  const first = rebuildFrom(emptyState(stale.clusterId), stale, input);
  const state = adoptTopology(first, toTopology(cluster.play.state, []), input);
  expect(findTable(state, "s")?.table).toMatchObject({ id: cluster.sent("s").id, isPromoted: true });
});

test("a promoted table keeps the `leaders` mode that it inherited from its source across a metadata rebuild", async () => {
  const cluster = await Standby.cluster();
  const before = toTopology(cluster.play.state, []);
  await cluster.put();
  await cluster.notify({ source: { ...SOURCE, slots: 64, leaders: "Together" } });
  await cluster.promote();
  const input = { ...ADOPTION, nowMs: cluster.nowMs + 60_000 };
  const restored = rebuildFrom(emptyState(before.clusterId), before, input);
  const request = { owner: "o", generation: 1, spec: tableSpec({ slots: 64 }) };
  const declared = putTable(restored, { name: "s", request, nowMs: 0, hashSeed: "0".repeat(16) });
  const state = declared.ok ? adoptTopology(declared.state, toTopology(cluster.play.state, []), input) : restored;
  expect(findTable(state, "s")).toMatchObject({ owner: "o", table: { isPromoted: true, leaders: "Together" } });
});

test("after the metadata is rebuilt from the nodes, a standby is still a standby and a promoted table is still writable", async () => {
  const cluster = await Standby.following();
  const input = { ...ADOPTION, nowMs: cluster.nowMs };
  const rebuild = () =>
    rebuildFrom(emptyState(cluster.play.state.clusterId), toTopology(cluster.play.state, []), input);
  const put = (state: ClusterState, spec: Partial<TableSpec>) => {
    const request = { owner: "o", generation: 1, spec: tableSpec({ slots: 4, ...spec }) };
    const result = putTable(state, { name: "s", request, nowMs: 0, hashSeed: "0".repeat(16) });
    return result.ok ? (findTable(result.state, "s")?.table.standby ?? "open") : result.fault.path;
  };
  const standby = rebuild();
  expect(put(standby, {})).toBe("following");
  expect(put(standby, { consistency: "Consistent" })).toBe("spec.consistency");
  expect(put(standby, { replicaOf: { ...REPLICA_OF, promote: {} } })).toBe("following");
  await cluster.promote();
  const promoted = rebuild();
  expect(put(promoted, {})).toBe("open");
  expect(put(promoted, { replicaOf: { ...REPLICA_OF, promote: {} } })).toBe("open");
  expect(put(promoted, { replicaOf: REPLICA_OF })).toBe("spec.replicaOf");
});

test("the manager client creates a standby, and sends its replicator's report", async () => {
  const play = new Playground();
  onTestFinished(() => play.stop());
  const client = play.client([await waitForLeader([(await play.manager(await play.embedded())).manager])]);
  await client.putCluster({ owner: "test", generation: 1, spec: { nodes: 1, adminPasswordHashes: [] } });
  await client.putTable("s", putTableRequest({ slots: 3, splitKeys: ["g", "n"], replicaOf: REPLICA_OF }));
  const report = { run: "a".repeat(16), claim: 0, source: RANGES };
  expect(await client.reportStandby("s", report)).toMatchObject({ source: { slots: 3 }, spec: REPLICA_OF });
  await expect(client.reportStandby("other", report)).rejects.toMatchObject({ code: "NotFound" });
});

test("the manager asks the replicator to check a promotion's target backup only while a client keeps polling for the result", async () => {
  const cluster = await Standby.following();
  const ask = (backup: string) => cluster.play.post("/v1/tables/s/standby/check", { backup });
  expect(await ask("a")).toMatchObject({ isAnswered: false });
  const problem = { reason: "BackupNotFound", message: "no such backup" };
  expect((await cluster.notify({ checked: { moment: { backup: "a" }, problem } })).check).toEqual({ backup: "a" });
  expect(await ask("a")).toMatchObject({ isAnswered: true, problem });
  expect(await ask("b")).toMatchObject({ isAnswered: false });
  await cluster.play.pass(6000);
  const { check, spec } = await cluster.notify({ checked: { moment: { backup: "b" } } });
  expect([check, spec.promote]).toEqual([undefined, undefined]);
  expect(await ask("b"), "an old answer does not count").toMatchObject({ isAnswered: false });
});
