import { expect, test } from "vitest";
import type { ClusterCall } from "../../../../operator/controllers/cluster/presence.ts";
import { removeClaims } from "../../../../operator/controllers/volumes/claim-remover.ts";
import { ApiError } from "../../../../operator/kube/api-error.ts";

const claims = [{ metadata: { namespace: "team", name: "data-demo-nodes-2", uid: "u", resourceVersion: "5" } }];

interface Scene {
  readonly isLeading?: boolean;
  readonly pod?: object;
  readonly refusal?: Error;
  readonly isGone?: boolean;
  /** The PikaCluster as the API server returns it. */
  readonly cluster?: object | undefined;
}

const cluster = { metadata: { name: "demo", uid: "c", generation: 2 } };

async function remove(scene: Scene, given: readonly object[] = claims) {
  const { isLeading = true, pod, refusal, isGone = false } = scene;
  const found = "cluster" in scene ? scene.cluster : cluster;
  const deleted: unknown[] = [];
  const asked: unknown[] = [];
  const reported: string[] = [];
  const call = {
    runtime: {
      isLeading,
      client: {
        get: async ({ plural }: { plural: string }, scope: object) => {
          if (plural === "pikaclusters") return found;
          asked.push([plural, scope]);
          return pod;
        },
        delete: async ({ plural }: { plural: string }, scope: object, options: object) => {
          const { signal: _, ...preconditions } = options as { signal: unknown };
          deleted.push([plural, scope, preconditions]);
          if (refusal) throw refusal;
          return !isGone;
        },
      },
      events: { record: ({ message }: { message: string }) => reported.push(message) },
    },
    cluster,
    signal: new AbortController().signal,
  };
  await removeClaims(given as never, call as unknown as ClusterCall);
  return { deleted, asked, reported };
}

test("a claim is deleted with UID and version preconditions, after the API server confirms that its pod is gone", async () => {
  expect(await remove({})).toEqual({
    asked: [["pods", { namespace: "team", name: "demo-nodes-2" }]],
    deleted: [
      ["persistentvolumeclaims", { namespace: "team", name: "data-demo-nodes-2" }, { uid: "u", resourceVersion: "5" }],
    ],
    reported: [
      "deleted the volume data-demo-nodes-2 of a removed node, because spec.nodes.storage.onScaleIn is Delete",
    ],
  });
});

test("a claim is not deleted without a fresh Lease, while its pod exists, or if it lacks a UID or version", async () => {
  expect((await remove({ isLeading: false })).deleted).toEqual([]);
  expect((await remove({ pod: { metadata: {} } })).deleted).toEqual([]);
  const { uid: _, ...unknown } = claims[0]?.metadata ?? {};
  expect((await remove({}, [{ metadata: unknown }])).deleted).toEqual([]);
});

test.each([
  ["has a newer generation", { metadata: { ...cluster.metadata, generation: 3 } }],
  ["is being deleted", { metadata: { ...cluster.metadata, deletionTimestamp: "2026-01-01T00:00:00Z" } }],
  ["is gone", undefined],
])("no claim is deleted on the basis of a stale PikaCluster: the live object %s", async (_, found) => {
  expect(await remove({ cluster: found })).toEqual({ asked: [], deleted: [], reported: [] });
});

test("deleting a claim ignores a conflict or an already deleted claim, but throws a server error", async () => {
  const conflict = new ApiError("changed", { status: 409, reason: "Conflict" });
  expect((await remove({ refusal: conflict })).reported).toEqual([]);
  expect((await remove({ isGone: true })).reported).toEqual([]);
  await expect(
    remove({ refusal: new ApiError("unavailable", { status: 500, reason: "InternalError" }) }),
  ).rejects.toThrow("unavailable");
});
