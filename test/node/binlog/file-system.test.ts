import fs, { writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { NodeFileSystem } from "../../../node/binlog/file-system.ts";
import { describeFileSystem } from "../../contract/file-system.contract.ts";
import { MemoryFileSystem } from "../../support/storage/memory-file-system.ts";
import { makeSuiteFolder } from "../../support/temporary-folder.ts";

const root = makeSuiteFolder();
let count = 0;

describeFileSystem("NodeFileSystem", () => ({
  files: new NodeFileSystem(),
  directory: join(root, String(count++), "x"),
}));
describeFileSystem("MemoryFileSystem", () => ({ files: new MemoryFileSystem(), directory: "/x" }));

test("each call is reported to the disk meter, even if it fails", async () => {
  const reported: string[] = [];
  const files = new NodeFileSystem({
    begin: (call) => reported.push(call),
    end: () => reported.push("end"),
    watch: (kind, call) => call.finally(() => reported.push(kind)),
  });
  const file = files.open(join(root, "listened"), "create");
  file.write(Buffer.from("a"), { start: 0, end: 1 }, 0);
  file.syncNow();
  file.read(Buffer.alloc(1), 0);
  await file.sync();
  file.close();
  expect(() => files.syncDirectory(join(root, "missing"))).toThrow("ENOENT");
  expect(reported.join(" ")).toBe("other end logWrite end logWrite end other end sync other end logWrite end");
});

test("blocking and background syncs use different descriptors, because Linux reports an error once to each", async () => {
  const spies = [vi.spyOn(fs, "fdatasync"), vi.spyOn(fs, "fdatasyncSync")];
  syncBuiltinESMExports();
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
    syncBuiltinESMExports();
  });
  const file = new NodeFileSystem().open(join(root, "synced twice"), "create");
  const syncing = file.sync();
  file.syncNow();
  await syncing;
  const descriptors = new Set(spies.map((spy) => spy.mock.lastCall?.[0] as number));
  expect([...descriptors].map((fd) => fs.fstatSync(fd).ino)).toEqual(
    spies.map(() => fs.statSync(join(root, "synced twice")).ino),
  );
  file.close();
  for (const fd of descriptors) expect(() => fs.fstatSync(fd)).toThrow("EBADF");
});

function contentOf(files: MemoryFileSystem, path: string): string {
  const file = files.open(path, "read");
  const bytes = Buffer.alloc(100);
  return bytes.toString("latin1", 0, file.read(bytes, 0));
}

test("a simulated power cut keeps all synced bytes", () => {
  for (let seed = 0; seed < 20; seed++) {
    const files = new MemoryFileSystem();
    files.makeDirectory("/d");
    const file = files.open("/d/a", "create");
    file.write(Buffer.from("hello"), { start: 0, end: 5 }, 0);
    file.syncNow();
    files.syncDirectory("/d");
    file.write(Buffer.from("world"), { start: 0, end: 5 }, 5);
    files.losePower(seed);
    expect(contentOf(files, "/d/a").slice(0, 5)).toBe("hello");
    expect(contentOf(files, "/d/a").length).toBeLessThanOrEqual(10);
  }
});

test.each([
  ["loses its bytes although a later sync succeeds", false, "hello\0\0\0\0\0"],
  ["loses nothing if the bytes are written again", true, "helloworld"],
])("a simulated failure of a sync %s", (_, isRewritten, onDisk) => {
  const files = new MemoryFileSystem();
  const file = files.open("/d/a", "create");
  const write = (text: string, position: number) => file.write(Buffer.from(text), { start: 0, end: 5 }, position);
  write("hello", 0);
  file.syncNow();
  write("world", 5);
  files.failSyncWith = "EIO";
  expect(() => file.syncNow()).toThrow("EIO");
  files.failSyncWith = undefined;
  if (isRewritten) write("world", 5);
  file.syncNow();
  expect(contentOf(files, "/d/a")).toBe("helloworld");
  files.dropPageCache();
  expect(contentOf(files, "/d/a")).toBe(onDisk);
});

test("a simulated full disk writes part of the data and then throws ENOSPC", () => {
  const files = new MemoryFileSystem();
  files.makeDirectory("/d");
  files.freeBytes = 6;
  const file = files.open("/d/a", "create");
  file.write(Buffer.from("hello"), { start: 0, end: 5 }, 0);
  expect(() => file.write(Buffer.from("world"), { start: 0, end: 5 }, 5)).toThrow(
    expect.objectContaining({ code: "ENOSPC" }),
  );
  expect(file.sizeBytes()).toBe(7);
});

test("makeDirectory names the file that occupies the directory's path", () => {
  const path = join(root, "binlog");
  writeFileSync(path, "");
  expect(() => new NodeFileSystem().makeDirectory(path)).toThrow(
    `cannot make the directory ${path}: ${path} is not a directory`,
  );
});
