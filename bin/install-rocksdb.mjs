/**
 * Runs after `npm install`. RocksDB's binaries are optional packages that ask for Node 22, so an npm that runs on Node 20
 * skips them, although this program brings its own Node. This script then fetches the binary for this platform.
 * It is plain JavaScript because that older Node runs it.
 * It never fails the installation, because only nodes, restores and replicators need RocksDB.
 */

import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const libc = process.report.getReport().header.glibcVersionRuntime ? "-glibc" : "-musl";
const name = `@harperfast/rocksdb-js-${process.platform}-${process.arch}${process.platform === "linux" ? libc : ""}`;
const version = JSON.parse(readFileSync(join(root, "package.json"), "utf8")).optionalDependencies[name];

function isInstalled() {
  try {
    return Boolean(createRequire(import.meta.url).resolve(name));
  } catch {
    return false;
  }
}

function install() {
  const target = join(root, "node_modules", name);
  mkdirSync(dirname(target), { recursive: true });
  const folder = mkdtempSync(`${target}-`);
  try {
    const run = (command, ...args) => execFileSync(command, args, { cwd: folder, encoding: "utf8" }).trim();
    // npm checks the archive against the registry's checksum.
    run("tar", "-xzf", run("npm", "pack", "--silent", "--no-json", "--pack-destination=.", `${name}@${version}`));
    renameSync(join(folder, "package"), target);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

try {
  if (version !== undefined && !isInstalled()) install();
} catch (error) {
  const remedy = "Nodes and restores cannot start without it: fix the cause, and install pika again";
  console.warn(`pika: could not install ${name}@${version} (${error.message}). ${remedy}`);
}
