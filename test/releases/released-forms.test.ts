/**
 * Checks that the stored samples of releases contain the storage formats that they are meant to cover. The samples of 0.5.0 have
 * the formats of feature level 5, which the current version converts to level 6. Those of 0.6.0 have long records and zstd,
 * and those of 0.7.0 have approximate slots.
 */

import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { zstdDecompressSync } from "node:zlib";
import { expect, onTestFinished, test } from "vitest";
import { unpackLog, unpackPart } from "../../backup/archive/objects.ts";
import { KIND_PAGE } from "../../node/engine/format/key-codec.ts";
import { createDiskStore } from "../support/storage/disk-stores.ts";
import { readForms, type StoredForms } from "../support/storage/stored-forms.ts";
import { countBuffers } from "../support/storage/stored-pages.ts";
import { OpenedRelease, unorderedKeys } from "./opened-release.ts";
import { send } from "./sample-data.ts";
import { readKey } from "./table-contents.ts";

const RELEASE = "1636d83f";
const LEVEL_SIX_RELEASE = "f98ead51";
const ZSTD_MAGIC = Buffer.of(0x28, 0xb5, 0x2f, 0xfd);
const COLLECTIONS = ["medium-list", "medium-hash", "medium-set", "medium-zset"];
const STAGED_PAGES = /putpages.*putpages.*setpages/is;

function open(set: string, release = RELEASE): OpenedRelease {
  const opened = new OpenedRelease(release, set);
  onTestFinished(() => opened.remove());
  return opened;
}

async function readStored({ cluster }: OpenedRelease, node = "alone"): Promise<StoredForms> {
  const store = createDiskStore(join(cluster.dataOf(node), "database"));
  await store.open();
  return await readForms(store).finally(() => store.close());
}

function readFiles({ directory }: OpenedRelease, pattern: string): { key: string; bytes: Buffer }[] {
  return globSync(join(directory, pattern))
    .toSorted()
    .map((key) => ({ key, bytes: readFileSync(key) }));
}

test.each(["alone-stopped", "alone-killed"])("%s has write buffers, staged pages and small trees", async (set) => {
  const opened = open(set);
  const { forms, bufferCount } = await readStored(opened);
  expect(bufferCount).toBeGreaterThan(0);
  expect(COLLECTIONS.map((key) => forms[key])).toEqual(COLLECTIONS.map(() => "tree"));
  expect(forms["medium-string"]).toBe("whole");
  const log = Buffer.concat(readFiles(opened, "alone/binlog/*").map(({ bytes }) => bytes));
  expect(STAGED_PAGES.test(log.toString("latin1"))).toBe(true);
});

test("the archive has write buffers and staged pages", async () => {
  const opened = open("archive");
  const parts = await Promise.all(readFiles(opened, "*/*/base/*/*/0*").map((file) => unpackPart(file)));
  const pages = parts.flatMap(({ entries }) => [...entries]).filter(({ key }) => key[0] === KIND_PAGE);
  expect(countBuffers(pages)).toBeGreaterThan(0);
  const logs = await Promise.all(readFiles(opened, "*/*/log/*").map((file) => unpackLog(file)));
  expect(STAGED_PAGES.test(Buffer.concat(logs.flatMap(({ runs }) => runs)).toString("latin1"))).toBe(true);
});

test("small trees fold at a write and not at a replay, and keep their contents", async () => {
  const opened = open("alone-killed");
  const { cluster, contents, level } = opened;
  const keys = [...COLLECTIONS, "medium-string", "medium-expiring-fields"];
  const stopAndReadForms = async () => {
    await cluster.end("SIGTERM");
    const { forms } = await readStored(opened);
    return keys.map((key) => forms[key]).join(" ");
  };
  await cluster.startAlone();
  expect(await stopAndReadForms()).toBe("tree tree tree tree whole tree");

  await cluster.startAlone();
  await cluster.atAlone((redis) =>
    send(redis, [
      ["RPUSH", "medium-list", "more"],
      ["RPOP", "medium-list"],
      ["HSET", "medium-hash", "more", "1"],
      ["HDEL", "medium-hash", "more"],
      ["SADD", "medium-set", "more"],
      ["SREM", "medium-set", "more"],
      ["ZADD", "medium-zset", "1", "more"],
      ["ZREM", "medium-zset", "more"],
      ["SETRANGE", "medium-string", "0", "element"],
      ["HSET", "medium-expiring-fields", "more", "1"],
      ["HDEL", "medium-expiring-fields", "more"],
    ]),
  );
  expect(await stopAndReadForms()).toBe("split split split split split tree");

  await cluster.startAlone();
  const found = await cluster.atAlone((redis) =>
    Promise.all(keys.map((key) => readKey(redis, Buffer.from(key), level))),
  );
  expect(unorderedKeys(found)).toEqual(unorderedKeys(contents.tables.default?.filter(({ key }) => keys.includes(key))));
});

function hasZstdFrame({ bytes }: { bytes: Buffer }): boolean {
  const at = bytes.indexOf(ZSTD_MAGIC);
  return at >= 0 && zstdDecompressSync(bytes.subarray(at)).length > 0;
}

test.each([
  ["alone-stopped", "alone"],
  ["alone-killed", "alone"],
  ["cluster-killed", "node-0"],
])("in %s of 0.6.0, %s has heads with and without changes, and files with zstd", async (set, node) => {
  const opened = open(set, LEVEL_SIX_RELEASE);
  // Read the files first, because opening the database writes new ones.
  for (const kind of ["sst", "blob"])
    expect(readFiles(opened, `${node}/database/*.${kind}`).some(hasZstdFrame), kind).toBe(true);
  const { forms, headRanges } = await readStored(opened, node);
  const types = ["list", "hash", "set", "zset"];
  for (const key of ["long-rewritten", "unchanged-string", ...types.map((type) => `unchanged-${type}`)])
    expect(headRanges[key], key).toBe(0);
  for (const key of ["long-appended", "long-expiring", "long-document", ...COLLECTIONS])
    expect(headRanges[key], key).toBeGreaterThan(0);
  expect(headRanges["long-patched"]).toBe(4);
  expect([forms["long-shortened"], forms["long-gone"]]).toEqual(["short", undefined]);
});

test.each([
  ["alone-approximate", "alone"],
  ["cluster-stopped", "node-0"],
  ["cluster-killed", "node-0"],
])("in %s of 0.7.0, %s has approximate slots", (set, node) => {
  const [identity] = readFiles(open(set, "4929c7fc"), `${node}/identity.json`);
  expect(JSON.parse(`${identity?.bytes}`)).toMatchObject({ formatVersion: 4 });
});
