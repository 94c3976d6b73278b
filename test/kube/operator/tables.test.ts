/** Tests PikaTables on a real API server: creation in any order, changes, conflicts, and deletion with or without their data. */

import { randomBytes } from "node:crypto";
import { statfs, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { Redis } from "ioredis";
import { beforeEach, describe, expect, onTestFinished, test } from "vitest";
import type { ManagerPort } from "../../../operator/controllers/manager-port.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { canRun } from "../../support/not-run.ts";
import { ProcessCluster } from "../../support/processes/process-cluster.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { pikaCluster, pikaTable } from "../ground/manifests.ts";
import {
  type Custom,
  conditionOf,
  type Manifest,
  type OperatorPlace,
  type RunningOperator,
} from "../ground/operator-ground.ts";

const apiVersion = "pika.io/v1alpha1";
/** The highest `diskWatermarkBytes` that a node accepts. With it, any disk below 1 TiB counts as full. */
const WATERMARK_BYTES = 2 ** 40;
const table = (name: string, spec: object = {}): Manifest => pikaTable(name, { slots: 4, ...spec });
const cluster: Manifest = pikaCluster("demo", { nodes: { replicas: 2 } });

describe.runIf(hasControlPlane())("PikaTables", () => {
  const ground = useGround();
  let place: OperatorPlace;
  let operator: RunningOperator;
  beforeEach(async () => {
    place = await ground.place();
    operator = await place.operator();
  });

  const askManager = async <T>(question: (client: ManagerClient) => Promise<T>): Promise<T> => {
    const { data } = await place.api.get<{ data: { secret: string } }>(place.path("v1", "secrets", "demo-secret"));
    const client = place.kubelet.connect("demo", Buffer.from(data.secret, "base64").toString());
    return await question(client).finally(() => client.close());
  };
  const tables = () => askManager((client) => client.tables());
  const tablesOf = async (): Promise<string[]> => (await tables()).map(({ name }) => name).sort();
  const until = (name: string, type: string, reason: string) =>
    place.until("pikatables", name, { type, status: "True", reason });
  const remove = (name: string): Promise<void> => place.api.delete(place.path(apiVersion, "pikatables", name));

  test("wait for their cluster and their Secret, and are reconciled when those appear", async () => {
    await place.apply([table("early", { passwordSecretRef: { name: "p", key: "k" } })]);
    await until("early", "Reconciling", "ClusterNotFound");
    await place.apply([cluster]);
    await until("early", "Reconciling", "SecretNotFound");
    const data = { k: Buffer.from("secret").toString("base64") };
    await place.api.post(place.path("v1", "secrets"), {
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name: "p" },
      data,
    });
    const ready = await place.ready("pikatables", "early");
    expect(ready.status).toMatchObject({ replicas: 2, slots: { summary: "4/4" } });
  }, 90_000);

  test("can use failover settings and minInSyncReplicas right away in a new cluster", async () => {
    const spec = { nodes: { replicas: 2 }, failover: { mode: "Manual" } };
    await place.apply([table("plain"), table("careful", { minInSyncReplicas: 1 }), { ...cluster, spec }]);
    expect(conditionOf(await place.ready("pikatables", "careful"), "AvailabilityAtRisk")?.reason).toBe(
      "NoSpareFollower",
    );
    expect(conditionOf(await place.ready("pikaclusters", "demo"), "FailoverEnabled")?.reason).toBe("Manual");
  }, 90_000);

  test("get Ready=Unknown before the table is sent to a manager", async () => {
    await operator.stop();
    const said: (string | undefined)[] = [];
    const wrapManager = (port: ManagerPort): ManagerPort =>
      new Proxy(port, {
        get: (target, name) => {
          const value: unknown = Reflect.get(target, name, target);
          if (typeof value !== "function") return value;
          return async (...input: unknown[]) => {
            if (name === "putTable") said.push(conditionOf(await place.custom("pikatables", "t"), "Ready")?.status);
            return value.apply(target, input);
          };
        },
      });
    operator = await place.operator({ wrapManager });
    await place.apply([cluster]);
    await place.ready("pikaclusters", "demo");
    await place.apply([table("t")]);
    await place.ready("pikatables", "t");
    expect(said[0]).toBe("Unknown");
  }, 90_000);

  test("are not Ready while an older PikaTable has the same tableName, or while the cluster has too few nodes", async () => {
    await place.apply([cluster, table("first", { tableName: "t" })]);
    await place.ready("pikatables", "first");
    await place.apply([table("second", { tableName: "t" }), table("wide", { replicas: 3 })]);
    await until("second", "Reconciling", "Conflict");
    await until("wide", "Reconciling", "InsufficientCapacity");
    await place.edit("pikaclusters", "demo", { spec: { nodes: { replicas: 3 } } });
    await place.ready("pikatables", "wide");
    await remove("first");
    await place.ready("pikatables", "second");
    expect(await tablesOf()).toEqual(["t", "wide"]);
  }, 90_000);

  test("with `leaders: Together` get an event when the disk of a real node process is nearly full", async ({
    skip,
  }) => {
    const { bavail, frsize } = await statfs(tmpdir());
    skip(!canRun("a node without room", bavail * frsize < WATERMARK_BYTES ? "" : "set TMPDIR to a disk below 1 TiB"));
    place.kubelet.hold("demo-nodes-0");
    await place.apply([
      { ...cluster, spec: { nodes: { replicas: 1 } } },
      table("default", { access: "Open", leaders: "Together" }),
    ]);
    const manager = await waitFor(() => place.kubelet.manager("demo"), { timeoutMs: 60_000 });
    const { data } = await place.api.get<{ data: { secret: string } }>(place.path("v1", "secrets", "demo-secret"));
    const processes = new ProcessCluster();
    onTestFinished(() => processes.remove());
    await writeFile(processes.secretFile, Buffer.from(data.secret, "base64"));
    const node = await processes.startNode({ name: "demo-nodes-0", managerUrl: manager.url });
    await node.process.says("node ready", 120_000);
    await place.ready("pikatables", "default");
    const redis = new Redis(node.port, "127.0.0.1");
    onTestFinished(() => redis.disconnect());
    await redis.set("key", randomBytes(1024 * 1024));
    await place.edit("pikaclusters", "demo", { spec: { nodes: { config: { diskWatermarkBytes: WATERMARK_BYTES } } } });
    await until("default", "NodeNearlyFull", "DiskNearlyFull");
    const events = () => place.list<KubeObject & { reason: string }>("events.k8s.io/v1", "events");
    expect(await waitFor(async () => (await events()).find(({ reason }) => reason === "DiskNearlyFull"))).toMatchObject(
      {
        type: "Warning",
        regarding: { kind: "PikaTable", name: "default" },
        note: expect.stringMatching(/^demo-nodes-0 leads all slots, and has used 100 % .*leaders: Spread$/),
      },
    );
  }, 120_000);

  test("apply changes of replicas and clientRouting", async () => {
    await place.apply([cluster, table("t", { replicas: 1 })]);
    const reported = async (replicas: number, routing: string) => {
      const { status } = await place.ready("pikatables", "t");
      expect(status).toMatchObject({ replicas, slots: { summary: "4/4", underReplicated: 0 } });
      const [found] = await tables();
      expect(found).toMatchObject({ replicas, isReady: true, spec: { replicas, clientRouting: routing } });
      // Surplus replicas are removed only after the remaining replicas have caught up.
      await waitFor(async () => {
        const nodes = await askManager((client) => client.nodes());
        return nodes.reduce((sum, node) => sum + node.replicas, 0) === 4 * replicas;
      });
    };
    await reported(1, "Forward");
    for (const [replicas, clientRouting] of [
      [2, "Forward"],
      [1, "Redirect"],
    ] as const) {
      await place.edit("pikatables", "t", { spec: { replicas, clientRouting } });
      await reported(replicas, clientRouting);
    }
    // Setting `tableName` later to the name that the table already has must keep the table. The quickstart sets this field.
    const [before] = await tables();
    await place.apply([table("t", { replicas: 1, clientRouting: "Redirect", tableName: "t" })]);
    await reported(1, "Redirect");
    expect((await tables()).map(({ id }) => id)).toEqual([before?.id]);
  }, 90_000);

  test("with `distribution: Range` get one slot per range, and adopt an existing table only if its split keys match", async () => {
    const ranges = (...splitKeys: string[]) => table("r", { distribution: "Range", splitKeys });
    await place.apply([cluster, ranges("g", "n")]);
    const { status } = await place.ready("pikatables", "r");
    expect(status).toMatchObject({ distribution: "Range", slots: { summary: "3/3" }, orderedKeys: {} });
    const [before] = await tables();
    expect(before?.spec).toMatchObject({ slots: 3, orderedKeys: true, splitKeys: ["g", "n"] });
    const replaceWith = async (manifest: Manifest) => {
      await remove("r");
      await waitFor(async () => (await place.list(apiVersion, "pikatables")).length === 0);
      await place.apply([manifest]);
    };
    await replaceWith(ranges("g", "m"));
    const refused = await until("r", "Stalled", "Immutable");
    expect(conditionOf(refused, "Stalled")?.message).toMatch(/^spec\.splitKeys: the existing table r has another key/);
    await replaceWith(ranges("g", "n"));
    const { metadata } = await place.ready("pikatables", "r");
    expect(await tables()).toMatchObject([{ id: before?.id, owner: metadata.uid }]);
  }, 90_000);

  test("keep or delete their data according to deletionPolicy, and adopt the kept data when they are recreated", async () => {
    const goes = { deletionPolicy: "Delete" };
    await place.apply([cluster, table("kept"), table("gone", goes), table("last", goes)]);
    for (const name of ["kept", "gone", "last"]) await place.ready("pikatables", name);
    const before = (await tables()).find(({ name }) => name === "kept");
    await remove("kept");
    await remove("gone");
    await waitFor(async () => (await place.list(apiVersion, "pikatables")).length === 1);
    expect(await tablesOf()).toEqual(["kept", "last"]);
    await place.apply([table("kept")]);
    const { metadata } = await place.ready("pikatables", "kept");
    const adopted = (await tables()).find(({ name }) => name === "kept");
    expect(adopted).toMatchObject({ id: before?.id, owner: metadata.uid });
    expect(adopted?.owner).not.toBe(before?.owner);

    const finalizersOf = async () => (await place.custom("pikatables", "last")).metadata.finalizers ?? [];
    const end = async () => {
      await place.api.delete(place.path(apiVersion, "pikaclusters", "demo"));
      await place.until("pikatables", "last", { type: "Ready", status: "False", reason: "ClusterNotFound" });
      expect(await finalizersOf()).toEqual([]);
    };
    expect(await finalizersOf()).toEqual(["pika.io/table"]);
    await end();
    await place.apply([cluster]);
    await place.ready("pikatables", "last");
    expect(await finalizersOf()).toEqual(["pika.io/table"]);
    await end();
    await operator.stop();
    await remove("last");
    await waitFor(async () => (await place.list(apiVersion, "pikatables")).length === 1);
  }, 120_000);

  test("with deletionPolicy Delete keep their finalizer while no manager answers", async () => {
    await place.apply([cluster, table("gone", { deletionPolicy: "Delete" })]);
    await place.ready("pikatables", "gone");
    await place.edit("pikaclusters", "demo", { spec: { suspend: true } });
    await until("gone", "Ready", "Suspended");
    // A table is Suspended at once, while the manager may still answer.
    await place.until("pikaclusters", "demo", { type: "Ready", status: "True", reason: "Suspended" });
    await waitFor(() => place.kubelet.manager("demo") === undefined);
    const isAtRest = ({ status }: Custom) => (status?.slots as { summary?: string } | undefined)?.summary === "0/4";
    await waitFor(async () => isAtRest(await place.custom("pikatables", "gone")));
    await remove("gone");
    expect((await until("gone", "Reconciling", "Suspended")).metadata.finalizers).toEqual(["pika.io/table"]);
    await place.edit("pikaclusters", "demo", { spec: { suspend: false } });
    await waitFor(async () => (await place.list(apiVersion, "pikatables")).length === 0, { timeoutMs: 60_000 });
    expect(await tablesOf()).toEqual([]);
  }, 120_000);
});
