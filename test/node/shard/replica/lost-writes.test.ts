import { expect, test, vi } from "vitest";
import { writeLostWrites } from "../../../../node/shard/replica/lost-writes.ts";
import { MemoryFileSystem } from "../../../support/storage/memory-file-system.ts";

test("a lost-writes file is durable, and never overwrites an existing file", async () => {
  const files = new MemoryFileSystem();
  const lost = { table: 1, slot: 2, term: 3, firstIndex: 4, bodies: [Buffer.from("one"), Buffer.from("three")] };
  const first = await writeLostWrites(files, "/lost", lost);
  const second = await writeLostWrites(files, "/lost", { ...lost, bodies: [Buffer.from("two")] });
  expect([first, second]).toEqual(["/lost/1-2-3-4.log", "/lost/1-2-3-4-2.log"]);
  files.losePower(1);
  const file = files.open(first, "read");
  expect(file.sizeBytes()).toBe(8 + 3 + 8 + 5);
  const bytes = Buffer.alloc(11);
  file.read(bytes, 0);
  expect(bytes.toString("latin1", 8)).toBe("one");
  expect(bytes.readUInt32BE(0)).toBe(3);
});

test("saving the same lost writes again reuses a complete file, but not a truncated one", async () => {
  const files = new MemoryFileSystem();
  const lost = { table: 1, slot: 2, term: 3, firstIndex: 4, bodies: [Buffer.from("one")] };
  const torn = files.open(await writeLostWrites(files, "/lost", lost), "write");
  torn.truncate(5);
  torn.close();
  expect(await writeLostWrites(files, "/lost", lost)).toBe("/lost/1-2-3-4-2.log");
  expect(await writeLostWrites(files, "/lost", lost)).toBe("/lost/1-2-3-4-2.log");
  expect(files.list("/lost")).toEqual(["1-2-3-4-2.log", "1-2-3-4.log"]);
});

test("a file whose sync has failed is written again before it is reused", async () => {
  const files = new MemoryFileSystem();
  const lost = { table: 1, slot: 2, term: 3, firstIndex: 4, bodies: [Buffer.from("one")] };
  files.failSyncWith = "EIO";
  vi.spyOn(files, "removeInBackground").mockRejectedValueOnce(new Error("EIO"));
  await expect(writeLostWrites(files, "/lost", lost)).rejects.toMatchObject({ code: "EIO" });
  files.failSyncWith = undefined;
  const path = await writeLostWrites(files, "/lost", lost);
  files.losePower(1);
  expect(files.files.get(path)?.bytes.toString("latin1", 8)).toBe("one");
});
