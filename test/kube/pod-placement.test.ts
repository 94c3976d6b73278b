/** Tests where Kubernetes' real scheduler puts a pod that gets a new volume. It needs schedulable Nodes, and so its own control plane. */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { affinityOf } from "../../operator/resources/affinity.ts";
import { selectorOf } from "../../operator/resources/child-names.ts";
import { type Placement, withPlacement } from "../../operator/resources/pod-placement.ts";
import { waitFor } from "../support/wait-for.ts";
import { ControlPlane } from "./control-plane/control-plane.ts";
import { KubeApi } from "./control-plane/kube-api.ts";
import { hasOwnControlPlane } from "./control-plane/shared-control-plane.ts";

const PODS = "/api/v1/namespaces/default/pods";
const requesting = (amount: number) => [
  { name: "main", image: "localhost/main", resources: { requests: { cpu: `${amount}`, memory: `${amount}Gi` } } },
];

/** A machine's name starts with its zone. `wanted` has other work, so the scheduler's own scores are against it. */
interface Scene {
  readonly machines: readonly string[];
  readonly former: string;
  readonly taken: readonly string[];
  readonly spare?: string;
  readonly wanted: string;
}

describe.runIf(hasOwnControlPlane("the placement of pods"))("a pod with a new volume", { timeout: 60_000 }, () => {
  const plane = new ControlPlane({
    hasControllers: true,
    controllers: "serviceaccount-controller",
    // Nothing would remove the taint `not-ready` that this plugin gives a new Node.
    apiServerFlags: ["--disable-admission-plugins=TaintNodesByCondition,ServiceAccount"],
  });
  let api: KubeApi;
  let sceneCount = 0;
  beforeAll(async () => {
    await plane.start();
    api = new KubeApi(plane.kubeconfig);
  }, 90_000);
  afterAll(async () => {
    api?.close();
    await plane.stop();
  }, 60_000);

  async function addMachine(scene: string, name: string): Promise<void> {
    const labels = { scene, "kubernetes.io/hostname": name, "topology.kubernetes.io/zone": name.slice(0, -1) };
    const room = { cpu: "10", memory: "10Gi", pods: "10" };
    await api.post("/api/v1/nodes", { metadata: { name, labels }, status: { capacity: room, allocatable: room } });
  }

  test.each<[string, Scene]>([
    [
      "returns to its machine, although the spare node runs there",
      { machines: ["a1", "b1", "c1"], former: "a1", taken: ["b1", "c1"], spare: "a1", wanted: "a1" },
    ],
    [
      "stays in its zone if its machine is gone",
      { machines: ["a2", "b1", "b2", "c1"], former: "a1", taken: ["b1", "c1"], spare: "a2", wanted: "a2" },
    ],
    [
      "leaves its zone rather than share a machine",
      { machines: ["a2", "b1", "b2"], former: "a1", taken: ["a2", "b1"], spare: "b2", wanted: "b2" },
    ],
    [
      "leaves a shared machine for a free one",
      { machines: ["a1", "b1", "c1"], former: "a1", taken: ["a1", "b1"], spare: "c1", wanted: "c1" },
    ],
    [
      "keeps the counts even if all machines are shared",
      { machines: ["a1", "b1"], former: "a1", taken: ["a1", "b1", "b1"], spare: "a1", wanted: "a1" },
    ],
    ["shares a machine if no other fits", { machines: ["b1"], former: "a1", taken: ["b1"], wanted: "b1" }],
  ])("%s", async (_, { machines, former, taken, spare, wanted }) => {
    const scene = `s${sceneCount++}`;
    const at = (machine: string) => `${scene}-${machine}`;
    for (const machine of machines) await addMachine(scene, at(machine));
    const metadata = { generateName: scene, labels: selectorOf(scene, "node") };
    const affinity = affinityOf(scene, { role: "node", affinity: undefined });
    const spec = { nodeSelector: { scene }, affinity, containers: requesting(1) };
    for (const [index, machine] of [...(spare ? [spare] : []), ...taken].entries()) {
      const labels = { ...metadata.labels, "statefulset.kubernetes.io/pod-name": `pod-${index}` };
      await api.post(PODS, { metadata: { ...metadata, labels }, spec: { ...spec, nodeName: at(machine) } });
    }
    await api.post(PODS, {
      metadata: { generateName: scene },
      spec: { nodeName: at(wanted), containers: requesting(6) },
    });

    const placement: Placement = {
      pod: scene,
      machine: at(former),
      zone: at(former).slice(0, -1),
      taken: taken.map(at),
      spare: spare && "pod-0",
    };
    await api.post(PODS, withPlacement({ metadata: { name: scene, labels: metadata.labels }, spec }, placement));
    const readMachine = async () => (await api.get<{ spec: { nodeName?: string } }>(`${PODS}/${scene}`)).spec.nodeName;
    expect(await waitFor(readMachine, { timeoutMs: 50_000, what: "the scheduler" })).toBe(at(wanted));
  });
});
