import { beforeEach, expect, test } from "vitest";
import { KubeClient } from "../../../operator/kube/kube-client.ts";
import { REREAD_MS } from "../../../operator/kube/object-reader.ts";
import { ObjectStore } from "../../../operator/kube/object-store.ts";
import { MAX_SECRETS, SecretReader } from "../../../operator/kube/secret-reader.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { MemoryApi } from "../../support/operator/memory-api.ts";

const pathOf = (name: string) => `/api/v1/namespaces/ns/secrets/${name}`;
let api: MemoryApi;
let store: ObjectStore;
let reader: SecretReader;
let clock: VirtualClock;

beforeEach(() => {
  api = new MemoryApi();
  store = new ObjectStore();
  clock = new VirtualClock();
  reader = new SecretReader(store, { client: new KubeClient(api), clock });
});

/** Stores a Secret, and reports its metadata as the watch does. */
function put(name: string, value: string): void {
  const { metadata } = api.put(pathOf(name), { metadata: { namespace: "ns", name }, data: { k: value } });
  store.put({ metadata });
}

const readValue = async (name: string) => (await reader.read("ns", name))?.data?.k;

test("a Secret is read when it is asked for, and again only when it changed", async () => {
  put("a", "1");
  put("never", "x");
  expect([await readValue("a"), await readValue("a")]).toEqual(["1", "1"]);
  put("a", "2");
  expect([await readValue("a"), await readValue("a")]).toEqual(["2", "2"]);
  expect(api.requests).toEqual([`get ${pathOf("a")}`, `get ${pathOf("a")}`]);
});

test("if a read fetches a Secret's new version before the watch reports it, the watch event causes no second fetch", async () => {
  put("a", "1");
  const newer = api.put(pathOf("a"), { metadata: { namespace: "ns", name: "a" }, data: { k: "2" } });
  expect(await readValue("a")).toBe("2");
  store.put({ metadata: newer.metadata });
  expect(await readValue("a")).toBe("2");
  expect(api.requests).toHaveLength(1);
});

test("the cached value of a Secret is dropped when the Secret is deleted or recreated", async () => {
  expect(await readValue("a")).toBeUndefined();
  put("a", "1");
  await readValue("a");
  const old = store.get("ns", "a");
  if (old) store.remove({ metadata: { ...old.metadata } });
  expect(await readValue("a")).toBeUndefined();
  api.objects.clear();
  put("a", "2");
  expect(await readValue("a")).toBe("2");
  api.objects.clear();
  put("b", "x");
  api.objects.clear();
  expect(await readValue("b")).toBeUndefined();
});

test("without watch permission, a Secret is fetched by name and cached only for REREAD_MS", async () => {
  put("a", "1");
  expect(await readValue("a")).toBe("1");
  store.forbid("no rights");
  api.put(pathOf("a"), { metadata: { namespace: "ns", name: "a" }, data: { k: "2" } });
  api.put(pathOf("unheard"), { metadata: { namespace: "ns", name: "unheard" }, data: { k: "3" } });
  clock.advance(REREAD_MS);
  expect([await readValue("a"), await readValue("a"), await readValue("unheard")]).toEqual(["2", "2", "3"]);
  api.objects.clear();
  clock.advance(REREAD_MS - 1);
  expect(await readValue("a")).toBe("2");
  clock.advance(1);
  expect(await readValue("a")).toBeUndefined();
  expect(api.requests).toHaveLength(4);
});

test("at most MAX_SECRETS Secrets are cached", async () => {
  for (let i = 0; i <= MAX_SECRETS; i++) {
    put(`s${i}`, "x");
    await readValue(`s${i}`);
  }
  api.requests.length = 0;
  await readValue(`s${MAX_SECRETS}`);
  expect(api.requests).toEqual([]);
  await readValue("s0");
  expect(api.requests).toHaveLength(1);
});
