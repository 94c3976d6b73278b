import { expect, test } from "vitest";
import { namedBackupKey } from "../../../backup/archive/names.ts";
import { deleteFromStore } from "../../../backup/cli/delete-backup.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { Output } from "../../../operator/cli/output.ts";
import { MemoryObjectStore } from "../../support/backup/memory-object-store.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

const [A, B] = ["a".repeat(32), "b".repeat(32)];

async function setUp() {
  const store = new MemoryObjectStore();
  for (const id of [A, B]) await store.put(namedBackupKey(id, "x"), Buffer.from("damaged"));
  const output = new Output({ isTty: false, columns: 80, write: () => {} });
  const remove = (name: string, clusterId?: string, wasRequested = false) =>
    deleteFromStore(store, { name, clusterId, wasRequested }, { output, clock: new VirtualClock() });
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
