import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { KubeObject } from "../../../operator/kube/core/api-object.ts";
import { MAX_TOMBSTONES, ObjectStore, type StoreChange } from "../../../operator/kube/object-store.ts";

function object(name: string, version: number, over: Partial<KubeObject["metadata"]> = {}): KubeObject {
  return { metadata: { namespace: "ns", name, uid: `uid-${name}`, resourceVersion: String(version), ...over } };
}

function storeOf(...objects: KubeObject[]): ObjectStore {
  const store = new ObjectStore({ indexes: { app: ({ metadata }) => metadata.labels?.app?.split(",") ?? [] } });
  for (const one of objects) store.put(one);
  return store;
}

const versionIn = (store: ObjectStore, name: string) => store.get("ns", name)?.metadata.resourceVersion;

describe("a cached object", () => {
  test("is replaced only by a newer version, and listeners are notified once", () => {
    const store = storeOf(object("a", 10));
    const changes: StoreChange<KubeObject>[] = [];
    store.onChange((change) => changes.push(change));
    expect(store.put(object("a", 9))).toBe(false);
    expect(store.put(object("a", 10))).toBe(false);
    expect(store.put(object("a", 11))).toBe(true);
    expect(changes.map(({ kind, key }) => [kind, key])).toEqual([["updated", "ns/a"]]);
    expect(changes[0]?.before?.metadata.resourceVersion).toBe("10");
  });

  test("is trimmed before it is stored or passed to listeners", () => {
    const store = new ObjectStore({ trim: ({ metadata }) => ({ metadata }) });
    const reported: unknown[] = [];
    store.onChange(({ object: one, before }) => reported.push(one, before));
    const whole = { ...object("a", 10, { managedFields: [{ manager: "m" }] }), spec: { is: "large" } };
    store.put(whole);
    expect(store.get("ns", "a")).toEqual(object("a", 10));
    store.remove({ ...object("a", 11), spec: { is: "large" } } as KubeObject);
    expect(reported).toEqual([object("a", 10), undefined, object("a", 11), object("a", 10)]);
  });

  test("is not brought back by late events after its deletion", () => {
    const store = storeOf(object("a", 10));
    expect(store.remove(object("a", 12))).toBe(true);
    expect(store.put(object("a", 11))).toBe(false);
    expect(store.put(object("a", 12))).toBe(false);
    expect(store.get("ns", "a")).toBeUndefined();
  });

  test("is not removed by a stale delete event after it has been added again", () => {
    const store = storeOf(object("a", 10));
    expect(store.remove(object("a", 12))).toBe(true);
    expect(store.put(object("a", 13))).toBe(true);
    expect(store.remove(object("a", 12))).toBe(false);
    expect(versionIn(store, "a")).toBe("13");
  });

  test("cannot be added again with the same UID once it is deleted, even if the deletion had no resourceVersion", () => {
    const store = storeOf(object("a", 10));
    const { resourceVersion: _, ...metadata } = object("a", 10).metadata;
    expect(store.remove({ metadata })).toBe(true);
    expect(store.put(object("a", 13))).toBe(false);
    expect(store.put(object("a", 14, { uid: "uid-second" }))).toBe(true);
  });

  test("that was recreated with another UID is not removed by a late delete event for the old UID", () => {
    const store = storeOf(object("a", 10));
    const second = object("a", 15, { uid: "uid-second" });
    store.put(second);
    expect(store.remove(object("a", 14))).toBe(false);
    expect(store.get("ns", "a")).toEqual(second);
  });

  test("stays deleted after a late delete event for an earlier object of the same name", () => {
    const store = storeOf();
    store.remove(object("a", 20, { uid: "uid-second" }));
    store.remove(object("a", 12));
    expect(store.put(object("a", 15, { uid: "uid-second" }))).toBe(false);
  });

  test("is never stored if its delete event arrives before its add event", () => {
    const store = storeOf();
    store.remove(object("a", 12));
    expect(store.put(object("a", 11))).toBe(false);
  });
});

test("the store remembers at most MAX_TOMBSTONES deletions", () => {
  const store = storeOf();
  for (let i = 0; i <= MAX_TOMBSTONES; i++) store.remove(object(`a${i}`, 10 + i));
  expect(store.put(object("a0", 9))).toBe(true);
  expect(store.put(object("a1", 9))).toBe(false);
});

describe("indexes", () => {
  test("find an object by any of its indexed values, and are updated when the object changes or is deleted", () => {
    const store = storeOf(object("b", 1, { labels: { app: "x,y" } }), object("a", 2, { labels: { app: "x" } }));
    const names = (value: string) => store.byIndex("app", value).map(({ metadata }) => metadata.name);
    expect([names("x"), names("y"), names("z")]).toEqual([["a", "b"], ["b"], []]);
    store.put(object("b", 3, { labels: { app: "z" } }));
    expect([names("x"), names("y"), names("z")]).toEqual([["a"], [], ["b"]]);
    store.remove(object("a", 4));
    expect(names("x")).toEqual([]);
  });
});

describe("a list", () => {
  test("adds, updates and removes objects, and then marks the store as synced", async () => {
    const store = storeOf(object("a", 10), object("b", 11));
    const changes: string[] = [];
    store.onChange(({ kind, key }) => changes.push(`${kind} ${key}`));
    const listing = store.beginList({ isRollback: false });
    listing.put(object("b", 12));
    listing.put(object("c", 13));
    expect(store.hasSynced).toBe(false);
    listing.finish("20");
    expect(changes).toEqual(["updated ns/b", "added ns/c", "deleted ns/a"]);
    expect(store.hasSynced).toBe(true);
    await store.synced;
  });

  test("does not remove an object that is newer than the list", () => {
    const store = storeOf(object("ours", 25));
    store.beginList({ isRollback: false }).finish("20");
    expect(versionIn(store, "ours")).toBe("25");
  });

  test("overwrites newer cached objects if the API server was rolled back to an older state", () => {
    const store = storeOf(object("a", 30), object("b", 31), object("c", 5));
    store.remove(object("c", 32));
    const listing = store.beginList({ isRollback: true });
    listing.put(object("a", 10));
    listing.put(object("c", 5));
    listing.finish("20");
    expect(store.all().map(({ metadata }) => [metadata.name, metadata.resourceVersion])).toEqual([
      ["a", "10"],
      ["c", "5"],
    ]);
  });
});

test("the store strips `metadata.managedFields` from cached objects", () => {
  const store = storeOf(object("a", 1, { managedFields: [{ manager: "kubectl" }] }));
  expect(store.get("ns", "a")?.metadata.managedFields).toBeUndefined();
});

test("the store converges although events arrive late, twice or out of order", async () => {
  // "hide" means that the object loses the selected label.
  // The watch reports that as a deletion, but the next put has the same UID.
  const kind = fc.constantFrom("put", "delete", "hide");
  const step = fc.record({ name: fc.constantFrom("a", "b", "c"), kind });
  await fc.assert(
    fc.property(
      fc.array(step, { maxLength: 30 }),
      fc.iterator(fc.nat({ max: 20 }), { minLength: Number.POSITIVE_INFINITY }),
      (steps, shifts) => {
        const truth = new Map<string, KubeObject>();
        const uids = new Map<string, string>();
        const events = steps.flatMap(({ name, kind }, at): { isDelete: boolean; object: KubeObject }[] => {
          const uid = uids.get(name) ?? `uid-${at}`;
          const next = object(name, at, { uid });
          if (kind === "delete") uids.delete(name);
          else uids.set(name, uid);
          if (kind !== "put") return truth.delete(name) ? [{ isDelete: true, object: next }] : [];
          truth.set(name, next);
          return [{ isDelete: false, object: next }];
        });
        // Deliver each event twice, with random delays.
        const delivered = events
          .flatMap((event, at) => [at, at + 3].map((base) => ({ event, order: base + (shifts.next().value ?? 0) })))
          .sort((a, b) => a.order - b.order);
        const store = storeOf();
        for (const { event } of delivered) {
          if (event.isDelete) store.remove(structuredClone(event.object));
          else store.put(structuredClone(event.object));
        }
        const known = new Map(store.all().map((one) => [one.metadata.name, one.metadata.resourceVersion]));
        expect(known).toEqual(new Map([...truth].map(([name, one]) => [name, one.metadata.resourceVersion])));
      },
    ),
  );
});
