import { expect, test } from "vitest";
import { readUncached } from "../../../../operator/controllers/cluster/presence.ts";
import type { KubeObject } from "../../../../operator/kube/core/api-object.ts";
import type { OperatorRuntime } from "../../../../operator/runtime/operator-runtime.ts";

const cluster: KubeObject = { metadata: { namespace: "team", name: "demo", uid: "first", generation: 1 } };

function read(found: Partial<KubeObject["metadata"]> | undefined) {
  const object = found && { metadata: { ...cluster.metadata, ...found } };
  const runtime = { client: { get: async () => object } } as unknown as OperatorRuntime;
  return readUncached(cluster, runtime, new AbortController().signal);
}

test("a cluster counts as absent if the API server shows it deleted, terminating or with another UID", async () => {
  expect(await read(undefined)).toBeUndefined();
  expect(await read({ uid: "second" })).toBeUndefined();
  expect(await read({ deletionTimestamp: "2026-01-01T00:00:00Z" })).toBeUndefined();
  expect((await read({ generation: 2 }))?.metadata.generation).toBe(2);
});
