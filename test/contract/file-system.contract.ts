/** The contract tests that every FileSystem must pass, both the real one and the in-memory fake. */

import { describe, expect, test } from "vitest";
import type { BackgroundWrite, FileSystem } from "../../node/binlog/file-system.ts";

const ALL = { start: 0, end: 5 };

/** @param open returns a file system, and the path of a directory in it that does not exist yet. */
export function describeFileSystem(name: string, open: () => { files: FileSystem; directory: string }): void {
  describe(`${name} as a FileSystem`, () => {
    test("reads back the bytes that were written at each offset", async () => {
      const { files, directory } = open();
      files.makeDirectory(directory);
      files.makeDirectory(directory);
      const file = files.open(`${directory}/a`, "create");
      file.write(Buffer.from("xhello"), { start: 1, end: 6 }, 0);
      file.write(Buffer.from("HELLO"), ALL, 3);
      expect(file.sizeBytes()).toBe(8);
      file.syncNow();
      await file.sync();
      file.close();
      files.syncDirectory(directory);
      const again = files.open(`${directory}/a`, "read");
      const bytes = Buffer.alloc(10);
      expect(again.read(bytes, 0)).toBe(8);
      expect(bytes.toString("latin1", 0, 8)).toBe("helHELLO");
      expect(again.read(bytes, 6)).toBe(2);
      expect(again.read(bytes, 8)).toBe(0);
      again.close();
    });

    test("reads in the background up to the file's end, even if the file is removed meanwhile", async () => {
      const { files, directory } = open();
      files.makeDirectory(directory);
      const file = files.open(`${directory}/a`, "create");
      file.write(Buffer.from("hello"), ALL, 0);
      file.close();
      const bytes = Buffer.alloc(10);
      const read = files.readInBackground(`${directory}/a`, bytes, 1);
      await files.removeInBackground(`${directory}/a`);
      expect(bytes.toString("latin1", 0, await read)).toBe("ello");
      await expect(files.readInBackground(`${directory}/a`, bytes, 0)).rejects.toMatchObject({ code: "ENOENT" });
    });

    test("makes a directory, and creates and extends a file, in the background", async () => {
      const { files, directory } = open();
      const path = `${directory}/inner/a`;
      files.makeDirectory(directory);
      for (let i = 0; i < 2; i++) await files.makeDirectoryInBackground(`${directory}/inner`);
      const write = (text: string, how: BackgroundWrite) => files.writeInBackground(path, Buffer.from(text), how);
      await expect(write("x", { mode: "write" })).rejects.toMatchObject({ code: "ENOENT" });
      await write("hello", { mode: "create" });
      await write("p me", { mode: "write", position: 3, sync: true });
      await expect(write("x", { mode: "create" })).rejects.toMatchObject({ code: "EEXIST" });
      const bytes = Buffer.alloc(10);
      expect(bytes.toString("latin1", 0, await files.readInBackground(path, bytes, 0))).toBe("help me");
    });

    test("appends in the background at the file's end, and never over bytes that were written meanwhile", async () => {
      const { files, directory } = open();
      files.makeDirectory(directory);
      const append = () => files.writeInBackground(`${directory}/a`, Buffer.alloc(3), { mode: "append" });
      await expect(append()).rejects.toMatchObject({ code: "ENOENT" });
      const file = files.open(`${directory}/a`, "create");
      const appended = append();
      file.write(Buffer.from("hello"), ALL, 0);
      await appended;
      const sizeBytes = file.sizeBytes();
      await append();
      const bytes = Buffer.alloc(20);
      expect(bytes.toString("latin1", 0, file.read(bytes, 0))).toBe("hello".padEnd(sizeBytes + 3, "\0"));
      file.close();
    });

    test("truncates a file, and reopens it for writing without losing its contents", () => {
      const { files, directory } = open();
      files.makeDirectory(directory);
      const file = files.open(`${directory}/a`, "create");
      file.write(Buffer.from("hello"), ALL, 0);
      file.truncate(2);
      expect(file.sizeBytes()).toBe(2);
      file.close();
      const again = files.open(`${directory}/a`, "write");
      again.write(Buffer.from("!"), { start: 0, end: 1 }, 2);
      const bytes = Buffer.alloc(5);
      expect(bytes.toString("latin1", 0, again.read(bytes, 0))).toBe("he!");
      again.close();
    });

    test("lists a directory in sorted order, reflecting removals and renames", () => {
      const { files, directory } = open();
      files.makeDirectory(directory);
      for (const name of ["b", "a", "c"]) files.open(`${directory}/${name}`, "create").close();
      files.remove(`${directory}/a`);
      files.rename(`${directory}/b`, `${directory}/d`);
      expect(files.list(directory)).toEqual(["c", "d"]);
    });

    test("keeps writing to an open file after it is renamed", () => {
      const { files, directory } = open();
      files.makeDirectory(directory);
      const file = files.open(`${directory}/a`, "create");
      files.rename(`${directory}/a`, `${directory}/b`);
      file.write(Buffer.from("xy"), { start: 0, end: 2 }, 3);
      file.close();
      const renamed = files.open(`${directory}/b`, "read");
      expect(renamed.sizeBytes()).toBe(5);
      renamed.close();
    });

    test("removes a file and syncs a directory in the background", async () => {
      const { files, directory } = open();
      files.makeDirectory(directory);
      files.open(`${directory}/a`, "create").close();
      await files.removeInBackground(`${directory}/a`);
      await files.syncDirectoryInBackground(directory);
      expect(files.list(directory)).toEqual([]);
      await expect(files.removeInBackground(`${directory}/a`)).rejects.toMatchObject({ code: "ENOENT" });
    });

    test("reports the available and total disk space", () => {
      const { files, directory } = open();
      files.makeDirectory(directory);
      const { availableBytes, sizeBytes } = files.room(directory);
      expect(availableBytes).toBeGreaterThan(0);
      expect(sizeBytes).toBeGreaterThanOrEqual(availableBytes);
    });

    test("throws ENOENT for a missing path, and EEXIST when creating an existing file", () => {
      const { files, directory } = open();
      expect(() => files.list(directory)).toThrow(expect.objectContaining({ code: "ENOENT" }));
      files.makeDirectory(directory);
      files.open(`${directory}/a`, "create").close();
      expect(() => files.open(`${directory}/a`, "create")).toThrow(expect.objectContaining({ code: "EEXIST" }));
      expect(() => files.open(`${directory}/b`, "read")).toThrow(expect.objectContaining({ code: "ENOENT" }));
      expect(() => files.remove(`${directory}/b`)).toThrow(expect.objectContaining({ code: "ENOENT" }));
    });
  });
}
