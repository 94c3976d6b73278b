/** Tests the conversion of a LevelDB directory at a node's start. test/releases converts the directories of real releases. */

import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { cpSync, existsSync, readFileSync, renameSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { codeOf } from "../../../node/base/errors.ts";
import { listLevelTables } from "../../../node/base/level-files/level-tables.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { DataDirectory } from "../../../node/engine/data-directory.ts";
import { RocksStore } from "../../../node/engine/rocksdb/rocksdb-store.ts";
import type { StoreEntry } from "../../../node/engine/store/store.ts";
import { isDataFault } from "../../../node/program/replace-data.ts";
import { Conversion, type ConversionDeps } from "../../../node/storage/conversion.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { canMount, SmallDisk } from "../../support/limits/small-disk.ts";
import { startDiskNode } from "../../support/nodes/disk-node.ts";
import { numberedKeys } from "../../support/nodes/ordered-nodes.ts";
import { createWholeNode } from "../../support/nodes/whole-node.ts";
import { createDiskStore, filesIn, flipBit } from "../../support/storage/disk-stores.ts";
import { changeToLevelDb, editIdentity, readEntries, readIdentityFile } from "../../support/storage/level-directory.ts";
import { makeSuiteFolder } from "../../support/temporary-folder.ts";
import { waitFor } from "../../support/wait-for.ts";

const MIB = 1024 * 1024;
const PROGRAM = join(import.meta.dirname, "../../../bin/pika-start.ts");
const KEYS = numberedKeys("key:", 4000);
/** Some values are long enough for a head and a body. */
const VALUES = KEYS.map((_, i) => randomBytes(i % 10 === 0 ? 9000 : 1000).toString("base64"));
/** A batch number, as the file LAST-BATCH has it, that the database has not reached. */
const LATE_BATCH = "0000000000999999";

const root = makeSuiteFolder();
/** The same standalone node's directory with each engine. */
const [ROCKS, LEVEL] = [join(root, "rocks"), join(root, "level")];
let entries: readonly StoreEntry[];
let count = 0;

beforeAll(async () => {
  const node = createWholeNode({ dataDir: ROCKS, standaloneSlots: "4" });
  await node.start();
  const client = await RespClient.connect(node.clientPort);
  await client.exchange(KEYS.map((key, i) => ["SET", key, VALUES[i] as string])).finally(() => client.close());
  await node.stop();
  rmSync(join(ROCKS, "reserve"), { force: true });
  entries = await readEntries(join(ROCKS, "database"));
  await changeToLevelDb(copyOf(ROCKS, LEVEL));
});

function copyOf(source: string, path = join(root, `${count++}`)): string {
  cpSync(source, path, { recursive: true });
  return path;
}

/** Opens the directory and converts it if it has LevelDB, as a starting node does. */
async function convert(path: string, deps: Partial<ConversionDeps> = {}): Promise<void> {
  const directory = DataDirectory.open({ path, cluster: undefined });
  const conversion = new Conversion({ directory, log: silentLogger, createStore: createDiskStore, ...deps });
  try {
    if (directory.identity.engine === "LevelDB") await conversion.run();
  } finally {
    directory.release();
  }
}

async function expectConverted(path: string): Promise<void> {
  const found = await readEntries(join(path, "database"));
  const isSame = ({ key, value }: StoreEntry, i: number) => found[i]?.key.equals(key) && found[i].value.equals(value);
  expect([found.length, entries.every(isSame)]).toEqual([entries.length, true]);
  expect(readIdentityFile(path)).toEqual({ ...readIdentityFile(LEVEL), formatVersion: 3, engine: "RocksDB" });
  expect(existsSync(join(path, "database.next"))).toBe(false);
}

function expectUnconverted(path: string): void {
  expect([readIdentityFile(path), existsSync(join(path, "database.next"))]).toEqual([readIdentityFile(LEVEL), false]);
}

async function expectServed(path: string): Promise<void> {
  const node = await startDiskNode(path);
  const values = await node.send(KEYS.map((key) => ["GET", key]));
  expect(KEYS.filter((_, i) => values[i] !== VALUES[i])).toEqual([]);
  expect(await node.ask("INFO", "persistence")).toContain("storage_engine:rocksdb");
  await node.stop();
}

describe.each([
  ["LevelDB", LEVEL, "RocksDB", ROCKS],
  ["RocksDB", ROCKS, "LevelDB", LEVEL],
])("a conversion from %s", (_, source, engine, target) => {
  test("that was killed at any step ends with all data in RocksDB", async () => {
    const steps: ((path: string) => void)[] = [
      (path) => cpSync(join(target, "database/CURRENT"), join(path, "database.next/CURRENT")),
      (path) => cpSync(join(target, "database"), join(path, "database.next"), { recursive: true }),
      (path) => editIdentity(path, { formatVersion: 3, engine, isSwitching: true }),
      (path) => rmSync(join(path, "database/CURRENT")),
      (path) => rmSync(join(path, "database"), { recursive: true }),
      (path) => renameSync(join(path, "database.next"), join(path, "database")),
      // A forced close of the database, as on a full disk, renames its directory like this.
      (path) => renameSync(join(path, "database"), join(path, "database.closing")),
    ];
    const killed = copyOf(source);
    for (const step of steps) {
      step(killed);
      const path = copyOf(killed);
      await convert(path);
      await expectConverted(path);
      rmSync(path, { recursive: true });
    }
  });
});

test("a directory that names LevelDB but has no database yet gets RocksDB", () => {
  const path = join(root, `${count++}`);
  DataDirectory.open({ path, cluster: undefined }).release();
  editIdentity(path, { formatVersion: 1, engine: undefined });
  DataDirectory.open({ path, cluster: undefined }).release();
  expect(readIdentityFile(path)).toMatchObject({ formatVersion: 3, engine: "RocksDB" });
});

test("/readyz shows the progress of a conversion, while the liveness probes succeed", async () => {
  const seen = Promise.withResolvers<readonly string[]>();
  const ask = async (name: string): Promise<string> => {
    const reply = await fetch(`http://127.0.0.1:${node.httpPort}/${name}`);
    return `${reply.status} ${await reply.text()}`;
  };
  const { open } = RocksStore.prototype;
  // Hold the conversion where it opens its copy, until the probes have seen it.
  const held = vi.spyOn(RocksStore.prototype, "open").mockImplementationOnce(async function (this: RocksStore) {
    await waitFor(async () => (await ask("pulse")).includes('"isConverting":true'));
    seen.resolve([await ask("readyz"), await ask("healthz")]);
    await open.call(this);
  });
  onTestFinished(() => held.mockRestore());
  const node = createWholeNode({ dataDir: copyOf(LEVEL), standaloneSlots: "4" });
  onTestFinished(() => node.stop());
  await node.start();
  expect(await seen.promise).toEqual([
    expect.stringMatching(/^503 .*its database to be converted to RocksDB: 10 % done/),
    expect.stringMatching(/^200/),
  ]);
});

test("a conversion that is stopped keeps the LevelDB database", async () => {
  const path = copyOf(LEVEL);
  const stopping = new AbortController();
  const stopped = convert(path, { signal: stopping.signal, onIterated: () => stopping.abort() });
  await expect(stopped).rejects.toMatchObject({ code: "Stopping" });
  expectUnconverted(path);
  await convert(path);
  await expectConverted(path);
});

test.each<[string, RegExp, (path: string) => void]>([
  ["a flipped bit in an SST file", /\.ldb$/, (path) => flipBit(path, 100_000)],
  ["a truncated SST file", /\.ldb$/, (path) => truncateSync(path, 100_000)],
  ["a missing SST file", /\.ldb$/, (path) => rmSync(path)],
  ["a flipped bit in the write-ahead log", /^\d+\.log$/, (path) => flipBit(path, 100)],
  ["a missing write-ahead log", /^\d+\.log$/, (path) => rmSync(path)],
  ["a flipped bit in the manifest", /^MANIFEST/, (path) => flipBit(path, 20)],
  ["a truncated manifest", /^MANIFEST/, (path) => truncateSync(path, statSync(path).size >> 1)],
  [
    "a lost batch",
    /^LAST-BATCH$/,
    (path) => writeFileSync(path, `${LATE_BATCH} ${crc32(LATE_BATCH).toString(16).padStart(8, "0")}\n`),
  ],
])("a database with %s is not converted, and counts as damaged data", async (_, pattern, harm) => {
  const path = copyOf(LEVEL);
  for (const file of filesIn(join(path, "database"), pattern)) harm(file);
  const tables = filesIn(join(path, "database"), /\.ldb$/);
  const error = await convert(path).catch((error: unknown) => error);
  expect(error).toSatisfy(isDataFault);
  expect(tables.filter((table) => !existsSync(table))).toEqual([]);
  expect(String(error)).toMatch(/cannot convert LevelDB to RocksDB, .* is damaged.* start release 0\.7\.0/);
  expectUnconverted(path);
});

test("a file that becomes unreadable after its check fails the conversion, although LevelDB reads on", async () => {
  const path = copyOf(LEVEL);
  const location = join(path, "database");
  const removeLast = ({ percent }: { readonly percent?: number }): void => {
    if (percent === 10) rmSync(listLevelTables(location).at(-1)?.path ?? "");
  };
  await expect(convert(path, { log: { info: removeLast } })).rejects.toSatisfy(isDataFault);
  expectUnconverted(path);
});

/** Returns a flag of Node that kills the process at the `call`th call of a method: after one of RocksStore, or inside the switch. */
function killAt(method: "open" | "write" | "close" | "switchDatabase", call: number): string {
  const isSwitch = method === "switchDatabase";
  const [owner, file] = isSwitch ? ["DataDirectory", "data-directory"] : ["RocksStore", "rocksdb/rocksdb-store"];
  const source = `import { ${owner} as Owner } from "${new URL(`../../../node/engine/${file}.ts`, import.meta.url)}";
    const original = Owner.prototype.${method};
    let count = 0;
    Owner.prototype.${method} = async function (...args) {
      ${isSwitch ? "" : "await "}original.apply(this, args);
      if (++count === ${call}) process.kill(process.pid, "SIGKILL");
    };`;
  return `--import=data:text/javascript,${encodeURIComponent(source)}`;
}

describe.runIf(canMount())("on a small volume", () => {
  function mountCopy(): { readonly disk: SmallDisk; readonly path: string } {
    const disk = new SmallDisk(join(root, `${count++}`), 200);
    onTestFinished(() => disk.remove());
    return { disk, path: copyOf(LEVEL, join(disk.path, "data")) };
  }

  test("a node without room changes no file, names the size that it needs, and converts once it has that", async () => {
    const { disk, path } = mountCopy();
    const readFiles = () => filesIn(join(path, "database"), /./).map((file) => [file, crc32(readFileSync(file))]);
    const before = readFiles();
    disk.fillTo(100 * MIB);
    const error = await startDiskNode(path).catch((error: unknown) => error);
    const [, neededMib] =
      /needs ([\d.]+) MiB of free disk space, but only .* enlarge the volume/.exec(String(error)) ?? [];
    expect([codeOf(error), isDataFault(error), readFiles()]).toEqual(["NoRoomToConvert", false, before]);
    expectUnconverted(path);
    disk.makeRoom();
    disk.fillTo((Number(neededMib) + 1) * MIB);
    await expectServed(path);
  });

  test("a disk that fills up during the copy loses nothing", async () => {
    const { disk, path } = mountCopy();
    const refusal = { code: "NoRoomToConvert", message: expect.stringMatching(/needs .* filled up .* enlarge/) };
    await expect(convert(path, { onIterated: () => disk.fillTo(0) })).rejects.toMatchObject(refusal);
    expectUnconverted(path);
    disk.makeRoom();
    await convert(path);
    await expectConverted(path);
  });

  test("a node that is killed again and again during its conversion loses nothing", async () => {
    const { path } = mountCopy();
    const ports = ["--host", "127.0.0.1", "--port", "0", "--http-port", "0"];
    const args = [PROGRAM, "node", "--data-dir", path, "--standalone-slots", "4", ...ports];
    // The last kill comes after the copy has become the directory's database, but before it has its final name.
    for (const [method, call] of [
      ["open", 1],
      ["write", 1],
      ["write", 3],
      ["close", 1],
      ["switchDatabase", 1],
    ] as const) {
      const child = spawn(process.execPath, [killAt(method, call), ...args], { stdio: "ignore" });
      onTestFinished(() => void child.kill("SIGKILL"));
      expect(await once(child, "exit")).toEqual([null, "SIGKILL"]);
      expect(existsSync(join(path, "database.next"))).toBe(true);
      if (method !== "switchDatabase") expect(readIdentityFile(path)).toEqual(readIdentityFile(LEVEL));
    }
    expect(readIdentityFile(path)).toMatchObject({ engine: "RocksDB", isSwitching: true });
    await expectServed(path);
  });
});
