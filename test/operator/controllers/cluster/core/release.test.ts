import { describe, expect, test } from "vitest";
import { type ClusterPlan, planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import { findVersionFault, releaseOf } from "../../../../../operator/controllers/cluster/core/release.ts";
import type { OperatorSettings } from "../../../../../operator/controllers/core/settings.ts";
import { chooseBlocker } from "../../../../../operator/controllers/core/task.ts";
import { CLUSTER_ID, hashPassword, observe, settings } from "../../../../support/operator/cluster-observations.ts";
import { clusterStatusOf } from "../../../../support/operator/reconciles.ts";

const NEWER: OperatorSettings = {
  ...settings,
  programVersion: "0.10.0",
  image: "mirror:5000/pika@sha256:22",
  etcdImage: "mirror:5000/etcd:22",
};
const IMAGES = { pika: "localhost/pika:0.9.0", etcd: "localhost/etcd:test" };

/** Returns an observation of a cluster with the given spec and status. */
function clusterOf(spec: object, status: object) {
  const observation = observe(spec);
  return { ...observation, live: { ...observation.live, status: { clusterID: CLUSTER_ID, ...status } } };
}

describe("the release of a cluster", () => {
  test("starts with the operator's version and images, and does not change when the operator is upgraded", () => {
    expect(releaseOf(clusterOf({}, {}), settings)).toEqual({ version: "0.9.0", images: IMAGES });
    const runs = clusterOf({}, { version: "0.9.0", images: IMAGES, epoch: 3 });
    expect(releaseOf(runs, NEWER)).toEqual({ version: "0.9.0", images: IMAGES });
    expect(releaseOf(runs, { ...settings, image: "other", etcdImage: "other" }).images).toEqual(IMAGES);
  });

  test("uses the operator's current images until the first manager is elected, so that a wrong image can be corrected", () => {
    const begun = clusterOf({}, { version: "0.9.0", images: { pika: "typo", etcd: "typo" } });
    expect(releaseOf(begun, settings).images).toEqual(IMAGES);
    // An upgraded operator uses its own version's images, because those may be the only ones that the user has.
    const images = { pika: NEWER.image, etcd: NEWER.etcdImage };
    expect(releaseOf(begun, NEWER)).toEqual({ version: "0.10.0", images });
  });

  test("switches to the images of the version in `spec.version`", () => {
    const runs = clusterOf({ version: "0.10.0" }, { version: "0.9.0", images: IMAGES, epoch: 3 });
    const images = { pika: NEWER.image, etcd: NEWER.etcdImage };
    expect(releaseOf(runs, NEWER)).toEqual({ version: "0.10.0", images });
    const back = clusterOf({ version: "0.9.0" }, { version: "0.10.0", images, epoch: 3 });
    expect(releaseOf(back, NEWER).images.pika).toBe("mirror:5000/pika:0.9.0");
    expect(releaseOf(back, { ...NEWER, image: "pika" }).images.pika).toBe("pika:0.9.0");
  });

  test.each([
    ["quay.io/etcd:v3.6.16", "quay.io/etcd:v3.5.30", "quay.io/etcd:v3.6.16"],
    ["quay.io/etcd:v3.5.30", "quay.io/etcd:v3.6.16", "quay.io/etcd:v3.6.16"],
    ["mirror:5000/etcd:3.6.5-0@sha256:11", "mirror:5000/etcd:3.6.4-0", "mirror:5000/etcd:3.6.5-0@sha256:11"],
    ["mirror:5000/etcd@sha256:11", "mirror:5000/etcd:v3.5.30", "mirror:5000/etcd:v3.5.30"],
  ])("never downgrades etcd: %s with the operator's default %s gives %s", (had, etcdImage, expected) => {
    const images = { pika: "pika:0.10.0", etcd: had };
    const back = clusterOf({ version: "0.9.0" }, { version: "0.10.0", images, epoch: 3 });
    expect(releaseOf(back, { ...settings, etcdImage }).images.etcd).toBe(expected);
  });
});

describe("a version that is newer than the operator", () => {
  test("is refused with a remedy, unless the cluster already runs it", () => {
    expect(findVersionFault(clusterOf({ version: "0.10.0" }, { version: "0.9.0" }), settings)).toMatch(
      /^spec.version: 0.10.0 is newer than this operator, which is 0.9.0.*: upgrade the operator first/,
    );
    expect(findVersionFault(clusterOf({ version: "0.10.0" }, { version: "0.10.0" }), settings)).toBeUndefined();
    expect(findVersionFault(clusterOf({}, { version: "0.10.0" }), settings)).toBeUndefined();
    for (const version of ["0.9.0", "0.8.0", "0.9.0-rc.1"]) {
      expect(findVersionFault(clusterOf({ version }, { version: "0.9.0" }), settings)).toBeUndefined();
    }
  });

  test("changes no child object and no version in the status", () => {
    const observation = clusterOf({ version: "0.10.0" }, { version: "0.9.0", images: IMAGES, epoch: 3 });
    const fresh = { clusterId: "f".repeat(32), clusterSecret: "c", adminSecret: "a" };
    const plan: ClusterPlan = planCluster({ observation, settings, fresh, hashPassword });
    expect(plan).toMatchObject({ blueprint: undefined, children: [], desired: undefined });
    const blocker = chooseBlocker(plan.outcomes);
    expect(blocker).toMatchObject({ kind: "Fail", reason: "UnsupportedVersion" });
    const status = clusterStatusOf({ observation, plan, settings, blocker });
    expect(status).toMatchObject({ version: "0.9.0", images: IMAGES });
    const never = clusterOf({ version: "0.10.0" }, {});
    const statusOfNew = clusterStatusOf({ observation: never, plan, settings, blocker });
    expect([statusOfNew.version, statusOfNew.images]).toEqual([undefined, undefined]);
  });
});

test("a new `spec.version` does not appear in the status if the spec is refused because of another field", () => {
  const observation = clusterOf(
    { version: "0.10.0", featureLevel: "99" },
    { version: "0.9.0", images: IMAGES, epoch: 3 },
  );
  const fresh = { clusterId: "f".repeat(32), clusterSecret: "c", adminSecret: "a" };
  const plan = planCluster({ observation, settings: NEWER, fresh, hashPassword });
  const blocker = chooseBlocker(plan.outcomes);
  expect(blocker).toMatchObject({ reason: "NotSupported" });
  const status = clusterStatusOf({ observation, plan, settings: NEWER, blocker });
  expect(status).toMatchObject({ version: "0.9.0", images: IMAGES });
});

test.each([
  ["0.8.0", "8", undefined],
  ["0.8.0-rc.1", "8", undefined],
  ["0.8.0", "9", "cannot run a cluster at feature level 9"],
  ["0.9.0", "9", undefined],
  ["0.9.0", "10", "cannot run a cluster at feature level 10"],
  ["0.6.0", "6", "too old for this operator"],
])(
  "a downgrade needs a supported version that knows the cluster's level: %s at level %s",
  (version, featureLevel, fault) => {
    const cluster = clusterOf({ version }, { version: "0.10.0", featureLevel, epoch: 3 });
    expect(findVersionFault(cluster, settings)).toEqual(fault && expect.stringContaining(fault));
  },
);

test.each(["00.9.0", "0.9.0-a..b"])("a version that is not semantic is refused by the schema: %s", (version) => {
  expect(() => observe({ version })).toThrow("must be a version such as");
});
