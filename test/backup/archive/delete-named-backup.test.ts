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

test("deleting a named backup requires --cluster-id if two clusters use the name, and spares the other cluster's backup", async () => {
  const { store, remove } = await setUp();
  await expect(remove("x")).rejects.toThrow("choose one with --cluster-id");
  await remove("x", A);
  await expect(remove("x", A)).rejects.toThrow('has no backup "x"');
  expect([...store.objects.keys()]).toEqual([namedBackupKey(B, "x")]);
});

test("deleting a backup that the archive lacks is an error, unless a request for that backup was just removed", async () => {
  const { remove } = await setUp();
  await expect(remove("y")).rejects.toThrow('has no backup "y"; it has x');
  await expect(remove("y", A, true)).resolves.toBeUndefined();
});

test("if a locked bucket refuses to delete a backup, the error says that the backup's name stays taken", async () => {
  const { store, remove } = await setUp();
  store.delete = () => Promise.reject(new OperatingError("ObjectLocked", "the bucket refuses"));
  await expect(remove("x", A)).rejects.toThrow("backup x stays, and so its name is taken");
});
