/**
 * SeaweedFS's filer keeps its metadata in the `redis2` store. This program starts `weed`, whose path is in PROGRAM, and uses
 * the filer's HTTP API to create, list, rename, read and delete files and directories.
 */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { resolve } from "node:path";
import { Redis } from "ioredis";
import { logErrors, until, url, writeThroughKill } from "./halves.js";

const KEY_PREFIX = "seaweedfs:";
const FILE_COUNT = 30;
const PAGE_SIZE = 7;
/** The contents of each file that should exist, by path. */
const files = new Map();

async function findFreePorts(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => server.address().port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports;
}

/** Starts a master, a volume server and a filer in one process, and returns the filer's URL. */
async function startWeed() {
  const directory = resolve(`weed-${process.pid}`);
  mkdirSync(directory);
  const store = `[redis2]\nenabled = true\naddress = "${new URL(url).host}"\nkeyPrefix = "${KEY_PREFIX}"\n`;
  writeFileSync(`${directory}/filer.toml`, store);
  // By default the first file creates seven volumes.
  writeFileSync(`${directory}/master.toml`, "[master.volume_growth]\ncopy_1 = 1\ncopy_other = 1\n");
  const free = await findFreePorts(6);
  const parts = ["master", "volume", "filer"].map((name) => ({ name, port: free.pop(), grpc: free.pop() }));
  const flags = [
    ...parts.flatMap(({ name, port, grpc }) => [`-${name}.port=${port}`, `-${name}.port.grpc=${grpc}`]),
    ...["-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none"],
    ...["-master.volumeSizeLimitMB=64", "-volume.minFreeSpace=0", "-filer", "-filer.localSocket=filer.sock"],
  ];
  const weed = spawn(process.env.PROGRAM, ["-logtostderr=true", "server", ...flags], {
    cwd: directory,
    env: { HOME: directory, TMPDIR: directory },
    stdio: ["ignore", "inherit", "inherit"],
  });
  weed.once("exit", (code) => assert.fail(`weed exited with ${code}`));
  process.once("exit", () => {
    weed.kill("SIGKILL");
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
    // SeaweedFS always creates these sockets in /tmp, so remove them separately.
    for (const { name, grpc } of parts) rmSync(`/tmp/seaweedfs-${name}-grpc-${grpc}.sock`, { force: true });
  });
  return `http://127.0.0.1:${parts[2].port}`;
}

const filer = await startWeed();

/** Each request has its own connection. After a slow request, the filer cancels later listings on the same connection. */
async function ask(method, path, { body, headers } = {}) {
  const all = { accept: "application/json", connection: "close", ...headers };
  const response = await fetch(filer + path, { method, body, headers: all });
  const bytes = Buffer.from(await response.arrayBuffer());
  if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${bytes}`);
  return bytes;
}

async function put(path, { sizeBytes = 2000, headers } = {}) {
  const body = randomBytes(sizeBytes);
  await ask("PUT", path, { body, headers });
  files.set(path, body);
}

const pathsAt = (root) => [...files.keys()].filter((path) => `${path}/`.startsWith(`${root}/`));

async function rename(from, to) {
  await ask("POST", `${to}?mv.from=${from}`);
  for (const path of pathsAt(from)) {
    files.set(to + path.slice(from.length), files.get(path));
    files.delete(path);
  }
  await assert.rejects(ask("GET", from), /: 404/);
}

async function remove(root) {
  await ask("DELETE", `${root}?recursive=true`);
  for (const path of pathsAt(root)) files.delete(path);
  await assert.rejects(ask("GET", root), /: 404/);
}

/** Returns a directory's entries, which it reads in several pages. */
async function list(directory) {
  const entries = [];
  for (let last = ""; ; ) {
    const page = JSON.parse(await ask("GET", `${directory}/?limit=${PAGE_SIZE}&lastFileName=${last}`));
    if (!page.Entries?.length) return entries;
    entries.push(...page.Entries);
    last = page.LastFileName;
  }
}

async function listFiles(directory) {
  const isDirectory = ({ Mode }) => Mode >= 2 ** 31;
  const below = (await list(directory)).map((entry) => (isDirectory(entry) ? listFiles(entry.FullPath) : entry.FullPath));
  return (await Promise.all(below)).flat();
}

async function checkFiles() {
  assert.deepEqual((await listFiles("/shop")).toSorted(), [...files.keys()].toSorted());
  for (const [path, bytes] of files) assert.ok(bytes.equals(await ask("GET", path)), `${path} has other contents`);
}

async function work(half) {
  const root = `/shop/${half}`;
  await ask("POST", `${root}/empty/`);
  for (let i = 0; i < FILE_COUNT; i++) await put(`${root}/${i % 3 === 0 ? "drafts/old" : "drafts"}/file-${i}`);
  // The filer splits this file into three chunks.
  await put(`${root}/large`, { sizeBytes: 9 * 1024 * 1024 });
  await put(`${root}/drafts/file-1`);
  await rename(`${root}/drafts/file-2`, `${root}/chosen`);
  await rename(`${root}/drafts`, `${root}/final`);
  await remove(`${root}/final/file-4`);
  await checkFiles();
  await remove(`${root}/final/old`);
  const names = (await list(root)).map(({ FullPath }) => FullPath.slice(root.length + 1));
  assert.deepEqual(names, ["chosen", "empty", "final", "large"]);
  await checkFiles();
}

await until("the filer", () => put("/shop/readme").then(() => true, () => false));
await work("first");

// The filer reads an entry before it writes it, so `in-flight` in the file's name would make the runner hold back a GET.
// The header becomes an attribute of the entry, which only the SET contains.
await writeThroughKill(
  () => put("/shop/order", { headers: { "Seaweed-State": "in-flight" } }),
  async () => (await list("/shop")).filter(({ FullPath }) => FullPath === "/shop/order").length,
);

await checkFiles();
await rename("/shop/first/final", "/shop/first/archived");
await work("second");
await remove("/shop/first");
await checkFiles();
// Each file has a key in Redis, so the filer has not fallen back to its default store. The deleted tree has left no key.
const redis = logErrors(new Redis(url));
assert.equal(await redis.exists([...files.keys()].map((path) => KEY_PREFIX + path)), files.size);
assert.deepEqual(await redis.keys(`${KEY_PREFIX}/shop/first*`), []);
process.exit(0);
