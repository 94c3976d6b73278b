/**
 * Tests the status of a PikaTable that the managers refuse.
 * plan-table.test.ts and test/kube/operator/tables.test.ts cover the other cases.
 */

import { describe, expect, test } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import { BY_CLUSTER } from "../../../../operator/controllers/caches.ts";
import type { LiveCluster } from "../../../../operator/controllers/core/cluster-observation.ts";
import { ManagerPoller } from "../../../../operator/controllers/manager-poller.ts";
import type { ReconcilerDeps } from "../../../../operator/controllers/step-runner.ts";
import { TABLE_FINALIZER } from "../../../../operator/controllers/table/core/plan-table.ts";
import type { LiveTable } from "../../../../operator/controllers/table/core/table-observation.ts";
import { TableReconciler } from "../../../../operator/controllers/table/reconciler.ts";
import { KubeClient } from "../../../../operator/kube/kube-client.ts";
import { ObjectStore } from "../../../../operator/kube/object-store.ts";
import { StatusWriter } from "../../../../operator/kube/status-writer.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { leads, NOW_MS, observe, tableWith } from "../../../support/operator/cluster-observations.ts";
import { MemoryApi } from "../../../support/operator/memory-api.ts";

const PATH = "/apis/pika.io/v1alpha1/namespaces/team/pikatables/orders";
const FULL = new OperatingError("StoreUnavailable", "etcd has no room left and refuses writes");
const OLD = new OperatingError("GenerationTooOld", "generation 7 was already applied");

interface Scene {
  readonly metadata?: object;
  readonly spec?: object;
  readonly suspend?: boolean;
  readonly status?: object;
}

function scene({ metadata = {}, spec = {}, suspend = false, status }: Scene = {}) {
  const clock = new VirtualClock(NOW_MS);
  const api = new MemoryApi();
  const tables = new ObjectStore<LiveTable>({ indexes: { [BY_CLUSTER]: () => ["team/demo"] } });
  const clusters = new ObjectStore<LiveCluster>();
  const { live: cluster } = observe({ nodes: {}, suspend });
  clusters.put({ ...cluster, status: { ...cluster.status, epoch: 7 } });
  const created = api.put(PATH, {
    metadata: { namespace: "team", name: "orders", generation: 1, ...metadata },
    spec: { clusterRef: { name: "demo" }, slots: 4, access: "Open", ...spec },
    ...(status === undefined ? {} : { status }),
  });
  tables.put(created as unknown as LiveTable);
  const manager = leads(3);
  const reported: string[] = [];
  const known: TableReply[] = [];
  const world = { refusal: undefined as Error | undefined, onPoll: () => {} };
  const answer = (verb: string) => async (name: string) => {
    const statuses = api.requests.filter((request) => request.endsWith("/status"));
    reported.push(`${verb} ${name} after ${statuses.length} statuses`);
    if (world.refusal) throw world.refusal;
    return {};
  };
  const port = {
    status: async () => manager.status,
    cluster: async () => manager.cluster,
    nodes: async () => manager.nodes,
    tables: async () => {
      world.onPoll();
      return known;
    },
    putTable: answer("put"),
    deleteTable: answer("delete"),
  };
  const client = new KubeClient(api);
  const events: string[] = [];
  const messages: string[] = [];
  const runtime = {
    isLeading: true,
    client,
    status: new StatusWriter({ fieldManager: "s" }, { client, fence: { isFresh: true }, clock }),
    events: {
      record: ({ reason, message }: { reason: string; message: string }) => {
        events.push(reason);
        messages.push(`${reason}: ${message}`);
      },
    },
  };
  const children = new Map([["secrets", { byIndex: () => [] }]]);
  const deps = {
    runtime,
    caches: { of: () => ({ tables, clusters, children, secrets: { read: async () => undefined } }) },
    observer: { reach: async () => port },
    poller: new ManagerPoller(clock),
    clock,
    settings: { clusterDomain: "cluster.local" },
  };
  const reconciler = new TableReconciler(deps as unknown as ReconcilerDeps);
  /** Reconciles once, advances the clock by the requested requeue delay, and returns that delay. */
  const step = async (name = "orders"): Promise<number | undefined> => {
    const { requeueAfterMs } = await reconciler.reconcile(`team/${name}`, new AbortController().signal);
    clock.advance(requeueAfterMs ?? 0);
    return requeueAfterMs;
  };
  const now = () => tables.byKey("team/orders");
  const said = () =>
    now()
      ?.status?.conditions?.filter(({ type }) => type !== "Ready")
      .map(({ type, reason, message }) => `${type} ${reason}: ${message}`);
  const edit = () => {
    const stored = api.objects.get(PATH);
    tables.put(api.put(PATH, { ...stored, metadata: { ...stored?.metadata, generation: 2 } }) as unknown as LiveTable);
  };
  const recreate = () => {
    const { metadata, spec } = api.objects.get(PATH) ?? created;
    api.objects.delete(PATH);
    tables.put(api.put(PATH, { metadata: { ...metadata, uid: "other" }, spec }) as unknown as LiveTable);
  };
  return { api, tables, clusters, edit, recreate, world, reported, known, events, messages, step, said, now, clock };
}

test("a PikaTable reports an unexpected error of a step as Failed", async () => {
  const { world, step, said, clock } = scene();
  await step();
  clock.advance(10_000);
  world.refusal = new Error("unexpected");
  await expect(step()).rejects.toThrow("unexpected");
  expect(said()).toEqual(["Reconciling Failed: unexpected"]);
});

test("a PikaTable that is recreated during a reconcile gets nothing of its predecessor", async () => {
  const { world, recreate, step, now, reported } = scene();
  world.onPoll = recreate;
  expect([await step(), now()?.metadata.uid, now()?.status, reported]).toEqual([0, "other", undefined, []]);
});

describe("a table that a manager refuses", () => {
  test("reports the refusal, is retried every ten seconds, and becomes Stalled after the progress deadline", async () => {
    const { world, reported, events, step, said, clock } = scene();
    world.refusal = FULL;
    await step();
    expect(reported).toEqual(["put orders after 1 statuses"]);
    expect(said()).toEqual(["Reconciling Applying: sending the spec to the managers"]);
    await step();
    const full = `EtcdUnavailable: ${FULL.message}`;
    expect(said()).toEqual([`Reconciling ${full}`]);
    const startMs = clock.monotonicMs();
    // A refused table is requeued less often than one that is still being applied, or one that is idle.
    for (let i = 0; i < 50; i++) expect(await step()).toBe(10_000);
    expect(said()).toEqual([`Reconciling ${full}`]);
    clock.advance(600_000 - (clock.monotonicMs() - startMs));
    await step();
    expect(said()).toEqual([`Stalled ${full}`]);
    expect(events).toEqual(["EtcdUnavailable"]);
    world.refusal = undefined;
    await step();
    expect(said()).toEqual(["Stalled Applying: sending the spec to the managers"]);
  });

  test("reports the manager's error code as its reason", async () => {
    const { world, step, said } = scene();
    world.refusal = OLD;
    await step();
    await step();
    expect(said()).toEqual([`Reconciling GenerationTooOld: ${OLD.message}`]);
  });

  test("gets a status update for each edit before the edited spec is sent to the manager", async () => {
    const { edit, world, reported, step, said, now } = scene();
    world.refusal = OLD;
    await step();
    await step();
    edit();
    await step();
    expect(reported.at(-1)).toBe("put orders after 3 statuses");
    expect(now()?.status?.observedGeneration).toBe(2);
    expect(said()).toEqual(["Reconciling Applying: sending the spec to the managers"]);
    await step();
    expect(said()).toEqual([`Reconciling GenerationTooOld: ${OLD.message}`]);
  });

  test("is not sent to the manager until its status write has succeeded", async () => {
    const { api, reported, step } = scene();
    // Another client changes the PikaTable just before each status write, which makes that write conflict.
    api.before = ({ path }) => {
      if (path.includes("/status")) api.put(PATH, api.objects.get(PATH) ?? {});
    };
    await step();
    expect(reported).toEqual([]);
  });

  test("the reconciler rethrows its own TypeError instead of reporting it as the manager's refusal", async () => {
    const { world, step } = scene();
    world.refusal = new TypeError("undefined is not a function");
    await expect(step()).rejects.toThrow(TypeError);
  });
});

test("quota and user changes each emit one event, and only after the managers have accepted them", async () => {
  const it = scene();
  const base = {
    slots: 4,
    replicas: null,
    consistency: "Asynchronous",
    clientRouting: "Forward",
    passwordHashes: [],
    access: "Open",
  };
  const table = {
    name: "orders",
    owner: it.now()?.metadata.uid,
    generation: 1,
    spec: { ...base, quota: { maxOpsPerSecond: 9 } },
    replicas: 2,
    slots: { total: 4, withLeader: 4, underReplicated: 0, lost: 0 },
    keys: 0,
    bytes: 0,
    isReady: true,
    findings: [],
  } as unknown as TableReply;
  const changes = () => it.messages.filter((text) => /^\w+Changed/.test(text));
  it.known[0] = { ...table, spec: { ...table.spec, users: [{ name: "old", rules: "on", passwordHashes: ["1"] }] } };
  it.world.refusal = FULL;
  await it.step();
  expect(changes()).toEqual([]);
  it.world.refusal = undefined;
  await it.step();
  it.known[0] = { ...table, spec: base, dynamicUsers: ["job"] } as TableReply;
  for (let i = 0; i < 4; i++) await it.step();
  expect(changes()).toEqual([
    "QuotaChanged: maxOpsPerSecond changed from 9 to unlimited",
    "UsersChanged: removed user old",
    "UsersChanged: ACL SETUSER users: added user job",
  ]);
});

describe("a table that is being deleted with its data", () => {
  const ending = {
    metadata: { deletionTimestamp: "2026-01-02T03:04:00Z", finalizers: [TABLE_FINALIZER] },
    spec: { deletionPolicy: "Delete" },
  };
  const mine = ({ now }: ReturnType<typeof scene>) =>
    ({ name: "orders", owner: now()?.metadata.uid, generation: 1 }) as TableReply;

  test("reports a manager's refusal, and loses its finalizer once the deletion succeeds", async () => {
    const it = scene(ending);
    it.known.push(mine(it));
    it.world.refusal = FULL;
    for (let i = 0; i < 20; i++) expect(await it.step()).toBeLessThanOrEqual(10_000);
    expect(it.said()).toEqual([`Reconciling EtcdUnavailable: ${FULL.message}`]);
    expect(it.now()?.metadata.finalizers).toEqual([TABLE_FINALIZER]);
    it.world.refusal = undefined;
    await it.step();
    expect(it.now()?.metadata.finalizers).toEqual([]);
  });

  test("loses its finalizer if the manager has already deleted the table", async () => {
    const it = scene(ending);
    it.known.push(mine(it));
    it.world.refusal = new OperatingError("NotFound", "there is no table orders");
    await it.step();
    expect(it.now()?.metadata.finalizers).toEqual([]);
  });

  test("keeps its finalizer while the managers serve another cluster's metadata", async () => {
    const it = scene(ending);
    const cluster = it.clusters.byKey("team/demo") as LiveCluster;
    it.clusters.put({ ...cluster, status: { ...cluster.status, clusterID: "another" } });
    await it.step();
    expect(it.now()?.metadata.finalizers).toEqual([TABLE_FINALIZER]);
    expect(it.said()).toEqual([expect.stringContaining("the metadata belong to another cluster")]);
    it.clusters.put(cluster);
    it.known.push(mine(it));
    await it.step();
    expect(it.reported).toEqual([expect.stringMatching(/^delete orders/)]);
    expect(it.now()?.metadata.finalizers).toEqual([]);
  });

  test("keeps its data if the policy changes to Retain while the operator waits for the managers", async () => {
    const it = scene(ending);
    it.known.push(mine(it));
    it.api.before = ({ verb, path }) => {
      const stored = it.api.objects.get(PATH);
      if (verb !== "get" || !path.startsWith(PATH) || stored?.metadata.generation !== 1) return;
      const spec = { ...(stored.spec as object), deletionPolicy: "Retain" };
      it.api.put(PATH, { ...stored, metadata: { ...stored.metadata, generation: 2 }, spec });
    };
    for (let i = 0; i < 3; i++) await it.step();
    expect(it.reported).toEqual([]);
    expect(it.now()?.metadata.finalizers).toEqual([]);
  });

  test("does not delete the data if another PikaTable names the same table, even one that is not cached yet", async () => {
    const it = scene(ending);
    it.known.push({ ...mine(it), spec: { slots: 4 } } as TableReply);
    const spec = { clusterRef: { name: "demo" }, tableName: "orders", slots: 4 };
    it.api.put(`${PATH}-renamed`, { metadata: { namespace: "team", name: "orders-renamed" }, spec });
    await it.step();
    expect(it.reported).toEqual([]);
    expect(it.events).toEqual(["TableRetained"]);
    expect(it.now()?.metadata.finalizers).toEqual([]);
  });

  test("is not adopted, without its password, by a PikaTable of another name that follows at once", async () => {
    const it = scene(ending);
    const stored = { ...tableWith({ total: 4, withLeader: 4, underReplicated: 0, lost: 0 }), ...mine(it) };
    it.known.push(stored);
    await it.step();
    it.tables.remove(it.now() as LiveTable);
    const metadata = { namespace: "team", name: "orders-renamed", generation: 1 };
    const spec = { clusterRef: { name: "demo" }, tableName: "orders", slots: 4 };
    it.tables.put(it.api.put(`${PATH}-renamed`, { metadata, spec }) as unknown as LiveTable);
    // The shared poll still lists the table.
    await it.step("orders-renamed");
    expect(it.reported).toEqual([expect.stringMatching(/^delete orders/)]);
  });

  test("loses its finalizer at once with Retain, even if its spec has unknown fields", async () => {
    const it = scene({ ...ending, spec: { deletionPolicy: "Retain", later: "soon" } });
    await it.step();
    expect([it.now()?.metadata.finalizers, it.reported]).toEqual([[], []]);
  });

  test("gets its finalizer even if `deletionPolicy: Delete` is set while no manager is reachable", async () => {
    const status = { slots: { total: 4, withLeader: 4, underReplicated: 0, migrating: 0, summary: "4/4" } };
    const held = async (over: object) => {
      const it = scene({ spec: ending.spec, suspend: true, ...over });
      await it.step();
      return it.now()?.metadata.finalizers;
    };
    expect(await held({ status })).toEqual([TABLE_FINALIZER]);
    expect(await held({})).toBeUndefined();
  });

  test("keeps its finalizer and reports Suspended while the cluster is suspended", async () => {
    const it = scene({ ...ending, suspend: true });
    expect(await it.step()).toBeUndefined();
    expect(it.said()).toEqual(["Reconciling Suspended: its PikaCluster is suspended"]);
    // A suspension may last for any length of time, so the table never becomes Stalled.
    it.clock.advance(3_600_000);
    expect(await it.step()).toBeUndefined();
    expect(it.said()).toEqual(["Reconciling Suspended: its PikaCluster is suspended"]);
    expect(it.now()?.metadata.finalizers).toEqual([TABLE_FINALIZER]);
  });
});

test("a PikaTable keeps its other conditions while the operator may not list PikaClusters", async () => {
  const kept = [
    { type: "Available", status: "True", reason: "AllSlotsLed" },
    { type: "ReplicationHealthy", status: "False", reason: "ReplicasBehind" },
    { type: "ReadOnly", status: "True", reason: "WritesStopped" },
  ].map((condition) => ({ ...condition, message: "", lastTransitionTime: "2026-01-01T00:00:00Z" }));
  const [available, replication, readOnly] = kept;
  const ready = { type: "Ready", status: "True", reason: "Ready", message: "" };
  const { clusters, events, step, now } = scene({ status: { conditions: [ready, ...kept] } });
  clusters.forbid("the role is missing");
  await step();
  await step();
  expect(now()?.status?.conditions).toMatchObject([
    available,
    readOnly,
    { type: "Ready", status: "False", reason: "Forbidden" },
    { type: "Reconciling", reason: "Forbidden" },
    replication,
  ]);
  expect(events).toEqual(["Forbidden"]);
});
