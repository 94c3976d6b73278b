/** Tests the pod settings that let the archiver and a restore survive stops, evictions and machine failures. */

import { expect, test } from "vitest";
import type { RestoreSpec } from "../../../operator/api/v1alpha1/backup.ts";
import { clusterSpec } from "../../../operator/api/v1alpha1/pika-cluster.ts";
import { archiverChildren } from "../../../operator/resources/archiver.ts";
import { restoreJob } from "../../../operator/resources/restore-job.ts";

const BACKUP = { url: "s3://bucket" };
const UNREACHABLE = { key: "node.kubernetes.io/unreachable", tolerationSeconds: 30 };
const QUICK = [{ key: "node.kubernetes.io/not-ready", tolerationSeconds: 30 }, UNREACHABLE];

const spec = clusterSpec.parse({ nodes: {}, backup: BACKUP });
const place = {
  namespace: "team",
  name: "demo",
  spec,
  version: "0.9.0",
  image: "pika:1",
  clusterDomain: "cluster.local",
};

function jobOf(restore: RestoreSpec) {
  const table = { objectName: "copy", tableName: "orders", password: undefined, tls: undefined };
  return restoreJob(place, { ...table, restore, location: BACKUP, credentialsHash: "" }).spec;
}

test("the archiver's pod has a longer preStop sleep than the nodes, and is replaced quickly if its machine dies", () => {
  const containers = [{ lifecycle: { preStop: { sleep: { seconds: 10 } } } }];
  expect(archiverChildren(place, BACKUP, "").at(-1)?.object.spec).toMatchObject({
    strategy: { type: "RollingUpdate", rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } },
    template: { spec: { terminationGracePeriodSeconds: 60, tolerations: QUICK, containers } },
  });
});

test("a restore pod tolerates a dead machine only briefly, unless the user sets their own tolerations", () => {
  expect(jobOf({})).toMatchObject({
    podReplacementPolicy: "TerminatingOrFailed",
    template: { spec: { tolerations: QUICK } },
  });
  const own = { key: "node.kubernetes.io/not-ready", operator: "Exists" };
  const tolerant = jobOf({ podTemplate: { tolerations: [own] } });
  expect(tolerant).toMatchObject({ template: { spec: { tolerations: [own, UNREACHABLE] } } });
});

test("a restore Job requests ephemeral storage, and passes its ephemeral-storage limit as --scratch-size", () => {
  const requests = { memory: "512Mi", "ephemeral-storage": "1Gi" };
  expect(jobOf({})).toMatchObject({ template: { spec: { containers: [{ resources: { requests } }] } } });
  const resources = { limits: { "ephemeral-storage": "500Mi" } };
  const limited = JSON.stringify(jobOf({ podTemplate: { resources } }));
  expect(limited).toContain('"emptyDir":{"sizeLimit":"500Mi"}');
  expect(limited).toContain(`"--scratch-size","${500 * 2 ** 20}"`);
  // No request is set, because Kubernetes defaults the request to the limit.
  expect(limited).toContain(`"resources":${JSON.stringify(resources)}`);
  expect(JSON.stringify(jobOf({ scratch: { size: "5Gi" } }))).not.toMatch(/ephemeral-storage|scratch-size/);
});
