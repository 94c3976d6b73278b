import { expect, test } from "vitest";
import { describeStore } from "../../contract/store.contract.ts";
import { MemoryStore } from "./memory-store.ts";

describeStore("MemoryStore", async () => new MemoryStore());

const KEY = Buffer.from("k");

async function write(store: MemoryStore, value: string, sync: boolean): Promise<void> {
  const batch = store.newBatch();
  batch.put(KEY, Buffer.from(value));
  await store.write(batch, { sync });
}

test("MemoryStore.losePower drops the newest unsynced batches, and keeps synced ones", async () => {
  const store = new MemoryStore();
  await store.open();
  await write(store, "synced", true);
  await write(store, "first", false);
  await write(store, "second", false);
  expect(store.unsyncedBatchCount).toBe(2);
  store.losePower(1);
  await store.open();
  expect(store.getSync(KEY)?.toString()).toBe("first");
  await write(store, "third", false);
  await write(store, "fourth", true);
  store.losePower();
  await store.open();
  expect(store.getSync(KEY)?.toString()).toBe("fourth");
});

test("once MemoryStore is full, it refuses every write until it is reopened", async () => {
  const store = new MemoryStore({ capacityBytes: 4 });
  await store.open();
  await write(store, "1", true);
  await expect(write(store, "too much", true)).rejects.toMatchObject({ code: "StoreFull" });
  store.faults.capacityBytes = 100;
  await expect(write(store, "2", true)).rejects.toMatchObject({ code: "StoreFull" });
  expect(store.getSync(KEY)?.toString()).toBe("1");
  await store.close();
  await store.open();
  await write(store, "2", true);
  expect(store.getSync(KEY)?.toString()).toBe("2");
});

test("MemoryStore's fault hooks can delay reads and fail writes", async () => {
  const store = new MemoryStore();
  await store.open();
  await write(store, "1", true);
  const { promise, resolve } = Promise.withResolvers<void>();
  let syncReads = 0;
  store.faults.delayRead = () => promise;
  store.faults.onReadSync = () => syncReads++;
  store.faults.beforeWrite = () => Promise.reject(new Error("no"));
  let values: readonly (Buffer | undefined)[] | undefined;
  const reading = store.getMany([KEY]).then((found) => {
    values = found;
  });
  await expect(write(store, "2", true)).rejects.toThrow("no");
  expect(store.getSync(KEY)?.toString()).toBe("1");
  expect(syncReads).toBe(1);
  expect(values).toBeUndefined();
  resolve();
  await reading;
  expect(values?.[0]?.toString()).toBe("1");
});
