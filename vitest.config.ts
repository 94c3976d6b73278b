import { randomInt } from "node:crypto";
import { defineConfig } from "vitest/config";
import { ClosingLine } from "./test/support/closing-line.ts";
import { hangLimitMs, seedOr } from "./test/support/random-budget.ts";

/** Property tests try other cases in each run. */
const seed = seedOr(randomInt(2 ** 31));

/** Clusters of real processes, which wait more than they work: a few files at once. */
const E2E = "test/e2e/**/*.test.ts";

/** A whole Kubernetes of three nodes for each file. */
const CLUSTER = "test/cluster/**/*.test.ts";

/** Of these what becomes of data, and of large examples: `make kube-more`, which continuous integration runs after `make test`. */
const CLUSTER_MORE = "test/cluster/{data,examples}.test.ts";

/** And the ones that take minutes each: run by `make kube-long`. */
const CLUSTER_LONG = "test/cluster/{certificates,client-load,external-etcd,faults,outages,refusals,rollout}.test.ts";

/** A Kubernetes without nodes: these wait for it more than they work, so several files run at once. */
const CONTROL_PLANE = "test/kube/**/*.test.ts";

/** Deaths at every moment, minutes long: run by `make kill-sweep`. */
const SWEEP = "test/sweep/**/*.test.ts";

/** The Dockerfile by a real builder: run by `make image-check`, not by `make test`. */
const IMAGE = "test/image/**/*.test.ts";

export default defineConfig({
  test: {
    reporters: ["default", new ClosingLine(seed)],
    projects: [
      {
        test: {
          name: "unit",
          include: ["test/**/*.test.ts"],
          exclude: [E2E, CONTROL_PLANE, CLUSTER, SWEEP, IMAGE],
          provide: { seed },
          setupFiles: ["test/support/property-setup.ts"],
          testTimeout: hangLimitMs(),
          hookTimeout: 60_000,
          pool: "forks",
        },
      },
      {
        test: {
          name: "kube",
          include: [CONTROL_PLANE],
          testTimeout: 60_000,
          hookTimeout: 60_000,
          pool: "forks",
        },
      },
      {
        test: {
          name: "e2e",
          include: [E2E],
          testTimeout: 60_000,
          hookTimeout: 60_000,
          pool: "forks",
        },
      },
      {
        test: {
          name: "sweep",
          include: [SWEEP],
          testTimeout: 120_000,
          hookTimeout: 60_000,
          pool: "forks",
        },
      },
      {
        test: {
          name: "cluster",
          include: [CLUSTER],
          exclude: [CLUSTER_MORE, CLUSTER_LONG],
          testTimeout: 180_000,
          hookTimeout: 240_000,
          pool: "forks",
          fileParallelism: false,
        },
      },
      {
        test: {
          name: "cluster-more",
          include: [CLUSTER_MORE],
          testTimeout: 180_000,
          hookTimeout: 240_000,
          pool: "forks",
          fileParallelism: false,
        },
      },
      {
        test: {
          name: "cluster-long",
          include: [CLUSTER_LONG],
          testTimeout: 180_000,
          hookTimeout: 240_000,
          pool: "forks",
          fileParallelism: false,
        },
      },
      {
        test: {
          name: "image",
          include: [IMAGE],
          testTimeout: 60_000,
          hookTimeout: 600_000,
          pool: "forks",
        },
      },
    ],
  },
});
