import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { run } from "../../packaging/checkout.ts";
import { checkBinaries } from "../../packaging/image-layout.ts";
import { makeFolder } from "../support/temporary-folder.ts";

/** The start of an ELF header for each architecture. */
const AMD64 = Buffer.from("7f454c4602010100000000000000000003003e00", "hex");
const ARM64 = Buffer.from("7f454c460201010000000000000000000300b700", "hex");
const FILES = {
  "usr/local/bin/node": ARM64,
  "usr/lib/libstdc++.so.6": ARM64,
  "app/a/classic-level.armv8.node": ARM64,
  "app/b/rocksdb-js.node": ARM64,
  "app/short.js": Buffer.from("1"),
};

function check(changes: Readonly<Record<string, Buffer>>): Promise<number> {
  const folder = makeFolder();
  for (const [path, bytes] of Object.entries({ ...FILES, ...changes })) {
    mkdirSync(dirname(join(folder, "root", path)), { recursive: true });
    writeFileSync(join(folder, "root", path), bytes);
  }
  run("tar", ["-czf", "layer", "-C", "root", "."], folder);
  return checkBinaries({ platform: "linux/arm64", layers: [join(folder, "layer")] });
}

test("an image with binaries of its own platform passes", async () => {
  expect(await check({})).toBe(4);
});

test("a foreign binary is found under any name", async () => {
  await expect(check({ "app/data.txt": AMD64 })).rejects.toThrow("app/data.txt is for linux/amd64");
});

test("an image without RocksDB is refused", async () => {
  await expect(check({ "app/b/rocksdb-js.node": Buffer.alloc(0) })).rejects.toThrow(/no binary matches .*rocksdb/);
});
