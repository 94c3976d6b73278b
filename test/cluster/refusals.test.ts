/**
 * Tests pods and objects that Kubernetes refuses. The PikaCluster's status must name the object and the reason, and the cluster
 * must recover once the cause is removed. Each cause gets its own small cluster, and these run concurrently. The last test runs
 * alone, because it revokes a permission of the shared operator.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { hasCluster } from "../kube/cluster/needs.ts";
import { pikaCluster } from "../kube/ground/manifests.ts";
import { type OwnStage, Stage } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";

const ROLE = "/apis/rbac.authorization.k8s.io/v1/clusterroles/pika-system:pika-operator";

interface Role {
  readonly rules: readonly { readonly resources?: readonly string[] }[];
}

/** Returns a PikaCluster with one node, one manager and one etcd member, with `spec` merged in. */
function small(spec: { readonly nodes?: object; readonly [field: string]: unknown } = {}): object {
  const counts = { manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } };
  const nodes = { replicas: 1, ...spec.nodes };
  return pikaCluster("small", { ...counts, ...spec, nodes });
}

function quota(pods: number): object {
  return { apiVersion: "v1", kind: "ResourceQuota", metadata: { name: "few" }, spec: { hard: { pods: `${pods}` } } };
}

describe.runIf(hasCluster())("the status reports the cause, and the cluster recovers after the fix", () => {
  let stage: OwnStage;
  const open = (name: string): Promise<StageNamespace> => new StageNamespace(stage, name).create();

  beforeAll(async () => {
    stage = await Stage.openInstalled();
  });
  afterAll(() => stage?.stop());

  test.concurrent("when a ResourceQuota rejects all pods", async () => {
    const place = await open("no-pods");
    await place.apply(quota(0), small());
    const { message } = await place.until("small", { status: "Unknown", reason: "PodsRefused" });
    expect(message).toContain("StatefulSet small-etcd cannot create its pods");
    await place.kubectl(["delete", "resourcequota", "few"]);
    await place.ready("small");
  }, 480_000);

  test.concurrent("when a ResourceQuota rejects some pods", async () => {
    const place = await open("few-pods");
    await place.apply(quota(3), small({ nodes: { replicas: 2 } }));
    const { message } = await place.until("small", { status: "Unknown", reason: "PodsRefused" });
    expect(message).toContain("StatefulSet small-nodes cannot create its pods");
    await place.kubectl(["delete", "resourcequota", "few"]);
    await place.ready("small");
  }, 480_000);

  test.concurrent("when Pod Security rejects a pod", async () => {
    const place = await open("insecure");
    const volumes = [{ name: "host", hostPath: { path: "/etc" } }];
    await place.apply(small({ nodes: { podTemplate: { volumes } } }));
    const { message } = await place.until("small", { status: "Unknown", reason: "PodsRefused" });
    expect(message).toContain("StatefulSet small-nodes cannot create its pods");
    await place.edit("small", { nodes: { podTemplate: null } });
    await place.ready("small");
  }, 480_000);

  test.concurrent("when a pod is unschedulable", async () => {
    const place = await open("nowhere");
    await place.apply(small({ nodes: { podTemplate: { nodeSelector: { "example.com/disk": "nvme" } } } }));
    const { message } = await place.until("small", { status: "Unknown", reason: "PodUnschedulable" });
    expect(message).toMatch(/small-nodes-0: .*node.*selector/);
    await stage.kubectl(["label", "node", "n1", "n2", "n3", "example.com/disk=nvme"]);
    await place.ready("small");
  }, 480_000);

  test.concurrent("when an image cannot be pulled", async () => {
    const place = await open("absent");
    await place.apply(small({ image: "localhost/absent:1" }));
    const { message } = await place.until("small", { status: "Unknown", reason: "ImagePullFailed" });
    expect(message).toMatch(/small-(etcd|manager)-0: localhost\/absent:1: /);
    await place.edit("small", { image: stage.images.program });
    await place.ready("small");
  }, 480_000);

  test("when the operator loses its permission for Services", async () => {
    const place = await open("rights");
    await place.apply(small());
    await place.ready("small");
    const { rules } = await stage.cluster.api.get<Role>(ROLE);
    const without = rules.map((rule) => ({
      ...rule,
      ...(rule.resources ? { resources: rule.resources.filter((resource) => resource !== "services") } : {}),
    }));
    expect(without).not.toEqual(rules);
    await stage.cluster.api.patch(ROLE, { rules: without });
    await place.edit("small", { service: { annotations: { "example.com/edited": "yes" } } });
    const { message } = await place.until("small", { status: "False", reason: "Forbidden" });
    expect(message).toContain("services");
    await stage.cluster.api.patch(ROLE, { rules });
    await place.ready("small");
    expect(await place.kubectl(["get", "service", "small", "-o", "yaml"])).toContain("example.com/edited");
  }, 480_000);
});
