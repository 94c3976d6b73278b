import { beforeEach, describe, expect, test } from "vitest";
import { ChildWriter } from "../../../operator/kube/child-writer.ts";
import { trimObject } from "../../../operator/kube/core/api-object.ts";
import { KubeClient } from "../../../operator/kube/kube-client.ts";
import { ObjectReader } from "../../../operator/kube/object-reader.ts";
import { ObjectStore } from "../../../operator/kube/object-store.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { MemoryApi } from "../../support/operator/memory-api.ts";

const resource = { group: "", version: "v1", plural: "configmaps", kind: "ConfigMap", isNamespaced: true };
const owner = { apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", name: "c", uid: "owner-uid" };
const PATH = "/api/v1/namespaces/ns/configmaps/a";
const intent = (data: Record<string, string>) => ({ metadata: { namespace: "ns", name: "a" }, data });

let api: MemoryApi;
let store: ObjectStore;
let fence: { isFresh: boolean };
let writer: ChildWriter;
const call = () => ({ owner, resource, store });

beforeEach(() => {
  api = new MemoryApi();
  store = new ObjectStore();
  fence = { isFresh: true };
  const options = { fieldManager: "m", hashAnnotation: "pika.io/intent-hash" };
  const client = new KubeClient(api);
  writer = new ChildWriter(options, { client, reader: new ObjectReader({ client, clock: new VirtualClock() }), fence });
});

test("a child object is created with its owner reference, and applying it again unchanged sends no request", async () => {
  expect(await writer.apply(intent({ k: "1" }), call())).toMatchObject({ kind: "Applied" });
  const stored = api.objects.get(PATH);
  expect(stored?.metadata.ownerReferences).toEqual([{ ...owner, controller: true, blockOwnerDeletion: true }]);
  expect(stored?.metadata.annotations?.["pika.io/intent-hash"]).toMatch(/^[0-9a-f]{32}$/);
  expect(store.get("ns", "a")).toMatchObject({ data: { k: "1" } });
  api.requests.length = 0;
  for (let i = 0; i < 3; i++)
    expect(await writer.apply(intent({ k: "1" }), call())).toMatchObject({ kind: "Unchanged" });
  expect(api.requests).toEqual([]);
});

test("without watch permission, the writer fetches the live object to detect manual edits and objects of other owners", async () => {
  await writer.apply(intent({ k: "1" }), call());
  store.forbid("no rights");
  api.put(PATH, { ...api.objects.get(PATH), data: { k: "edited" } });
  expect(await writer.apply(intent({ k: "1" }), call())).toMatchObject({ kind: "Applied", difference: "data.k" });
  const theirs = { metadata: { namespace: "ns", name: "b" }, data: { k: "theirs" } };
  api.put("/api/v1/namespaces/ns/configmaps/b", theirs);
  const other = { ...theirs, data: { k: "ours" } };
  expect(await writer.apply(other, call())).toMatchObject({ kind: "FieldConflict" });
});

test("a Secret that another operator created between the read and the write keeps its value", async () => {
  const secrets = { ...resource, plural: "secrets", kind: "Secret" };
  const path = "/api/v1/namespaces/ns/secrets/a";
  const made = api.put(path, { metadata: { namespace: "ns", name: "a" }, data: { k: "theirs" } });
  api.objects.delete(path);
  const racing = writer.apply(intent({ k: "ours" }), { owner, resource: secrets, store });
  // The other operator creates the Secret now, after our read has found none.
  api.objects.set(path, made);
  await expect(racing).rejects.toMatchObject({ status: 409 });
  expect(api.objects.get(path)).toMatchObject({ data: { k: "theirs" } });
});

test("a desired object whose fields are only reordered counts as unchanged", async () => {
  await writer.apply(intent({ k: "1", l: "2" }), call());
  expect(await writer.apply(intent({ l: "2", k: "1" }), call())).toMatchObject({ kind: "Unchanged" });
});

test("a changed desired object is applied with the UID of the cached object", async () => {
  await writer.apply(intent({ k: "1" }), call());
  expect(await writer.apply(intent({ k: "2" }), call())).toMatchObject({ kind: "Applied", difference: "the intent" });
  expect(api.bodies.at(-1)).toMatchObject({ metadata: { uid: api.objects.get(PATH)?.metadata.uid } });
});

test("a manual edit is reverted, and fields that others add are kept", async () => {
  await writer.apply(intent({ k: "1" }), call());
  const live = api.objects.get(PATH);
  store.put(trimObject(api.put(PATH, { ...live, data: { k: "edited", other: "x" } })));
  expect(await writer.apply(intent({ k: "1" }), call())).toMatchObject({ kind: "Applied", difference: "data.k" });
  expect(api.objects.get(PATH)?.data).toEqual({ k: "1", other: "x" });
});

describe("an object that isn't ours is left alone", () => {
  test.each([
    ["if it has no owner reference", {}, /was created by somebody else/],
    [
      "if an earlier PikaCluster of the same name controls it",
      { ownerReferences: [{ ...owner, uid: "old", controller: true }] },
      /belongs to an earlier PikaCluster c \(.*\); waiting for Kubernetes to delete it/,
    ],
    [
      "if our owner reference on it is not a controller reference",
      { ownerReferences: [owner] },
      /was created by somebody else/,
    ],
  ])("%s", async (_, metadata, message) => {
    const live = api.put(PATH, { metadata: { namespace: "ns", name: "a", ...metadata } });
    const unseen = await writer.apply(intent({ k: "1" }), call());
    expect(unseen).toMatchObject({ kind: "FieldConflict", message: expect.stringMatching(message) });
    store.put(live);
    expect(await writer.apply(intent({ k: "1" }), call())).toMatchObject({ kind: "FieldConflict" });
    expect(api.requests).toEqual([`get ${PATH}`]);
  });
});

test("a terminating child is reported as Terminating and not written", async () => {
  const ownerReferences = [{ ...owner, controller: true }];
  const metadata = { namespace: "ns", name: "a", ownerReferences, deletionTimestamp: "2026-01-01T00:00:00Z" };
  store.put(api.put(PATH, { metadata }));
  expect(await writer.apply(intent({ k: "1" }), call())).toEqual({ kind: "Terminating" });
  expect(api.requests).toEqual([]);
});

test("a child that was replaced since it was cached is not changed", async () => {
  await writer.apply(intent({ k: "1" }), call());
  api.objects.delete(PATH);
  api.put(PATH, { metadata: { namespace: "ns", name: "a", uid: "another" } });
  expect(await writer.apply(intent({ k: "2" }), call())).toEqual({ kind: "Terminating" });
  expect(api.objects.get(PATH)).not.toHaveProperty("data");
});

describe("without a fresh Lease", () => {
  test("applying a changed child object fails with NotLeading, but applying an unchanged one still returns Unchanged", async () => {
    await writer.apply(intent({ k: "1" }), call());
    fence.isFresh = false;
    api.requests.length = 0;
    await expect(writer.apply(intent({ k: "2" }), call())).rejects.toMatchObject({ code: "NotLeading" });
    expect(await writer.apply(intent({ k: "1" }), call())).toMatchObject({ kind: "Unchanged" });
    expect(api.requests).toEqual([]);
  });

  test("nothing is deleted", async () => {
    await writer.apply(intent({ k: "1" }), call());
    fence.isFresh = false;
    const child = store.get("ns", "a");
    if (child) await expect(writer.remove(child, call())).rejects.toMatchObject({ code: "NotLeading" });
    expect(api.objects.has(PATH)).toBe(true);
  });
});

describe("a deletion", () => {
  test("uses the cached UID and resourceVersion as preconditions", async () => {
    await writer.apply(intent({ k: "1" }), call());
    const child = store.get("ns", "a");
    if (!child) throw new Error("the child is cached");
    api.put(PATH, { ...api.objects.get(PATH), data: { k: "newer" } });
    await expect(writer.remove(child, call())).rejects.toMatchObject({ status: 409 });
    store.put(structuredClone(api.objects.get(PATH)) as typeof child);
    expect(await writer.remove(store.get("ns", "a") ?? child, call())).toBe(true);
    expect(await writer.remove(child, call())).toBe(false);
  });

  test("throws an assertion error if the object has no controller reference to the deleting owner", async () => {
    const child = api.put(PATH, { metadata: { namespace: "ns", name: "a" } });
    await expect(writer.remove(child, call())).rejects.toThrow(/only what the owner controls/);
  });
});

test("a Secret must be written with data, not stringData", async () => {
  const secret = { metadata: { namespace: "ns", name: "a" }, stringData: { k: "v" } };
  await expect(writer.apply(secret, call())).rejects.toThrow(/`data`/);
});

test("an apply with a resourceVersion returns Outdated if the object has changed or been deleted", async () => {
  const first = await writer.apply(intent({ k: "1" }), call());
  const { resourceVersion } = (first as { object: { metadata: { resourceVersion: string } } }).object.metadata;
  const live = api.objects.get(PATH);
  api.put(PATH, { ...live, data: { k: "newer" } });
  const guarded = { ...call(), resourceVersion };
  expect(await writer.apply(intent({ k: "2" }), guarded)).toEqual({ kind: "Outdated" });
  expect(api.objects.get(PATH)?.data).toEqual({ k: "newer" });
  api.objects.delete(PATH);
  if (live) store.remove(live);
  expect(await writer.apply(intent({ k: "2" }), guarded)).toEqual({ kind: "Outdated" });
  expect(api.objects.has(PATH)).toBe(false);
});
