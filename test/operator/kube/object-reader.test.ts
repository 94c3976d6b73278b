import { beforeEach, expect, test } from "vitest";
import { KubeClient } from "../../../operator/kube/kube-client.ts";
import { ObjectReader, REREAD_MS } from "../../../operator/kube/object-reader.ts";
import { ObjectStore } from "../../../operator/kube/object-store.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { MemoryApi } from "../../support/operator/memory-api.ts";

const resource = { group: "", version: "v1", plural: "configmaps", kind: "ConfigMap", isNamespaced: true };
const PATH = "/api/v1/namespaces/ns/configmaps/a";
let api: MemoryApi;
let store: ObjectStore;
let clock: VirtualClock;
let reader: ObjectReader;

beforeEach(() => {
  api = new MemoryApi();
  store = new ObjectStore();
  clock = new VirtualClock();
  reader = new ObjectReader({ client: new KubeClient(api), clock });
});

const put = (value: string) => api.put(PATH, { metadata: { namespace: "ns", name: "a" }, data: { k: value } });
const read = async () => {
  const object = await reader.read({ namespace: "ns", name: "a" }, { resource, store });
  return (object as { data?: { k: string } } | undefined)?.data?.k;
};

test("a cached object causes no request, and an uncached one is fetched on every read", async () => {
  expect(await read()).toBeUndefined();
  put("1");
  expect([await read(), await read()]).toEqual(["1", "1"]);
  expect(api.requests).toHaveLength(3);
  store.put(put("2"));
  put("3");
  expect(await read()).toBe("2");
  expect(api.requests).toHaveLength(3);
});

test("without watch permission, an object is fetched at most once every REREAD_MS", async () => {
  store.put(put("1"));
  put("2");
  store.forbid("no rights");
  expect([await read(), await read()]).toEqual(["2", "2"]);
  put("3");
  clock.advance(REREAD_MS);
  expect([await read(), await read()]).toEqual(["3", "3"]);
  expect(api.requests).toHaveLength(2);
  store.forbid(undefined);
  put("4");
  expect(await read()).toBe("3");
});

test("a missing object is fetched again on every read, and is removed from the cache", async () => {
  store.put(put("1"));
  store.forbid("no rights");
  api.objects.clear();
  expect([await read(), await read()]).toEqual([undefined, undefined]);
  expect([store.count, api.requests.length]).toEqual([0, 2]);
  put("2");
  expect(await read()).toBe("2");
});

test("the late response to a write does not bring a deleted object back into the cache", async () => {
  store.put(put("1"));
  store.forbid("no rights");
  const late = put("2");
  api.objects.clear();
  expect(await read()).toBeUndefined();
  expect(store.put(late)).toBe(false);
});
