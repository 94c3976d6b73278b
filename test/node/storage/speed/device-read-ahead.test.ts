import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { createReadAheadCheck } from "../../../../node/storage/speed/device-read-ahead.ts";

const GIB = 2 ** 30;
const FILES: Readonly<Record<string, string>> = {
  "/sys/class/bdi/259:0/read_ahead_kb": "4096\n",
  "/sys/dev/block/259:1/../queue/read_ahead_kb": "4096\n",
  "/sys/class/bdi/259:2/read_ahead_kb": "128\n",
};

test.each([
  ["a disk with 4 MiB", 0x10300n, GIB, 4096],
  ["a partition of that disk", 0x10301n, GIB, 4096],
  ["that disk with few large values", 0x10300n, GIB - 1, undefined],
  ["a disk with Linux's usual size", 0x10302n, GIB, undefined],
  ["a file system without a device", 0x1en, GIB, undefined],
])("the read-ahead of %s is judged", (_, device, blobBytes, reported) => {
  const system = { findDevice: () => device, readText: (path: string) => present(FILES[path], "the file") };
  expect(createReadAheadCheck("", system)(blobBytes)).toBe(reported);
});
