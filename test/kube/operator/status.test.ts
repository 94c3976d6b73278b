/**
 * Tests the operator of a running cluster on a real API server: the settings that it applies without a restart, and the statuses
 * and events that it writes. It must write neither while the cluster is idle or under a steady client load.
 */

import { createHash } from "node:crypto";
import { beforeEach, describe, expect, test } from "vitest";
import { OperatingError } from "../../../node/base/errors.ts";
import type { NodeLoad, StatusReply } from "../../../node/meta/api/manager-api.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import type { ManagerPort } from "../../../operator/controllers/manager-port.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import {
  conditionOf,
  type Manifest,
  type OperatorPlace,
  type RunningOperator,
  readSpreadQuickstart,
} from "../ground/operator-ground.ts";

interface KubeEvent extends KubeObject {
  readonly regarding: { readonly kind: string; readonly name: string };
  readonly reason: string;
  readonly note: string;
}

const sha256 = (text: string) => createHash("sha256").update(text).digest("hex");
const base64 = (text: string) => Buffer.from(text).toString("base64");

describe.runIf(hasControlPlane())("the operator of a running cluster", () => {
  const ground = useGround();
  let place: OperatorPlace;
  let operator: RunningOperator;
  let areManagersDown = false;
  /** Whether to simulate a newly elected manager that has not heard from any node yet. */
  let isSettling = false;
  let failedPolls = 0;
  const unknown = (reply: StatusReply): StatusReply => ({
    ...reply,
    nodes: { ...reply.nodes, alive: 0, ready: 0 },
    tables: { ...reply.tables, ready: 0 },
    slots: { ...reply.slots, withLeader: 0, underReplicated: reply.slots.total },
    isReady: false,
    isSettling: true,
  });
  const wrapManager = (port: ManagerPort): ManagerPort =>
    new Proxy(port, {
      get: (target, name) => {
        const value: unknown = Reflect.get(target, name, target);
        if (typeof value !== "function") return value;
        const call = value.bind(target) as (...input: unknown[]) => unknown;
        if (isSettling && name === "status") {
          failedPolls++;
          return async () => unknown(await target.status());
        }
        if (!areManagersDown || name === "close") return call;
        if (name === "status") failedPolls++;
        return () => Promise.reject(new OperatingError("ManagerUnavailable", "no manager answered (in this test)"));
      },
    });
  beforeEach(async () => {
    place = await ground.place({ isPatient: true });
    areManagersDown = false;
    isSettling = false;
    operator = await place.operator({ wrapManager });
    await place.apply(readSpreadQuickstart());
    for (const table of ["default", "orders"]) await place.ready("pikatables", table);
    await place.ready("pikaclusters", "demo");
  }, 120_000);

  const topologies = (): readonly Topology[] =>
    [...place.kubelet.topologies().values()].filter((topology) => topology !== undefined);
  const edit = (spec: object): Promise<void> => place.edit("pikaclusters", "demo", { spec });
  /** Returns the StatefulSets' generations and the pods' UIDs. A pod restart or a rollout changes the result. */
  const workloads = async (): Promise<string[]> => {
    const sets = await place.list<KubeObject & { readonly metadata: { readonly generation: number } }>(
      "apps/v1",
      "statefulsets",
    );
    const pods = await place.list("v1", "pods");
    return [
      ...sets.map(({ metadata }) => `${metadata.name} ${metadata.generation}`),
      ...pods.map(({ metadata }) => `${metadata.name} ${metadata.uid}`),
    ].sort();
  };
  const waitForPolls = async (count: number): Promise<void> => {
    const before = operator.polls();
    await waitFor(() => operator.polls() >= before + count, { timeoutMs: 60_000, what: `${count} more polls` });
  };
  /** Returns the operator's writes except for events, which it sends with a delay. */
  const writes = () => operator.writes().filter((write) => !write.includes("/events"));

  test("applies a live option to all nodes without restarting a pod, even across an operator restart", async () => {
    const before = await workloads();
    await edit({ nodes: { config: { maxClients: 500, fsync: "always" } } });
    const applied = await place.ready("pikaclusters", "demo");
    expect(topologies().map(({ nodeConfig }) => nodeConfig)).toEqual(
      Array(3).fill({ tlsMode: "preferred", fsync: "always", maxClients: "500" }),
    );
    expect(conditionOf(applied, "Updating")).toBeUndefined();
    expect(applied.status).toMatchObject({ nodes: { updated: 3 } });
    await operator.stop();
    await edit({ nodes: { config: { maxClients: null, fsync: "no" } } });
    operator = await place.operator();
    await place.ready("pikaclusters", "demo");
    expect(topologies().map(({ nodeConfig }) => nodeConfig)).toEqual(
      Array(3).fill({ tlsMode: "preferred", fsync: "no" }),
    );
    expect(await workloads()).toEqual(before);
  }, 200_000);

  test("applies nodes.config to existing and added nodes, and keeps the old value if a new one is invalid", async () => {
    await edit({ nodes: { replicas: 4, config: { idleSeconds: 60 } } });
    await place.ready("pikaclusters", "demo");
    expect(topologies().map(({ nodeConfig }) => nodeConfig)).toEqual(
      Array(4).fill({ tlsMode: "preferred", idleSeconds: "60" }),
    );
    await edit({ nodes: { config: { idleSeconds: -1 } } });
    const refused = await place.until("pikaclusters", "demo", {
      type: "Stalled",
      status: "True",
      reason: "InvalidSpec",
    });
    expect(conditionOf(refused, "Stalled")?.message).toContain(
      "spec.nodes.config.idleSeconds is -1; allowed is a whole number from 0",
    );
    expect(topologies().map(({ nodeConfig }) => nodeConfig)).toEqual(
      Array(4).fill({ tlsMode: "preferred", idleSeconds: "60" }),
    );
    await edit({ nodes: { config: { idleSeconds: null } } });
    await place.ready("pikaclusters", "demo");
    expect(topologies().map(({ nodeConfig }) => nodeConfig)).toEqual(Array(4).fill({ tlsMode: "preferred" }));
  }, 200_000);

  test("applies a new admin password and a new table password without restarting the nodes", async () => {
    const before = await workloads();
    const hashes = () =>
      topologies().map(({ adminPasswordHashes, tables }) => [
        ...adminPasswordHashes,
        ...[...tables.values()].flatMap(({ passwordHashes }) => passwordHashes),
      ]);
    await place.api.patch(place.path("v1", "secrets", "demo-admin"), { data: { password: base64("new admin") } });
    await place.api.patch(place.path("v1", "secrets", "orders-password"), { data: { password: base64("new orders") } });
    const expected = Array(3).fill([sha256("new admin"), sha256("new orders")]);
    const isTaken = () => JSON.stringify(hashes()) === JSON.stringify(expected);
    await waitFor(isTaken, { what: "nodes to take the new passwords" }).catch((error: Error) => {
      throw new Error(`${error.message} (${expected[0]}): they have ${JSON.stringify(hashes())}`);
    });
    const applied = await place.until("pikaclusters", "demo", { type: "CredentialsApplied", status: "True" });
    expect(conditionOf(applied, "CredentialsApplied")).toMatchObject({ reason: "Applied" });
    await place.ready("pikatables", "orders");
    expect(await workloads()).toEqual(before);
  }, 120_000);

  test("reports rounded storage usage, and writes no status while usage changes little or not at all", async () => {
    let round = 0;
    let [keys, tableBytes, diskBytes] = [100_000, 50_000_000, 1];
    const load = (topology: Topology | undefined): Partial<NodeLoad> => {
      round++;
      const ids = [...(topology?.tables.keys() ?? [])];
      return {
        opsPerSecond: 1000 * round,
        connectedClients: round,
        diskBytes,
        tables: ids.map((id) => [id, keys + (round % 1000), tableBytes + round]),
      };
    };
    const usages = async () => {
      const cluster = await place.custom("pikaclusters", "demo");
      const table = await place.custom("pikatables", "orders");
      return { ...cluster.status, ...table.status } as Readonly<Record<string, unknown>>;
    };
    expect(await usages()).toMatchObject({ storageBytes: 3, keys: 0, bytes: 0, usageTime: expect.any(String) });
    place.kubelet.load = load;
    const isReported = async (name: string) => Number((await place.custom("pikatables", name)).status?.keys) > 0;
    await waitFor(async () => (await isReported("default")) && (await isReported("orders")), {
      what: "the first data to be reported",
    });
    // The cluster may have become Ready before it had tables. Its status is updated after theirs, so wait for the table counts.
    const tableCounts = async () => (await place.custom("pikaclusters", "demo")).status?.tables;
    await expect.poll(tableCounts).toEqual({ total: 2, ready: 2 });
    await place.ready("pikaclusters", "demo");
    const reported = await usages();
    const before = writes().length;
    const versions = async () => {
      const objects = [
        await place.custom("pikaclusters", "demo"),
        ...(await Promise.all(["default", "orders"].map((name) => place.custom("pikatables", name)))),
      ];
      return objects.map(({ metadata }) => metadata.resourceVersion);
    };
    const known = await versions();
    await waitForPolls(3);
    expect(round).toBeGreaterThan(20);
    expect(writes().slice(before)).toEqual([]);
    expect(await versions()).toEqual(known);
    expect(await usages()).toEqual(reported);
    [keys, tableBytes, diskBytes] = [300_000, 400_000_000, 1e9];
    await waitFor(async () => (await usages()).keys === 900_000, { timeoutMs: 60_000, what: "the new number of keys" });
    await waitFor(async () => (await usages()).storageSize === "2.8GiB", {
      timeoutMs: 60_000,
      what: "the new disk use",
    });
    expect(await usages()).toMatchObject({ bytes: 1_200_000_000, size: "1.1GiB" });
  }, 120_000);

  test("reports unreachable managers only after the outage has lasted a few seconds", async () => {
    await waitForPolls(2);
    const written = writes();
    areManagersDown = true;
    await waitFor(() => failedPolls >= 3, { timeoutMs: 60_000, what: "failed polls" });
    areManagersDown = false;
    await waitForPolls(2);
    expect(writes()).toEqual(written);
    areManagersDown = true;
    const lost = { type: "Ready", status: "False", reason: "ManagerUnavailable" } as const;
    await place.until("pikaclusters", "demo", lost);
    await place.until("pikatables", "orders", lost);
    areManagersDown = false;
    await place.ready("pikaclusters", "demo");
    await place.ready("pikatables", "orders");
    areManagersDown = true;
    await edit({ nodes: { config: { idleSeconds: 60 } } });
    const edited = await place.until("pikaclusters", "demo", lost);
    expect(edited.status?.observedGeneration).toBe(edited.metadata.generation);
  }, 200_000);

  test("writes no status based on a newly elected manager that has not heard from the nodes yet", async () => {
    await waitForPolls(2);
    const bad = async () => {
      const events = await place.list<KubeEvent>("events.k8s.io/v1", "events");
      return events.filter(({ reason }) => /Unavailable|WithoutLeader|Behind|WaitingForNodes|Risk/.test(reason)).length;
    };
    const [written, reportedBad, before] = [writes(), await bad(), failedPolls];
    isSettling = true;
    await waitFor(() => failedPolls >= before + 5, { timeoutMs: 60_000, what: "failed polls" });
    isSettling = false;
    await waitForPolls(2);
    expect(writes()).toEqual(written);
    expect(await bad()).toBe(reportedBad);
  }, 120_000);

  test("shares one poll of the managers among all PikaTables", async () => {
    const tables = Array.from({ length: 20 }, (_, i): Manifest => {
      const spec = { clusterRef: { name: "demo" }, slots: 1, replicas: 1 };
      return { apiVersion: "pika.io/v1alpha1", kind: "PikaTable", metadata: { name: `t${i}` }, spec };
    });
    await place.apply(tables);
    for (const { metadata } of tables) await place.ready("pikatables", metadata.name);
    await place.ready("pikaclusters", "demo");
    const reconciles = async () => {
      const lines = (await operator.metrics.text()).split("\n");
      const counts = lines.filter((line) => /^controller_runtime_reconcile_total\{.*pikatable/.test(line));
      return counts.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
    };
    await waitForPolls(2);
    const [polls, tablesSeen] = [operator.polls(), await reconciles()];
    await waitForPolls(3);
    // This must be polled, because the tables of the operator's latest poll may still be reconciling.
    const isShared = async () => (await reconciles()) - tablesSeen > 10 * (operator.polls() - polls);
    await waitFor(isShared, { timeoutMs: 60_000, what: "a poll to serve more than ten tables" });
    const events = await place.list<KubeEvent>("events.k8s.io/v1", "events");
    const reported = (kind: string, name: string) =>
      events.filter(({ regarding }) => regarding.kind === kind && regarding.name === name).map(({ reason }) => reason);
    expect(reported("PikaCluster", "demo")).toEqual(expect.arrayContaining(["Created", "Ready"]));
    expect(reported("PikaTable", "orders")).toContain("Ready");
    expect(reported("PikaTable", "t7").filter((reason) => reason === "Ready")).toHaveLength(1);
  }, 200_000);
});
