import { expect, test } from "vitest";
import type { Claim, LiveCluster } from "../../../../operator/controllers/core/cluster-observation.ts";
import { OrphanVolumes } from "../../../../operator/controllers/volumes/orphan-volumes.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const GONE_MS = Date.parse("2026-01-01T00:10:00Z");
const cluster = (deletionPolicy: string, clusterID = "c1", uid = "u1"): LiveCluster => ({
  metadata: { namespace: "team", name: "demo", uid },
  spec: { deletionPolicy },
  status: { clusterID },
});
const claim = (creationTimestamp: string, over: object = {}): Claim => ({
  metadata: { name: "data-demo-nodes-2", creationTimestamp, annotations: { "pika.io/cluster-id": "c1" }, ...over },
});

function plan(gone: LiveCluster, claims: readonly Claim[], live?: LiveCluster) {
  const orphans = new OrphanVolumes(new VirtualClock(GONE_MS));
  orphans.note(gone);
  return orphans.plan("team/demo", live, claims).map(({ body }) => body);
}

const late = claim("2026-01-01T00:09:59Z");

test("a volume that was created while its cluster was being deleted is deleted with the cluster", () => {
  const ownerReferences = [{ apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", name: "demo", uid: "u1" }];
  expect(plan(cluster("Delete"), [late])).toEqual([{ metadata: { ownerReferences } }]);
  // A cluster that is recreated immediately with the same name must not reuse the volume.
  expect(plan(cluster("Delete"), [late], cluster("Retain", "c2", "u2"))).toHaveLength(1);
});

test.each<[string, LiveCluster, Claim, LiveCluster | undefined]>([
  ["whose cluster had deletionPolicy Retain", cluster("Retain"), late, undefined],
  ["that was created well before the cluster was deleted", cluster("Delete"), claim("2026-01-01T00:08:00Z"), undefined],
  ["of another cluster", cluster("Delete", "c9"), late, undefined],
  [
    "that was restored from a backup once the cluster was gone",
    cluster("Delete"),
    claim("2026-01-01T00:12:00Z"),
    undefined,
  ],
  [
    "that was created from a VolumeSnapshot",
    cluster("Delete"),
    { ...late, spec: { dataSource: { kind: "VolumeSnapshot", name: "s" } } } as Claim,
    undefined,
  ],
  [
    "whose cluster was deleted with --cascade=orphan",
    { ...cluster("Delete"), metadata: { ...cluster("Delete").metadata, finalizers: ["orphan"] } },
    late,
    undefined,
  ],
  [
    "that has an owner",
    cluster("Delete"),
    claim("2026-01-01T00:09:59Z", { ownerReferences: [{ uid: "x" }] }),
    undefined,
  ],
  ["that a recreated cluster has adopted", cluster("Delete"), late, cluster("Retain", "c1", "u2")],
])("the orphan cleanup keeps a volume %s", (_, gone, volume, live) => {
  expect(plan(gone, [volume], live)).toEqual([]);
});
