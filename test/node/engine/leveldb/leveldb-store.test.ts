import { randomBytes } from "node:crypto";
import { mkdtemp, readdir, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ClassicLevel } from "classic-level";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { LevelStore } from "../../../../node/engine/leveldb/leveldb-store.ts";
import { describeStore } from "../../../contract/store.contract.ts";
import { canMount, SmallDisk } from "../../../support/limits/small-disk.ts";

const options = { memtableBytes: 1 << 20, blockCacheBytes: 1 << 20 };
let root: string;
let count = 0;

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), "pika-level-"));
});

afterAll(async () => {
  await rm(root, { recursive: true, force: true });
});

const newLocation = () => join(root, String(count++));

describeStore("LevelStore", async () => new LevelStore({ ...options, location: newLocation() }));

test("opening a database that is already open fails with an explanation", async () => {
  const location = newLocation();
  const first = new LevelStore({ ...options, location });
  await first.open();
  await expect(new LevelStore({ ...options, location }).open()).rejects.toMatchObject({
    code: "StoreFailed",
    message: expect.stringContaining("another process has it open"),
  });
  await first.close();
});

test("a database that was written with LevelDB's default SST file size stays readable and writable", async () => {
  const location = newLocation();
  const bytes = { keyEncoding: "buffer", valueEncoding: "buffer" } as const;
  const keyOf = (i: number) => Buffer.from(`key ${i}`);
  const before = new ClassicLevel<Buffer, Buffer>(location, { ...bytes, writeBufferSize: 1 << 20 });
  await before.open();
  const value = randomBytes(3000);
  for (let from = 0; from < 4000; from += 1000) {
    const batch = before.batch();
    for (let i = from; i < from + 1000; i++) batch.put(keyOf((i * 7919) % 4000), value);
    await batch.write();
  }
  await before.close();
  const store = new LevelStore({ ...options, location, maxOpenFiles: 100 });
  await store.open();
  const batch = store.newBatch();
  for (let i = 0; i < 4000; i += 2) batch.put(keyOf(i), keyOf(i));
  await store.write(batch, { sync: true });
  for (const reopens of [false, true]) {
    if (reopens) {
      await store.close();
      await store.open();
    }
    const wrong = Array.from({ length: 4000 }, (_, i) => i).filter(
      (i) => !store.getSync(keyOf(i))?.equals(i % 2 === 0 ? keyOf(i) : value),
    );
    expect(wrong).toEqual([]);
  }
  await store.close();
});

test("opening a database with a corrupt manifest fails with StoreCorrupt", async () => {
  const location = newLocation();
  const store = new LevelStore({ ...options, location });
  await store.open();
  await store.close();
  const manifest = (await readdir(location)).find((name) => name.startsWith("MANIFEST")) ?? "";
  await writeFile(join(location, manifest), "this is no manifest");
  await expect(store.open()).rejects.toMatchObject({ code: "StoreCorrupt" });
});

test.runIf(canMount())(
  "after a disk-full error, LevelDB refuses writes until it is reopened, and keeps all acknowledged writes",
  async () => {
    const disk = new SmallDisk(newLocation(), 24);
    const store = new LevelStore({ ...options, location: join(disk.path, "database") });
    onTestFinished(async () => {
      await store.close();
      disk.remove();
    });
    await store.open();
    const write = (key: string, value: Buffer) => {
      const batch = store.newBatch();
      batch.put(Buffer.from(key), value);
      return store.write(batch, { sync: true });
    };
    const taken: string[] = [];
    for (let round = 0; round < 5; round++) {
      await write(`before ${round}`, Buffer.from("1"));
      taken.push(`before ${round}`);
      disk.fillTo(20_000);
      await expect(write("large", randomBytes(200_000))).rejects.toMatchObject({ code: "StoreFull" });
      disk.makeRoom();
      const behind = write(`behind ${round}`, Buffer.from("2"));
      if (
        await behind.then(
          () => true,
          () => false,
        )
      )
        taken.push(`behind ${round}`);
      await store.close();
      await store.open();
      for (const key of taken) expect([key, store.getSync(Buffer.from(key)) !== undefined]).toEqual([key, true]);
    }
  },
);

test("operations on a closed store fail with an error", async () => {
  const store = new LevelStore({ ...options, location: newLocation() });
  expect(() => store.newBatch()).toThrow("is not open");
  await expect(store.getMany([Buffer.from("k")])).rejects.toMatchObject({ code: "StoreFailed" });
});

test("an open iterator or pin does not make compaction keep old versions of a key", async () => {
  const location = newLocation();
  const store = new LevelStore({ ...options, location });
  await store.open();
  const range = { gte: Buffer.from("a"), lt: Buffer.from("z") };
  const iterator = store.iterate(range);
  store.pin();
  for (let version = 0; version < 10; version++) {
    const batch = store.newBatch();
    batch.put(Buffer.from("key"), randomBytes(600_000));
    await store.write(batch, { sync: false });
  }
  await store.compact(range);
  expect(await iterator.next(1)).toEqual([]);
  await store.close();
  const files = await Promise.all((await readdir(location)).map((name) => stat(join(location, name))));
  expect(files.reduce((sum, { size }) => sum + size, 0)).toBeLessThan(1_000_000);
});
