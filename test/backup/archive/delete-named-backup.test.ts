import { expect, test } from "vitest";
import { deleteNamedBackup } from "../../../backup/archive/delete-named-backup.ts";
import { namedBackupKey } from "../../../backup/archive/names.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { MemoryObjectStore } from "../../support/backup/memory-object-store.ts";

const [A, B] = ["a".repeat(32), "b".repeat(32)];

async function setUp() {
  const store = new MemoryObjectStore();
  for (const id of [A, B]) await store.put(namedBackupKey(id, "x"), Buffer.from("damaged"));
  const remove = (name: string, clusterId?: string, mayBeMissing = false) =>
    deleteNamedBackup(store, { name, clusterId, mayBeMissing });
  return { store, remove };
}

test("deletes one cluster's backup, and never chooses between two", async () => {
  const { store, remove } = await setUp();
  await expect(remove("x")).rejects.toThrow("choose one with --cluster-id");
  await remove("x", A);
  await expect(remove("x", A)).rejects.toThrow('has no backup "x"');
  expect([...store.objects.keys()]).toEqual([namedBackupKey(B, "x")]);
});

test("an unknown name is an error, unless its request was removed", async () => {
  const { remove } = await setUp();
  await expect(remove("y")).rejects.toThrow('has no backup "y"; it has x');
  await expect(remove("y", A, true)).resolves.toBeUndefined();
});

test("says that the name stays taken on a locked bucket", async () => {
  const { store, remove } = await setUp();
  store.delete = () => Promise.reject(new OperatingError("ObjectLocked", "the bucket refuses"));
  await expect(remove("x", A)).rejects.toThrow("backup x stays, and so its name is taken");
});
