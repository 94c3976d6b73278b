import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { parseAllDocuments } from "yaml";
import { present } from "../../../../../node/base/assert.ts";
import { MAX_FEATURE_LEVEL, releaseOfLevel } from "../../../../../node/meta/protocol-version.ts";
import { type ClusterPlan, planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import { findVersionFault, releaseOf } from "../../../../../operator/controllers/cluster/core/release.ts";
import type { StatefulSet } from "../../../../../operator/controllers/core/cluster-observation.ts";
import type { OperatorSettings } from "../../../../../operator/controllers/core/settings.ts";
import { chooseBlocker } from "../../../../../operator/controllers/core/task.ts";
import { STATEFUL_SETS } from "../../../../../operator/resources/kinds.ts";
import {
  CLUSTER_ID,
  hashPassword,
  leads,
  observe,
  readyPods,
  settings,
} from "../../../../support/operator/cluster-observations.ts";
import { clusterStatusOf } from "../../../../support/operator/reconciles.ts";

const NEWER: OperatorSettings = {
  ...settings,
  programVersion: "0.2.0",
  image: "mirror:5000/pika@sha256:22",
  etcdImage: "mirror:5000/etcd:22",
};
const IMAGES = { pika: "localhost/pika:0.1.0", etcd: "localhost/etcd:test" };

/** Returns an observation of a cluster with the given spec and status. */
function clusterOf(spec: object, status: object) {
  const observation = observe(spec);
  return { ...observation, live: { ...observation.live, status: { clusterID: CLUSTER_ID, ...status } } };
}

describe("the release of a cluster", () => {
  test("starts with the operator's version and images, and does not change when the operator is upgraded", () => {
    expect(releaseOf(clusterOf({}, {}), settings)).toEqual({ version: "0.1.0", images: IMAGES });
    const runs = clusterOf({}, { version: "0.1.0", images: IMAGES, epoch: 3 });
    expect(releaseOf(runs, NEWER)).toEqual({ version: "0.1.0", images: IMAGES });
    expect(releaseOf(runs, { ...settings, image: "other", etcdImage: "other" }).images).toEqual(IMAGES);
  });

  test("uses the operator's current images until the first manager is elected, so that a wrong image can be corrected", () => {
    const begun = clusterOf({}, { version: "0.1.0", images: { pika: "typo", etcd: "typo" } });
    expect(releaseOf(begun, settings).images).toEqual(IMAGES);
    // An upgraded operator uses its own version's images, because those may be the only ones that the user has.
    const images = { pika: NEWER.image, etcd: NEWER.etcdImage };
    expect(releaseOf(begun, NEWER)).toEqual({ version: "0.2.0", images });
  });

  test("switches to the images of the version in `spec.version`", () => {
    const runs = clusterOf({ version: "0.2.0" }, { version: "0.1.0", images: IMAGES, epoch: 3 });
    const images = { pika: NEWER.image, etcd: NEWER.etcdImage };
    expect(releaseOf(runs, NEWER)).toEqual({ version: "0.2.0", images });
    const back = clusterOf({ version: "0.1.0" }, { version: "0.2.0", images, epoch: 3 });
    expect(releaseOf(back, NEWER).images.pika).toBe("mirror:5000/pika:0.1.0");
    expect(releaseOf(back, { ...NEWER, image: "pika" }).images.pika).toBe("pika:0.1.0");
  });

  test.each([
    ["quay.io/etcd:v3.6.16", "quay.io/etcd:v3.5.30", "quay.io/etcd:v3.6.16"],
    ["quay.io/etcd:v3.5.30", "quay.io/etcd:v3.6.16", "quay.io/etcd:v3.6.16"],
    ["mirror:5000/etcd:3.6.5-0@sha256:11", "mirror:5000/etcd:3.6.4-0", "mirror:5000/etcd:3.6.5-0@sha256:11"],
    ["mirror:5000/etcd@sha256:11", "mirror:5000/etcd:v3.5.30", "mirror:5000/etcd:v3.5.30"],
  ])("never downgrades etcd: %s with the operator's default %s gives %s", (had, etcdImage, expected) => {
    const images = { pika: "pika:0.2.0", etcd: had };
    const back = clusterOf({ version: "0.1.0" }, { version: "0.2.0", images, epoch: 3 });
    expect(releaseOf(back, { ...settings, etcdImage }).images.etcd).toBe(expected);
  });
});

test("a newer operator restarts no pod of a 0.1.0 cluster, and changes no image, size or limit", () => {
  const file = join(import.meta.dirname, "../../../resources/golden/stateful-sets-0.1.0.yaml");
  const sets: StatefulSet[] = parseAllDocuments(readFileSync(file, "utf8")).map((document) => {
    const { metadata, ...set } = document.toJS();
    const status = { observedGeneration: 1, currentRevision: "r1", updateRevision: "r1", replicas: 3 };
    return { ...set, metadata: { ...metadata, generation: 1 }, status };
  });
  const pods = (["etcd", "manager", "node"] as const).flatMap((role, i) =>
    readyPods(role, 3).map((pod) => {
      const { annotations, labels } = sets[i]?.spec?.template.metadata ?? {};
      return { ...pod, metadata: { ...pod.metadata, annotations: { ...annotations }, labels: { ...labels } } };
    }),
  );
  const status = { version: "0.1.0", images: IMAGES, epoch: 7 };
  const observation = { ...clusterOf({}, status), sets, pods, manager: leads(3) };
  const fresh = { clusterId: "f".repeat(32), clusterSecret: "c", adminSecret: "a" };
  const plan = planCluster({ observation, settings: NEWER, fresh, hashPassword });
  expect(chooseBlocker(plan.outcomes)).toBeUndefined();
  expect(plan).toMatchObject({ update: { outdatedCount: 0 }, recreate: undefined, desired: undefined, claims: [] });
  const planned = plan.children.flatMap(({ resource, object }) => (resource === STATEFUL_SETS ? [object] : []));
  const outlineOf = ({ spec }: Pick<StatefulSet, "spec">) => {
    const { replicas, updateStrategy, volumeClaimTemplates, template } = spec ?? {};
    const { initContainers = [], containers = [] } = template?.spec ?? {};
    const programs = [...initContainers, ...containers].map(({ image, args, resources }) => [image, args, resources]);
    return { replicas, updateStrategy, volumeClaimTemplates, programs };
  };
  expect(planned.map((set) => outlineOf(set as StatefulSet))).toEqual(sets.map(outlineOf));
});

describe("a version that is too old for the feature level", () => {
  const faultAt = (level: number, version: string) => {
    const cluster = clusterOf({ version }, { version: "99.0.0", featureLevel: `${level}` });
    return findVersionFault(cluster, { ...settings, programVersion: "99.0.0" });
  };
  const levels = Array.from({ length: MAX_FEATURE_LEVEL }, (_, i) => i + 1);

  test.each(levels)(
    "is refused, and every version since the one that introduced the level is accepted: level %i",
    (level) => {
      for (const other of levels) {
        const version = present(releaseOfLevel(other), `the release of level ${other}`);
        if (other >= level) expect(faultAt(level, version)).toBeUndefined();
        else expect(faultAt(level, version)).toContain(`${version} cannot run a cluster at feature level ${level}`);
      }
    },
  );

  test("is refused even if the cluster's feature level is newer than any that this operator knows", () => {
    expect(faultAt(MAX_FEATURE_LEVEL + 1, "98.0.0")).toContain("cannot be lowered");
  });
});

describe("a version that is newer than the operator", () => {
  test("is refused with a remedy, unless the cluster already runs it", () => {
    expect(findVersionFault(clusterOf({ version: "0.2.0" }, { version: "0.1.0" }), settings)).toMatch(
      /^spec.version: 0.2.0 is newer than this operator, which is 0.1.0.*: upgrade the operator first/,
    );
    expect(findVersionFault(clusterOf({ version: "0.2.0" }, { version: "0.2.0" }), settings)).toBeUndefined();
    expect(findVersionFault(clusterOf({}, { version: "0.2.0" }), settings)).toBeUndefined();
    for (const version of ["0.1.0", "0.0.9", "0.1.0-rc.1"]) {
      expect(findVersionFault(clusterOf({ version }, { version: "0.1.0" }), settings)).toBeUndefined();
    }
  });

  test("changes no child object and no version in the status", () => {
    const observation = clusterOf({ version: "0.2.0" }, { version: "0.1.0", images: IMAGES, epoch: 3 });
    const fresh = { clusterId: "f".repeat(32), clusterSecret: "c", adminSecret: "a" };
    const plan: ClusterPlan = planCluster({ observation, settings, fresh, hashPassword });
    expect(plan).toMatchObject({ blueprint: undefined, children: [], desired: undefined });
    const blocker = chooseBlocker(plan.outcomes);
    expect(blocker).toMatchObject({ kind: "Fail", reason: "UnsupportedVersion" });
    const status = clusterStatusOf({ observation, plan, settings, blocker });
    expect(status).toMatchObject({ version: "0.1.0", images: IMAGES });
    const never = clusterOf({ version: "0.2.0" }, {});
    const statusOfNew = clusterStatusOf({ observation: never, plan, settings, blocker });
    expect([statusOfNew.version, statusOfNew.images]).toEqual([undefined, undefined]);
  });
});

test("a new `spec.version` does not appear in the status if the spec is refused because of another field", () => {
  const observation = clusterOf(
    { version: "0.2.0", featureLevel: "9" },
    { version: "0.1.0", images: IMAGES, epoch: 3 },
  );
  const fresh = { clusterId: "f".repeat(32), clusterSecret: "c", adminSecret: "a" };
  const plan = planCluster({ observation, settings: NEWER, fresh, hashPassword });
  const blocker = chooseBlocker(plan.outcomes);
  expect(blocker).toMatchObject({ reason: "NotSupported" });
  const status = clusterStatusOf({ observation, plan, settings: NEWER, blocker });
  expect(status).toMatchObject({ version: "0.1.0", images: IMAGES });
});

test.each([
  ["0.2.0", "0.1.0"],
  ["1.0.0", "0.99.99"],
  ["0.10.0", "0.9.0"],
  ["0.1.0", "0.1.0-rc.1"],
  ["0.1.0-rc.2", "0.1.0-rc.1"],
  ["0.1.0-rc.10", "0.1.0-rc.9"],
  ["0.1.0-rc.1", "0.1.0-9"],
  ["0.1.0-rc.1", "0.1.0-rc"],
  ["0.1.1-alpha", "0.1.0"],
])("version %s counts as newer than %s, and not the other way round", (newer, older) => {
  const isRefused = (version: string, programVersion: string): boolean =>
    findVersionFault(clusterOf({ version }, {}), { ...settings, programVersion }) !== undefined;
  expect(isRefused(newer, older)).toBe(true);
  expect(isRefused(older, newer)).toBe(false);
  expect(isRefused(newer, newer)).toBe(false);
});

test.each([
  ["0.2.0", "2", false],
  ["0.2.0", "3", true],
  ["0.1.0", "2", true],
  ["0.1.0", "1", false],
  ["0.2.0", "4", true],
])(
  "a downgrade is refused only if the version cannot run the cluster's feature level: %s at level %s, refused: %s",
  (version, featureLevel, isRefused) => {
    const cluster = clusterOf({ version }, { version: "0.3.0", featureLevel });
    const fault = findVersionFault(cluster, { ...settings, programVersion: "0.3.0" });
    expect(fault?.includes(`cannot run a cluster at feature level ${featureLevel}`) ?? false).toBe(isRefused);
  },
);
