import { expect, test } from "vitest";
import { Caches } from "../../../operator/controllers/caches.ts";
import type { KubeObject } from "../../../operator/kube/core/api-object.ts";
import { KubeClient } from "../../../operator/kube/kube-client.ts";
import { ObjectStore, type ObjectStoreOptions } from "../../../operator/kube/object-store.ts";
import { SecretReader } from "../../../operator/kube/secret-reader.ts";
import type { OperatorRuntime } from "../../../operator/runtime/operator-runtime.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { MemoryApi } from "../../support/operator/memory-api.ts";

const named = (name: string, generation: number, spec: object = {}) => {
  const resourceVersion = String(generation);
  return { metadata: { namespace: "ns", name, uid: `uid-${name}`, generation, resourceVersion }, spec };
};

/** Loads the objects into the cache as the result of one complete LIST. */
function list<T extends KubeObject>(store: ObjectStore<T>, ...objects: T[]): void {
  const listing = store.beginList({ isRollback: false });
  for (const one of objects) listing.put(one);
  listing.finish("10");
}

function makeCaches(): Caches {
  const runtime = {
    cache: (_: unknown, options: ObjectStoreOptions<KubeObject>) => new ObjectStore(options),
    secrets: () =>
      new SecretReader(new ObjectStore(), { client: new KubeClient(new MemoryApi()), clock: new VirtualClock() }),
  };
  return new Caches(runtime as unknown as OperatorRuntime, []);
}

test("objects in a cache's initial list do not count as edits, but later changes do", () => {
  const caches = makeCaches();
  const woken: string[] = [];
  const wake = (key: string, isEdit: boolean) => void woken.push(`${key}${isEdit ? " edited" : ""}`);
  caches.onChange(wake, wake);
  const { clusters, tables, secrets } = caches.of("ns");
  const auth = { auth: { adminSecretRef: { name: "admin" } } };
  list(clusters, named("a", 1, auth), named("b", 2));
  list(tables, named("t", 3));
  list(secrets.metadata, named("admin", 4));
  expect(woken.splice(0)).toEqual(["ns/a", "ns/b", "ns/t", "ns/a"]);
  list(clusters, named("a", 1, auth), named("b", 5), named("c", 6));
  list(tables, named("t", 7));
  list(secrets.metadata, named("admin", 8));
  expect(woken).toEqual(["ns/b edited", "ns/c edited", "ns/t edited", "ns/a edited"]);
});

test("listeners are notified of deleted clusters, whether or not this operator leads", () => {
  const caches = makeCaches();
  const gone: (string | undefined)[] = [];
  caches.onClusterGone(({ metadata }) => gone.push(metadata.name));
  const { clusters } = caches.of("ns");
  list(clusters, named("a", 1), named("b", 2));
  list(clusters, named("b", 3));
  expect(gone).toEqual(["a"]);
});
