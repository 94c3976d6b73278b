/** The contract tests that every `ObjectStore` must pass, including the in-memory fake. */

import { randomBytes } from "node:crypto";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import type { ListCall, ObjectStore } from "../../../backup/store/object-store.ts";
import { SystemClock } from "../../../node/base/clock.ts";

/**
 * Registers the contract tests for one implementation of `ObjectStore`.
 * @param open returns a new, empty store.
 * @param options.isBrief skips the large data sets. Use it for another configuration of a store that has passed the full suite.
 */
export function describeObjectStore(
  name: string,
  open: () => ObjectStore | Promise<ObjectStore>,
  { isBrief = false } = {},
): void {
  describe(`${name} as an object store`, () => {
    let store: ObjectStore;
    beforeEach(async () => {
      store = await open();
    });
    afterEach(() => store.close());
    describeObjects(() => store, isBrief ? 2000 : 5_000_000);
    describeListings(() => store, isBrief);
  });
}

function describeObjects(store: () => ObjectStore, largeSize: number): void {
  test("is empty at first", async () => {
    expect(await store().get("a/b")).toBeUndefined();
    expect(await store().get("a/b", { maxBytes: 10 })).toBeUndefined();
    expect(await Array.fromAsync(store().list(""))).toEqual([]);
    expect(await store().listFolders("")).toEqual([]);
    await store().delete("a/b");
  });

  test.each([0, 1, largeSize])(
    "returns a stored object in full, or only its first maxBytes (%i bytes)",
    async (size) => {
      const bytes = randomBytes(size);
      await store().put("a/b", bytes);
      expect(await store().get("a/b")).toEqual(bytes);
      for (const maxBytes of [0, 1, 1000, size + 1]) {
        expect(await store().get("a/b", { maxBytes })).toEqual(bytes.subarray(0, maxBytes));
      }
      expect(await Array.fromAsync(store().list(""))).toMatchObject([{ key: "a/b", sizeBytes: size }]);
    },
  );

  test("reports the time at which an object was stored, to its writer and in listings", async () => {
    const clock = new SystemClock();
    const beforeMs = clock.wallMs();
    const reported: number[] = [];
    await store().put("a/b", Buffer.alloc(1), { onStored: (storedMs) => reported.push(storedMs) });
    expect(reported).toEqual([expect.toSatisfy((ms: number) => beforeMs - 2000 < ms && ms < clock.wallMs() + 2000)]);
    const [listed] = await Array.fromAsync(store().list(""));
    // S3 gives whole seconds.
    expect(listed?.storedMs).toBeGreaterThan(beforeMs - 2000);
    expect(listed?.storedMs).toBeLessThan(clock.wallMs() + 2000);
  });

  test("keeps one complete version after concurrent puts to the same key", async () => {
    const versions = [1, 2, 3, 4].map((fill) => Buffer.alloc(100_000 * fill, fill));
    await Promise.all(versions.map((bytes) => store().put("a/b", bytes)));
    const kept = await store().get("a/b");
    expect(versions.filter((bytes) => kept?.equals(bytes))).toHaveLength(1);
  });

  test("deletes an object idempotently, and allows its key to be reused", async () => {
    await Promise.all(["a/b/c", "a/d"].map((key) => store().put(key, Buffer.from(key))));
    await store().delete("a/b/c");
    await store().delete("a/b/c");
    expect(await store().get("a/b/c")).toBeUndefined();
    expect(await Array.fromAsync(store().list(""))).toMatchObject([{ key: "a/d", sizeBytes: 3 }]);
    await store().put("a/b/c", Buffer.from("again"));
    expect(await store().get("a/b/c")).toEqual(Buffer.from("again"));
  });

  test("rejects with the reason of an aborted signal, and changes nothing", async () => {
    await store().put("a/kept", Buffer.from("x"));
    const call = { signal: AbortSignal.abort(new Error("stopped")) };
    await expect(store().put("a/new", Buffer.from("x"), call)).rejects.toThrow("stopped");
    await expect(store().get("a/kept", call)).rejects.toThrow("stopped");
    await expect(store().delete("a/kept", call)).rejects.toThrow("stopped");
    await expect(Array.fromAsync(store().list("", call))).rejects.toThrow("stopped");
    await expect(store().listFolders("", call)).rejects.toThrow("stopped");
    expect(await Array.fromAsync(store().list(""))).toMatchObject([{ key: "a/kept", sizeBytes: 1 }]);
  });
}

function describeListings(store: () => ObjectStore, isBrief: boolean): void {
  const keysOf = (folder: string, call?: ListCall) => Array.fromAsync(store().list(folder, call), ({ key }) => key);
  const putAll = async (keys: readonly string[]) => {
    for (let at = 0; at < keys.length; at += 50) {
      await Promise.all(keys.slice(at, at + 50).map((key) => store().put(key, Buffer.alloc(0))));
    }
  };

  test("lists a folder recursively in key order, optionally starting after a given key", async () => {
    const keys = ["t/base/0/1", "t/base/0/done.json", "t/base/1/1", "t/log/10-a", "t/log/20-a", "t/table.json"];
    await putAll([...keys.toReversed(), "t2/other", "u"]);
    expect(await keysOf("t/")).toEqual(keys);
    expect(await keysOf("t/", { pageSize: 2 })).toEqual(keys);
    expect(await keysOf("t/", { after: "t/base/0/1" })).toEqual(keys.slice(1));
    expect(await keysOf("t/log/", { after: "t/log/20" })).toEqual(["t/log/20-a"]);
    expect(await keysOf("t/log/", { after: "t/log/3" })).toEqual([]);
    expect(await keysOf("t/log/", { after: "a" })).toEqual(["t/log/10-a", "t/log/20-a"]);
    expect(await keysOf("none/")).toEqual([]);
    expect(await store().listFolders("")).toEqual(["t", "t2"]);
    expect(await store().listFolders("t/")).toEqual(["base", "log"]);
    expect(await store().listFolders("t/log/")).toEqual([]);
  });

  if (isBrief) return;
  test("lists more objects and folders than fit in one page of an S3 listing", async () => {
    const names = Array.from({ length: 1010 }, (_, at) => String(at).padStart(5, "0"));
    const keys = names.map((name) => `many/${name}/x`);
    await putAll(keys);
    expect(await keysOf("many/")).toEqual(keys);
    expect(await keysOf("many/", { after: "many/00002/x" })).toEqual(keys.slice(3));
    expect(await store().listFolders("many/")).toEqual(names);
  });
}
