/**
 * Tests volume replacement while clients write: the volumes of nodes and etcd move to another StorageClass, and then the nodes'
 * volumes shrink. The operator has the chart's default RBAC permissions. `make test-long PART=kube-volumes` runs this file.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import type { ClusterStatus } from "../../operator/controllers/core/cluster-observation.ts";
import { hasCluster } from "../kube/cluster/needs.ts";
import { replacing } from "../kube/ground/manifests.ts";
import type { ClientPod } from "../kube/stage/client-pod.ts";
import { type OwnStage, Stage } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";
import { KubectlPlugin } from "../support/operator/kubectl-plugin.ts";

const apiVersion = "pika.io/v1alpha1";
const TABLES = {
  default: { replicas: 1, leaders: "Spread" },
  together: { replicas: 2, leaders: "Together" },
  consistent: { replicas: 3, leaders: "Spread", consistency: "Consistent" },
};
const SLOTS = 4;
const NODES = {
  storage: { size: "512Mi", maxSize: "1Gi" },
  // A volume of the class `sized` is a tmpfs, whose files count towards the container's memory limit.
  podTemplate: { resources: { limits: { memory: "1Gi" } } },
  config: { diskWatermarkBytes: "8Mi", segmentBytes: "2Mi", followerLogBytes: "8Mi", cacheBytes: "16Mi" },
};
/** Matches ioredis's errors for a command that was in flight when its connection closed, or was sent before the reconnect. */
const CLOSED_CONNECTION = /Connection is closed|max retries per request|Stream isn't writeable/;
const POLL_MS = 500;
const TIMEOUT_MS = 30 * 60_000;
const clock = new SystemClock();

function say(text: string): void {
  process.stdout.write(`${Math.round(process.uptime())} s: ${text}\n`);
}

describe.runIf(hasCluster("the replacement of volumes"))("replacing volumes", () => {
  let stage: OwnStage;
  let place: StageNamespace;
  let client: ClientPod;
  let plugin: KubectlPlugin;
  let generation = 1;
  /** The observed cluster statuses in which a slot had fewer in-sync replicas than its table declares. */
  const weak = new Set<string>();

  async function edit(spec: object): Promise<void> {
    await place.edit("demo", spec);
    generation++;
  }

  /**
   * Prints each new reason and message of the Ready condition until one matches `wanted`.
   * Each new message restarts the timeout.
   */
  async function follow(wanted: RegExp): Promise<void> {
    for (let last = ""; !wanted.test(last); say(last)) {
      last = await place.wait(`a step after "${last}"`, async () => {
        await delay(clock, POLL_MS);
        const { observedGeneration, conditions, slots } = (await place.status("demo")) as ClusterStatus;
        const ready = conditions?.find(({ type }) => type === "Ready");
        const text = `${ready?.reason}: ${ready?.message}`;
        if (slots?.underReplicated) weak.add(`${JSON.stringify(slots)} at ${text}`);
        return observedGeneration === generation && text !== last ? text : undefined;
      });
    }
  }

  async function expectVolumes(nodeSize: string): Promise<void> {
    const format = "jsonpath={range .items[*]}{.spec.storageClassName}/{.status.capacity.storage} {end}";
    const volumes = await place.kubectl(["get", "pvc", "-o", format]);
    expect(volumes).toBe("sized/2Gi ".repeat(3) + `sized/${nodeSize} `.repeat(3));
  }

  /** Lists the pods of the nodes and of etcd, each with its machine. */
  async function listMachines(): Promise<string[]> {
    const pods = [...(await place.pods("node")), ...(await place.pods("etcd"))];
    return pods.map(({ metadata, spec }) => `${metadata.name} on ${spec.nodeName}`).sort();
  }

  beforeAll(async () => {
    stage = await Stage.openInstalled();
    plugin = new KubectlPlugin(stage.kubeconfig);
    place = await new StageNamespace(stage, "shop").create();
    await place.apply(
      { apiVersion, kind: "PikaCluster", metadata: { name: "demo" }, spec: { nodes: NODES } },
      ...Object.entries(TABLES).map(([name, table]) => {
        const spec = { clusterRef: { name: "demo" }, slots: SLOTS, access: "Open", ...table };
        return { apiVersion, kind: "PikaTable", metadata: { name }, spec };
      }),
    );
    [client] = await Promise.all([place.client("demo"), place.ready("demo", Object.keys(TABLES))]);
    await place.reachable("demo");
  });
  afterAll(async () => {
    await plugin?.close();
    await stage?.stop();
  });

  test("the status reports a nonexistent StorageClass, and all pods and PVCs are unchanged after the edit is reverted", async () => {
    const listUids = () => place.kubectl(["get", "pods,pvc", "-o", "jsonpath={.items[*].metadata.uid}"]);
    const before = await listUids();
    await edit({ nodes: replacing("nosuch", "512Mi") });
    await follow(/^WaitingForVolumes: .*StorageClass "nosuch" does not exist/);
    expect.soft(await place.kubectl(["get", "pikacluster"])).toMatch(/REPLACED\n.* 0\/3\n/);
    expect.soft((await plugin.run(["-n", place.name, "status"])).stdout).toMatch(/0\/3\s+volumes\s+are\s+replaced/);
    await edit({ nodes: { storage: { storageClassName: null, replaceWith: null } } });
    await follow(/^Ready/);
    expect(await listUids()).toBe(before);
  });

  test("moving to another StorageClass and a smaller size loses no write and no replica, and each pod keeps its machine", {
    timeout: TIMEOUT_MS,
  }, async () => {
    const loads = [];
    for (const table of Object.keys(TABLES))
      loads.push(
        await client.load(table, { table, writers: 2, restMs: 100, timeoutMs: 30_000, seconds: TIMEOUT_MS / 1000 }),
      );
    weak.clear();
    const machines = await listMachines();
    await edit({ nodes: replacing("sized", "512Mi"), etcd: { managed: replacing("sized", "2Gi") } });
    await follow(/^Ready/);
    await expectVolumes("512Mi");
    expect.soft(await listMachines()).toEqual(machines);
    await edit({ nodes: replacing("sized", "256Mi") });
    await follow(/^Ready/);
    await expectVolumes("256Mi");
    expect.soft(await listMachines()).toEqual(machines);

    for (const load of loads) {
      const report = await load.stop();
      say(JSON.stringify(report));
      expect(report.operations).toBeGreaterThan(0);
      expect.soft(report.errorReplies).toEqual({});
      expect.soft(Object.keys(report.errors).filter((kind) => !CLOSED_CONNECTION.test(kind))).toEqual([]);
      expect.soft(await client.faults(report, { table: report.run })).toEqual([]);
    }
    expect([...weak]).toEqual([]);
  });
});
