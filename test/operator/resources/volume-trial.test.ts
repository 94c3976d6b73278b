import { expect, test } from "vitest";
import { clusterSpec } from "../../../operator/api/v1alpha1/pika-cluster.ts";
import { volumeTrialJob } from "../../../operator/resources/volume-trial.ts";

test("the volume trial Job uses etcd's new StorageClass, size and node selector, but not etcd's label or pod anti-affinity", () => {
  const affinity = { nodeAffinity: {}, podAntiAffinity: {} };
  const managed = {
    storage: { storageClassName: "fast", size: "4Gi" },
    podTemplate: { nodeSelector: { pool: "etcd" }, affinity },
  };
  const spec = clusterSpec.parse({ nodes: {}, etcd: { managed } });
  const job = volumeTrialJob({ namespace: "team", name: "demo", spec, image: "pika", clusterDomain: "cluster.local" });
  const claim = { storageClassName: "fast", resources: { requests: { storage: "4Gi" } } };
  expect(job.spec).toMatchObject({
    template: {
      metadata: { labels: { "app.kubernetes.io/component": "volume-trial" } },
      spec: { nodeSelector: { pool: "etcd" }, volumes: [{}, { ephemeral: { volumeClaimTemplate: { spec: claim } } }] },
    },
  });
  expect(job).toHaveProperty("spec.template.spec.affinity", { nodeAffinity: {} });
});
