/** The samples of 0.5.0 have the forms of feature level 5, and today's program gives them those of level 6. */

import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { unpackLog, unpackPart } from "../../backup/archive/objects.ts";
import { KIND_PAGE } from "../../node/engine/format/key-codec.ts";
import { createDiskStore } from "../support/storage/disk-stores.ts";
import { readForms, type StoredForms } from "../support/storage/stored-forms.ts";
import { countBuffers } from "../support/storage/stored-pages.ts";
import { OpenedRelease, unorderedKeys } from "./opened-release.ts";
import { hasCommit, ProgramCopy } from "./program-copy.ts";
import { send } from "./sample-data.ts";
import { readKey } from "./table-contents.ts";

const RELEASE = "1636d83f";
const COLLECTIONS = ["medium-list", "medium-hash", "medium-set", "medium-zset"];
const STAGED_PAGES = /putpages.*putpages.*setpages/is;

function open(set: string): OpenedRelease {
  const opened = new OpenedRelease(RELEASE, set);
  onTestFinished(() => opened.remove());
  return opened;
}

async function readStored({ cluster }: OpenedRelease): Promise<StoredForms> {
  const store = createDiskStore("RocksDB", join(cluster.dataOf("alone"), "database"));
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

test.runIf(hasCommit(RELEASE, "the folding of released trees"))(
  "small trees fold at a write and not at a replay, keep their contents, and are then refused by 0.5.0",
  async () => {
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

    const released = new ProgramCopy(RELEASE);
    onTestFinished(() => released.remove());
    await expect(cluster.startAlone({ program: released.program })).rejects.toThrow(/version 3/);
    await cluster.startAlone();
    const found = await cluster.atAlone((redis) =>
      Promise.all(keys.map((key) => readKey(redis, Buffer.from(key), level))),
    );
    expect(unorderedKeys(found)).toEqual(
      unorderedKeys(contents.tables.default?.filter(({ key }) => keys.includes(key))),
    );
  },
);
