/** Tests replica placement when several nodes share a machine, on a real API server and with the chart's RBAC permissions. */

import { afterEach, describe, expect, test } from "vitest";
import { hasHelm } from "../../chart/helm.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useLastingGround } from "../ground/ground-hooks.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import { conditionOf, readExample } from "../ground/operator-ground.ts";

const WAIT_MS = 120_000;

describe.runIf(hasControlPlane() && hasHelm())("nodes that share machines", { timeout: 3 * WAIT_MS }, () => {
  const ground = useLastingGround();
  const cleanUps: (() => Promise<unknown>)[] = [];
  afterEach(async () => {
    await ground.end();
    for (const cleanUp of cleanUps.splice(0)) await cleanUp();
  }, 60_000);

  /**
   * Starts the quickstart's cluster on one machine per entry of `zones`.
   * The pod with ordinal i runs on machine i % zones.length.
   */
  async function open(zones: readonly string[], readsNodes: boolean) {
    const place = await ground.place({ isPatient: true });
    const machines = zones.map((_, i) => `${place.namespace}-${i}`);
    for (const [i, name] of machines.entries()) {
      const metadata = { name, labels: { "topology.kubernetes.io/zone": zones[i] } };
      await place.api.post("/api/v1/nodes", {
        apiVersion: "v1",
        kind: "Node",
        metadata,
        spec: { unschedulable: true },
      });
      cleanUps.push(() => place.api.delete(`/api/v1/nodes/${name}`));
    }
    const machineOf = (pod = "") => machines[Number(pod.split("-").at(-1)) % machines.length];
    place.kubelet.machineOf = machineOf;
    const account = await OperatorAccount.create(place, { values: { "rbac.readNodes": readsNodes } });
    cleanUps.push(() => account.revoke());
    await place.operator({ credentials: account.credentials });
    await place.apply(readExample("quickstart.yaml"));
    await place.ready("pikaclusters", "demo");
    const untilSpread = (reason: string) =>
      waitFor(
        async () => {
          const found = conditionOf(await place.custom("pikaclusters", "demo"), "ReplicasSpread");
          return found?.reason === reason ? found : undefined;
        },
        { timeoutMs: WAIT_MS, what: `ReplicasSpread to be ${reason}` },
      );
    return { place, machineOf, untilSpread };
  }

  test("after scaling to five nodes on three machines, every slot survives the loss of any machine", async () => {
    const { place, machineOf, untilSpread } = await open(["a", "b", "c"], true);
    await place.edit("pikaclusters", "demo", { spec: { nodes: { replicas: 5 } } });
    const findSettled = async () => {
      const topology = place.kubelet.topologies().get("demo-nodes-4");
      const slots = [...(topology?.assignments.values() ?? [])].flat();
      const pods = slots.map(({ replicas }) => replicas.map(({ node }) => topology?.nodes.get(node)?.name));
      const isBalanced = conditionOf(await place.custom("pikaclusters", "demo"), "Balanced")?.status === "True";
      return isBalanced && new Set(pods.flat()).size === 5 && slots.every(({ move }) => !move) ? pods : undefined;
    };
    const pods = await waitFor(findSettled, { timeoutMs: WAIT_MS, what: "replicas on five nodes" });
    expect(pods.map((its) => new Set(its.map(machineOf)).size)).toEqual(Array(64 + 16).fill(2));
    expect(await untilSpread("AcrossZones")).toMatchObject({ status: "True" });
  });

  test("a cluster on one machine gets a TooFewMachines warning, even if the operator may not read Nodes", async () => {
    const { place, machineOf, untilSpread } = await open(["a"], false);
    const { status, message } = await untilSpread("TooFewMachines");
    expect([status, message]).toEqual(["False", expect.stringContaining(`share a machine (${machineOf("0")})`)]);
    const findEvent = async () =>
      (await place.list<KubeObject & { reason: string }>("events.k8s.io/v1", "events")).find(
        ({ reason }) => reason === "TooFewMachines",
      );
    expect(await waitFor(findEvent, { what: "a warning" })).toMatchObject({ type: "Warning" });
  });
});
