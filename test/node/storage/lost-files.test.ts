/** Deletes, empties or truncates each file of a data directory. The node must then have all its data, or report damage. */

import { randomBytes } from "node:crypto";
import { cpSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { codeOf } from "../../../node/base/errors.ts";
import { isStoreDamage, type StoreEntry } from "../../../node/engine/store/store.ts";
import { isDataFault } from "../../../node/program/replace-data.ts";
import { LAST_BATCH_FILE } from "../../../node/storage/batch-marks.ts";
import { ALL_KEYS } from "../../../node/storage/conversion.ts";
import { NodeStore } from "../../../node/storage/node-store.ts";
import { startDiskNode } from "../../support/nodes/disk-node.ts";
import { numberedKeys } from "../../support/nodes/ordered-nodes.ts";
import { createDiskStore, filesIn, putAll } from "../../support/storage/disk-stores.ts";
import { makeSuiteFolder } from "../../support/temporary-folder.ts";

const root = makeSuiteFolder();
let count = 0;

const HARMS = {
  missing: (path: string) => rmSync(path),
  empty: (path: string) => truncateSync(path, 0),
  truncated: (path: string) => truncateSync(path, statSync(path).size >> 1),
};
const OUR_KEYS = { gte: Buffer.from("key"), lt: Buffer.from("kez") };

function copyOf(directory: string): string {
  const copy = join(root, `${count++}`);
  cpSync(directory, copy, { recursive: true });
  return copy;
}

function storeAt(location: string): NodeStore {
  return new NodeStore(createDiskStore(location), { location, onDamage: () => {} });
}

/** Writes a batch of 100 entries. Some are large enough for blob files. */
function putBatch(store: NodeStore, number: number): Promise<void> {
  const keys = numberedKeys(`key ${number} `, 100);
  return putAll(
    store,
    keys.map((key, i) => [Buffer.from(key), randomBytes(i % 10 === 0 ? 5000 : 100)] as const),
  );
}

/** Returns the path of a database as a crash leaves it, with 400 entries in two SST files and the write-ahead log. */
async function crashedDatabase(): Promise<string> {
  const location = join(root, `${count++}`);
  const store = storeAt(location);
  await store.open();
  for (const number of [1, 2, 3, 4]) {
    await putBatch(store, number);
    if (number <= 2) await store.compact(ALL_KEYS);
  }
  const copy = copyOf(location);
  await store.close();
  return copy;
}

/**
 * Opens and reads the database. Returns the number of entries if it is intact.
 * Returns `damage` if it opens but reports damage, and `refused` if it does not open.
 */
async function openDatabase(location: string): Promise<number | "damage" | "refused"> {
  const store = storeAt(location);
  const read = async (): Promise<readonly StoreEntry[]> => {
    const iterator = store.iterate(OUR_KEYS);
    return await iterator.next(1000).finally(() => iterator.close());
  };
  try {
    await store.open();
    if (store.damageAtOpen === undefined) return (await read()).length;
    await expect(read()).rejects.toSatisfy(isStoreDamage);
    return "damage";
  } catch (error) {
    if (!isStoreDamage(error)) throw error;
    return "refused";
  } finally {
    await store.close();
  }
}

test.each([
  ["write-ahead log", /^\d+\.log$/, "refused"],
  ["manifest", /^MANIFEST/, "refused"],
  ["CURRENT", /^CURRENT$/, "refused"],
  ["SST file", /\.sst$/, "refused"],
  ["blob file", /\.blob$/, "damage"],
  ["files without data", /^(OPTIONS|IDENTITY|LOG|LOCK|LAST-BATCH)/, 400],
] as const)("loses no data silently if a file is missing or damaged: %s", async (kind, pattern, expected) => {
  const original = await crashedDatabase();
  for (const [name, harm] of Object.entries(HARMS)) {
    const location = copyOf(original);
    const paths = filesIn(location, pattern);
    for (const path of kind === "files without data" ? paths : paths.slice(-1)) harm(path);
    expect([name, await openDatabase(location)]).toEqual([name, expected]);
    if (name === "truncated") expect(await openDatabase(location), "the next start").toEqual(expected);
  }
});

test("opens a database that has lost its latest writes once LAST-BATCH is deleted, and still detects later losses", async () => {
  const location = await crashedDatabase();
  HARMS.empty(filesIn(location, /^\d+\.log$/).at(-1) as string);
  rmSync(join(location, LAST_BATCH_FILE));
  const store = storeAt(location);
  await store.open();
  await putBatch(store, 5);
  const crashed = copyOf(location);
  await store.close();
  HARMS.empty(filesIn(crashed, /^\d+\.log$/).at(-1) as string);
  expect([await openDatabase(location), await openDatabase(crashed)]).toEqual([300, "refused"]);
});

test.each([
  ["the first batches", 0],
  ["batches in between", 1],
])("a database that has its last batch is still refused if it lacks %s", async (_, keptCount) => {
  const location = join(root, `${count++}`);
  const store = storeAt(location);
  await store.open();
  const logOf = (directory: string) => filesIn(directory, /^\d+\.log$/).at(-1) as string;
  if (keptCount > 0) await putBatch(store, 1);
  await store.compact(ALL_KEYS);
  const early = copyOf(location);
  await putBatch(store, 2);
  await store.compact(ALL_KEYS);
  await putBatch(store, 3);
  writeFileSync(logOf(early), readFileSync(logOf(location)));
  cpSync(join(location, LAST_BATCH_FILE), join(early, LAST_BATCH_FILE));
  await store.close();
  expect(await openDatabase(early)).toBe("refused");
});

test("RocksDB has the same options after its OPTIONS file was lost", async () => {
  const original = await crashedDatabase();
  const optionsAfter = async (harm: (path: string) => void) => {
    const location = copyOf(original);
    for (const path of filesIn(location, /^OPTIONS/)) harm(path);
    await openDatabase(location);
    return readFileSync(filesIn(location, /^OPTIONS/).at(-1) as string, "utf8").replaceAll(/0x[0-9a-f]+/g, "");
  };
  const usual = await optionsAfter(() => {});
  for (const harm of [HARMS.missing, HARMS.truncated]) expect(await optionsAfter(harm)).toBe(usual);
});

test("if a file such as the binlog or identity.json is damaged, a node either has all keys or refuses to start", async () => {
  const keys = numberedKeys("key:", 200);
  const original = join(root, `${count++}`);
  const first = await startDiskNode(original);
  await first.send(keys.map((key) => ["SET", key, key]));
  await first.stop();
  // Delete the reserve file, because it is large and each start creates it again.
  rmSync(join(original, "reserve"), { force: true });
  const names = readdirSync(original, { recursive: true, encoding: "utf8" }).filter(
    (name) => statSync(join(original, name)).isFile() && (!name.startsWith("database") || name.endsWith("CURRENT")),
  );
  expect(names).toEqual(expect.arrayContaining(["identity.json", expect.stringMatching(/^binlog/)]));
  for (const name of names) {
    for (const [how, harm] of Object.entries(HARMS)) {
      const directory = copyOf(original);
      harm(join(directory, name));
      const outcome = await startDiskNode(directory).then(
        (node) => node.ask("MGET", ...keys).finally(node.stop),
        (error: unknown) => (isDataFault(error) || codeOf(error) === "DataWithoutIdentity" ? "damage" : error),
      );
      expect(outcome, `${name} ${how}`).toBeOneOf([keys, "damage"]);
    }
  }
}, 120_000);
