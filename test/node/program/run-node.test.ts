import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, globSync, truncateSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { createLevelDatabase } from "../../../node/base/files/level-database.ts";
import { readOptions } from "../../../node/base/options.ts";
import { DataDirectory, identityOf } from "../../../node/engine/data-directory.ts";
import { RocksStore } from "../../../node/engine/rocksdb/rocksdb-store.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";
import { runNode } from "../../../node/program/run-node.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { freePort } from "../../support/free-port.ts";
import {
  Playground,
  putClusterRequest,
  putTableRequest,
  SECRET,
  waitForLeader,
} from "../../support/managers/managers.ts";
import { changeToLevelDb } from "../../support/storage/level-directory.ts";
import { makeFolder } from "../../support/temporary-folder.ts";
import { waitFor } from "../../support/wait-for.ts";

const ROOT = join(import.meta.dirname, "../../..");
const play = new Playground();
let directory: string;
beforeEach(async () => {
  directory = makeFolder();
  await writeFile(join(directory, "secret"), SECRET);
});
afterEach(async () => {
  await play.stop();
});

function flags(managers: readonly string[]): Record<string, string> {
  return {
    host: "127.0.0.1",
    port: "0",
    peerPort: "0",
    httpPort: "0",
    managers: managers.join(","),
    secretFile: join(directory, "secret"),
    dataDir: join(directory, "data"),
  };
}

test("SIGTERM cleanly stops a node that is waiting for managers at its first start", async () => {
  const args = Object.entries(flags(["http://127.0.0.1:1"])).flatMap(([name, value]) => [
    `--${name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`,
    value,
  ]);
  const child = spawn(process.execPath, [join(ROOT, "bin/pika-start.ts"), "node", ...args], { stdio: "pipe" });
  onTestFinished(() => void child.kill("SIGKILL"));
  let said = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (chunk: Buffer) => {
      said += chunk;
    });
  }
  const gone = once(child, "exit");
  await waitFor(() => said.includes("waiting for the managers"), { what: "the node to look for managers" });
  child.kill("SIGTERM");
  expect(await gone).toEqual([0, null]);
  // The node has released its lock, so another process can open the data directory.
  DataDirectory.open({ path: join(directory, "data"), cluster: undefined }).release();
});

test("runNode fails with NotStopped if the shutdown exceeds its time limit", async () => {
  const closing = Promise.withResolvers<void>();
  const closeNow = RocksStore.prototype.close;
  const close = vi.spyOn(RocksStore.prototype, "close").mockImplementation(function (this: RocksStore) {
    return closing.promise.then(() => closeNow.call(this));
  });
  onTestFinished(() => close.mockRestore());
  const options = readOptions(nodeOptions, [
    { describe: (option) => option, values: { ...flags([]), logLevel: "silent" } },
  ]);
  const stopping = new AbortController();
  const ended = runNode(options, { signal: stopping.signal, programVersion: "0", stopLimitMs: 100 });
  await waitFor(() => existsSync(join(directory, "data", "binlog")), { what: "the node to run" });
  stopping.abort();
  await expect(ended).rejects.toMatchObject({ code: "NotStopped" });
  await waitFor(() => close.mock.calls.length > 0, { what: "the database to be closed" });
  closing.resolve();
  await waitFor(() => !existsSync(join(directory, "data", "lock")), { what: "the data directory to be free" });
});

test("a node that cannot load RocksDB exits with the remedy, and creates no data directory", () => {
  // Fail as the dynamic linker of RHEL 9 does.
  const preload = `const { dlopen } = process;
    process.dlopen = (module, path) => {
      if (/rocksdb[^/]*$/.test(path)) throw new Error("libstdc++.so.6: version GLIBCXX_3.4.30 not found");
      dlopen(module, path);
    };`;
  const program = [`--import=data:text/javascript,${encodeURIComponent(preload)}`, join(ROOT, "bin/pika-start.ts")];
  const args = [
    "node",
    "--data-dir",
    join(directory, "data"),
    "--host",
    "127.0.0.1",
    "--port",
    "0",
    "--http-port",
    "0",
  ];
  const { status, stdout, stderr } = spawnSync(process.execPath, [...program, ...args], { timeout: 25_000 });
  expect(`${stdout}${stderr}`).toMatch(/RocksDB cannot be loaded .* put a newer libstdc\+\+\.so\.6 in LD_LIBRARY_PATH/);
  expect([status, existsSync(join(directory, "data"))]).toEqual([1, false]);
});

test("--engine leveldb is refused with the upgrade step", () => {
  const read = (engine: string) => readOptions(nodeOptions, [{ describe: () => "--engine", values: { engine } }]);
  expect(() => read("leveldb")).toThrow(/no longer supported: leave the option out, and the node converts/);
  expect(read("rocksdb").engine).toBe("rocksdb");
});

test("a starting node exits with WrongCluster if its managers belong to another cluster", async () => {
  const { manager } = await play.manager(await play.embedded());
  await waitForLeader([manager]);
  await play.client([manager]).putCluster(putClusterRequest(1));
  const path = join(directory, "data");
  const other = DataDirectory.open({ path, cluster: undefined });
  other.join("f".repeat(32) as never);
  other.release();
  const options = readOptions(nodeOptions, [
    { describe: (option) => option, values: { ...flags([manager.url]), logLevel: "silent" } },
  ]);
  const { signal } = new AbortController();
  await expect(runNode(options, { signal, programVersion: "0" })).rejects.toMatchObject({ code: "WrongCluster" });
});

test.each(["LevelDB", "RocksDB"])(
  "a node with a truncated SST file gets its data again from the other replicas: %s",
  async (engine) => {
    const { manager } = await play.manager(await play.embedded());
    await waitForLeader([manager]);
    const client = play.client([manager]);
    await client.putCluster(putClusterRequest(2));
    await client.putTable("default", putTableRequest({ slots: 2, replicas: 2 }));
    /** Starts a node, and waits until it has accepted a SET of `key` to the node's name. */
    const start = async (name: string, key: string, followers = 0) => {
      const port = await freePort();
      const ports = { port: `${port}`, peerPort: `${await freePort()}`, httpPort: `${await freePort()}` };
      const values = {
        ...flags([manager.url]),
        ...ports,
        name,
        dataDir: join(directory, name),
        logLevel: "silent",
      };
      const stopping = new AbortController();
      const options = readOptions(nodeOptions, [{ describe: (option) => option, values }]);
      const ended = runNode(options, { signal: stopping.signal, programVersion: "0" });
      const stop = async () => {
        stopping.abort();
        await ended;
      };
      const ask = async (...command: string[]) => {
        const client = await RespClient.connect(port, { protocol: 2 });
        // The WAIT returns once `followers` followers have the write.
        return (await client.askAll([command, ["WAIT", followers, 30_000]]).finally(() => client.close()))[0];
      };
      await waitFor(() => ask("SET", key, name), { timeoutMs: 60_000, what: `${name} to serve` });
      return { stop, ask };
    };
    const other = start("other", "a");
    const first = await start("one", "b");
    const running = await other;
    await waitFor(async () => (await client.status()).isReady, {
      timeoutMs: 60_000,
      what: "a cluster with all replicas",
    });
    await first.stop();
    // Restart once, because the database turns its write-ahead log into SST files when it is reopened.
    await (await start("one", "c", 1)).stop();
    const path = join(directory, "one");
    const before = identityOf(path)?.node;
    if (engine === "LevelDB") {
      await changeToLevelDb(path);
      const database = createLevelDatabase(join(path, "database"));
      await database.open().then(() => database.close());
    }
    truncateSync(globSync(join(path, "database/*.{ldb,sst}"))[0] ?? "", 5);
    await writeFile(join(path, "lock"), "999999999 1\n");
    const again = await start("one", "d");
    expect(existsSync(join(path, `retired-${before}`))).toBe(true);
    expect(identityOf(path)?.node).not.toBe(before);
    await waitFor(async () => (await client.status()).isReady, {
      timeoutMs: 60_000,
      what: "its replicas to be filled again",
    });
    expect(await Promise.all(["a", "b", "c", "d"].map((key) => again.ask("GET", key)))).toEqual([
      "other",
      "one",
      "one",
      "one",
    ]);
    await Promise.all([again.stop(), running.stop()]);
  },
);
