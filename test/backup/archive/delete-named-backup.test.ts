import { expect, test } from "vitest";
import { deleteNamedBackup } from "../../../backup/archive/delete-named-backup.ts";
import { logKey, namedBackupKey, tableFolder } from "../../../backup/archive/names.ts";
import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import { MemoryObjectStore } from "../../support/backup/memory-object-store.ts";

const [A, B] = ["a".repeat(32), "b".repeat(32)];
const NOW_MS = Date.UTC(2026, 0);
const DAY_MS = 86_400_000;
const CLOCK = { wallMs: () => NOW_MS };

async function setUp() {
  const store = new MemoryObjectStore();
  for (const id of [A, B]) await store.put(namedBackupKey(id, "x"), Buffer.from("damaged"));
  const remove = (name: string, clusterId?: string, mayBeMissing = false) =>
    deleteNamedBackup(store, { name, clusterId, mayBeMissing, isReleased: false }, { clock: CLOCK });
  /** Stores a log object of cluster A. Both times are relative to now. */
  const putLog = (table: number, { storedMs, builtMs = storedMs }: { storedMs: number; builtMs?: number }) => {
    store.clock = { wallMs: () => NOW_MS + storedMs };
    const folder = tableFolder(A, { id: table, hashSeed: "c".repeat(16) });
    return store.put(logKey(folder, { timeMs: NOW_MS + builtMs, run: "d".repeat(16) }), Buffer.alloc(0));
  };
  return { store, remove, putLog };
}

test("a backup is not deleted while any table of its cluster is archived, unless that cluster has released it", async () => {
  const { store, remove, putLog } = await setUp();
  await putLog(1, { storedMs: -DAY_MS });
  await putLog(2, { storedMs: -DAY_MS });
  await putLog(2, { storedMs: -290_000 });
  await expect(remove("x", A)).rejects.toThrow(/290 s ago.*`kubectl pika backup delete x`.*--manager.*again in 10 s$/);
  expect(store.objects.has(namedBackupKey(A, "x"))).toBe(true);
  await expect(remove("x", B)).resolves.toBe(B);
  const released = { name: "x", mayBeMissing: false, isReleased: true };
  await expect(deleteNamedBackup(store, released, { clock: CLOCK })).resolves.toBe(A);
});

test.each([
  ["is five minutes old", { storedMs: -300_000 }, 0, A],
  ["is old, and the nodes' clocks were ahead", { storedMs: -DAY_MS, builtMs: DAY_MS }, 0, A],
  ["is new, and the nodes' clocks are behind", { storedMs: 0, builtMs: -DAY_MS }, 0, "0 s ago"],
  ["is new, and this machine's clock is ahead", { storedMs: -DAY_MS }, -DAY_MS, "0 s ago"],
  ["is old, and this machine's clock is behind", { storedMs: 0 }, DAY_MS, A],
  ["is in the future", { storedMs: DAY_MS }, 0, "check the clocks"],
])("the store's clock decides whether a cluster is running: its log %s", async (_, times, storeLeadMs, outcome) => {
  const { store, remove, putLog } = await setUp();
  await putLog(1, times);
  Object.assign(store, { listedMs: NOW_MS + storeLeadMs });
  const result = await remove("x", A).catch(messageOf);
  if (outcome === A) expect(result).toBe(A);
  else expect(result).toContain(outcome);
});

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
