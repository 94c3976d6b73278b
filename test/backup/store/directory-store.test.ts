import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { describe, expect, test } from "vitest";
import { openStore } from "../../../backup/store/open-store.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { canMount, SmallDisk } from "../../support/limits/small-disk.ts";
import { makeSuiteFolder } from "../../support/temporary-folder.ts";
import { describeObjectStore } from "./object-store.contract.ts";

const root = makeSuiteFolder();
let count = 0;
const newPath = () => join(root, `archive ${count++}`, "below");
const open = (path: string) =>
  openStore({ url: pathToFileURL(path).href, endpoint: "", region: "", caFile: "" }, { clock: new SystemClock() });
const BYTES = Buffer.from("bytes");

describeObjectStore("a directory", () => open(newPath()));

test("the directory store creates its directory at the first put, with no permissions for other users", async () => {
  const path = newPath();
  const store = await open(path);
  await store.listFolders("");
  expect(existsSync(path)).toBe(false);
  await store.put("a/b", BYTES);
  expect([path, join(path, "a/b")].map((one) => statSync(one).mode & 0o007)).toEqual([0, 0]);
});

test("the directory store removes empty directories without breaking another store's concurrent puts", async () => {
  const path = newPath();
  const stores = [await open(path), await open(path)];
  await Promise.all(
    stores.map(async (store, at) => {
      for (let round = 0; round < 30; round++) {
        await store.put(`a/b/${at}`, BYTES);
        await store.delete(`a/b/${at}`);
      }
    }),
  );
  expect(await stores[0]?.listFolders("")).toEqual([]);
});

test("the directory store deletes stale temporary files, and keeps recent ones", async () => {
  const path = newPath();
  await (await open(path)).put("a", BYTES);
  for (const name of ["old", "new"]) writeFileSync(join(path, ".incoming", name), "half");
  utimesSync(join(path, ".incoming/old"), 1000, 1000);
  const store = await open(path);
  await store.put("a", BYTES);
  expect(readdirSync(join(path, ".incoming"))).toEqual(["new"]);
  expect(await Array.fromAsync(store.list(""))).toMatchObject([{ key: "a", sizeBytes: BYTES.length }]);
});

test.each(["../outside", "a/../../outside", "/a", "a//b", ".incoming/a"])(
  "the directory store refuses an unsafe key: %s",
  async (key) => {
    const store = await open(newPath());
    await expect(store.get(key)).rejects.toMatchObject({ code: "BadObjectKey" });
    await expect(store.put(key, BYTES)).rejects.toMatchObject({ code: "BadObjectKey" });
  },
);

test("the directory store fails with BadStoreUrl if its URL points to a file", async () => {
  writeFileSync(join(root, "file"), "");
  const store = await open(join(root, "file"));
  const failure = { code: "BadStoreUrl", message: expect.stringContaining("give the URL of a directory") };
  await expect(store.put("a/b", BYTES)).rejects.toMatchObject(failure);
  await expect(store.listFolders("")).rejects.toMatchObject(failure);
});

describe.runIf(canMount())("on a small volume", () => {
  test("put fails with StoreFull or StoreReadOnly, and leaves no partial file", async () => {
    const disk = new SmallDisk(join(root, "disk"), 1);
    try {
      const store = await open(disk.path);
      await store.put("a/b", BYTES);
      await expect(store.put("a/b", Buffer.alloc(2 << 20))).rejects.toMatchObject({ code: "StoreFull" });
      expect(readdirSync(join(disk.path, ".incoming"))).toEqual([]);
      execFileSync("mount", ["-o", "remount,ro", disk.path]);
      await expect(store.put("a/c", BYTES)).rejects.toMatchObject({ code: "StoreReadOnly" });
      expect(await store.get("a/b")).toEqual(BYTES);
    } finally {
      disk.remove();
    }
  });
});
