/**
 * Tests that a cluster recovers without any spec edit while clients write.
 * First its disks fill up, and then it permanently loses a machine. `make test-long PART=kube-automatic` runs this file.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { hasCluster } from "../kube/cluster/needs.ts";
import type { ClientPod, RunningLoad } from "../kube/stage/client-pod.ts";
import { type OwnStage, Stage, SYSTEM } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";

const MAX_SIZE = "432Mi";
const TABLE = { clusterRef: { name: "demo" }, access: "Open", slots: 16, replicas: 2, leaders: "Spread" };
const REPLICA_COUNT = TABLE.slots * TABLE.replicas;
const SPEC = {
  nodes: {
    replicas: 3,
    maxReplicas: 4,
    storage: { storageClassName: "sized", size: "192Mi", maxSize: MAX_SIZE },
    // A volume of the class `sized` is a tmpfs, whose files count towards the container's memory limit.
    podTemplate: { resources: { limits: { memory: "1Gi" } } },
    // The defaults of these options suit volumes of several gigabytes, so they are scaled down.
    config: { diskWatermarkBytes: "8Mi", segmentBytes: "2Mi", followerLogBytes: "8Mi", cacheBytes: "16Mi" },
  },
  failover: { replaceAfterSeconds: 15 },
};
/** The write load that fills the disks, at up to about 3 MB per second. */
const FILLING = { writers: 4, restMs: 10, paddingBytes: 8192, seconds: 900 };
const STEADY = { writers: 4, restMs: 50, seconds: 900 };

describe.runIf(hasCluster("growth and replacement without a person"))("automatic growth and replacement", () => {
  let stage: OwnStage;
  let place: StageNamespace;
  let client: ClientPod;
  let steady: RunningLoad;
  /** The machine that runs the operator and the client. The test never kills it. */
  let spared: string | undefined;
  const startMs = performance.now();

  function say(what: string, found: unknown): void {
    process.stdout.write(`${Math.round((performance.now() - startMs) / 1000)} s: ${what}: ${JSON.stringify(found)}\n`);
  }

  async function waitAndSay<T>(what: string, ask: () => Promise<T>): Promise<NonNullable<T>> {
    const found = await place.wait(what, ask);
    say(what, found);
    return found;
  }

  const event = (reason: string): Promise<readonly string[]> =>
    waitAndSay(`the event ${reason}`, async () => {
      const notes = await place.events("demo", reason);
      return notes.length > 0 ? notes : undefined;
    });

  const volumesAtLimit = (count: number): Promise<unknown> =>
    waitAndSay(`${count} volumes of ${MAX_SIZE}`, async () => {
      const claims = (await place.claims()).filter(({ metadata }) => metadata.name.includes("-nodes-"));
      const sizes = claims.map(({ status }) => status.capacity?.storage);
      if (sizes.length === count && sizes.every((size) => size === MAX_SIZE)) return sizes;
      throw new Error(`they have ${sizes}`);
    });

  const balanced = async (): Promise<void> =>
    say("the replicas of the nodes", await place.balanced("demo", { nodes: 4, replicas: REPLICA_COUNT }));

  async function stopAndCheck(load: RunningLoad) {
    const report = await load.stop();
    say(`the writers ${report.run}`, report);
    expect(report.operations).toBeGreaterThan(0);
    expect(Object.keys(report.errors).filter((kind) => /OOM|disk|space/i.test(kind))).toEqual([]);
    return report;
  }

  beforeAll(async () => {
    stage = await Stage.openInstalled(["rbac.replaceVolumes=true"]);
    place = await new StageNamespace(stage, "shop").create();
    await place.apply(
      { apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", metadata: { name: "demo" }, spec: SPEC },
      { apiVersion: "pika.io/v1alpha1", kind: "PikaTable", metadata: { name: "default" }, spec: TABLE },
    );
    spared = (await new StageNamespace(stage, SYSTEM).pods("operator"))[0]?.spec.nodeName;
    [client] = await Promise.all([place.client("demo", spared), place.ready("demo", ["default"])]);
    steady = await client.load("steady", STEADY);
    say(
      "the cluster is ready",
      (await place.pods("node")).map(({ spec }) => spec.nodeName),
    );
  });
  afterAll(() => stage?.stop());

  test("without any spec edit, filling disks cause volume growth and a scale-out, and a lost machine's node is replaced", async () => {
    const filling = await client.load("filling", FILLING);
    await volumesAtLimit(3);
    expect((await event("VolumeGrown")).join()).toMatch(/has used .* %/);
    expect(await event("NodesAdded")).toEqual([expect.stringMatching(/^3 → 4 nodes .* has used .* %/)]);
    await balanced();
    await volumesAtLimit(4);
    // The cluster has reached both `maxSize` and `maxReplicas`, so stop filling the disks. The steady writers continue.
    const filled = await stopAndCheck(filling);

    const machines = (await place.pods("node")).map(({ spec }) => spec.nodeName ?? "");
    const isAlone = (name: string) => machines.indexOf(name) === machines.lastIndexOf(name);
    const lost = machines.find((name) => name !== spared && isAlone(name));
    if (lost === undefined) throw new Error(`the nodes are on ${machines}, and the operator is on ${spared}`);
    await stage.cluster.loseNode(lost);
    await stage.kubectl(["delete", "node", lost]);
    say("the lost machine", lost);
    await event("ReplacingNode");
    await event("VolumeReplaced");
    await waitAndSay("four ready nodes on the other machines", async () => {
      const pods = await place.pods("node");
      const ready = pods.filter(({ spec, status }) => spec.nodeName !== lost && status.containerStatuses?.[0]?.ready);
      return ready.length === 4 ? ready.map(({ spec }) => spec.nodeName) : undefined;
    });
    await balanced();
    await volumesAtLimit(4);
    await place.ready("demo", ["default"]);
    expect((await place.events("demo", "MoveBlocked")).join()).not.toContain("retire");

    for (const report of [filled, await stopAndCheck(steady)]) expect(await client.faults(report)).toEqual([]);
    expect(await place.status("demo")).toMatchObject({
      observedGeneration: 1,
      nodes: { desired: 4, added: 1, ready: 4 },
      slots: { withLeader: TABLE.slots, underReplicated: 0 },
    });
    expect(await place.kubectl(["get", "pikacluster/demo", "-o", "jsonpath={.metadata.generation}"])).toBe("1");
  });
});
