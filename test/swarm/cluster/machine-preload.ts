/**
 * Node.js preloads this file before the program under test. It simulates a separate machine for each node and manager of `pika
 * up`, with a name, a power switch, a boot id, a wall clock, a memory limit, a disk that can fail, and a log of syncs.
 * The program itself is unchanged, so it can be the build of any commit.
 */

import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { basename, join } from "node:path";
import { isMainThread } from "node:worker_threads";
import { groupOf, MACHINES_VARIABLE, type MachineState } from "./machine-state.ts";
import { MANAGER_PORT } from "./ports.ts";

const BOOT_ID = "/proc/sys/kernel/random/boot_id";
/** How long a failing write blocks. A real file system also searches for free space before it reports ENOSPC. */
const FAILED_WRITE_MS = 30;
const { closeSync, readFileSync, writeSync, fdatasync, fdatasyncSync, ftruncateSync } = fs;

function blockThread(lengthMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, lengthMs);
}

/**
 * Patches `fs` to append a line with the file's inode and size to `ledger` after each fdatasync and each truncation.
 * The size ends with this thread's last write, so that the zeros ahead of the log do not count as synced records.
 */
function recordSyncs(ledger: string): void {
  const out = fs.openSync(ledger, "a");
  /** The ends are kept by inode, because the log syncs in the background through a second descriptor. */
  const writtenEnds = new Map<number, number>();
  const writtenInodes = new Map<number, number>();
  const inodeOf = (fd: number) => writtenInodes.getOrInsertComputed(fd, () => fs.fstatSync(fd).ino);
  const measure = (fd: number) => {
    const { ino, size } = fs.fstatSync(fd);
    return `${ino} ${Math.min(size, writtenEnds.get(ino) ?? size)}\n`;
  };
  Object.assign(fs, {
    writeSync(fd: number, ...rest: unknown[]) {
      const writtenBytes: number = Reflect.apply(writeSync, fs, [fd, ...rest]);
      const position = rest[3];
      if (typeof position === "number")
        writtenEnds.set(inodeOf(fd), Math.max(writtenEnds.get(inodeOf(fd)) ?? 0, position + writtenBytes));
      return writtenBytes;
    },
    closeSync(fd: number) {
      if (writtenInodes.has(fd)) writtenEnds.delete(inodeOf(fd));
      writtenInodes.delete(fd);
      closeSync(fd);
    },
    fdatasyncSync(fd: number) {
      fdatasyncSync(fd);
      fs.writeSync(out, measure(fd));
    },
    fdatasync(fd: number, done: fs.NoParamCallback) {
      const line = measure(fd);
      fdatasync(fd, (error) => {
        if (!error) fs.writeSync(out, line);
        done(error);
      });
    },
    ftruncateSync(fd: number, sizeBytes: number) {
      ftruncateSync(fd, sizeBytes);
      writtenEnds.set(inodeOf(fd), sizeBytes);
      fs.writeSync(out, `cut ${measure(fd)}`);
    },
  });
}

function failLogWrites(readPeriod: () => number | undefined): void {
  const { writeSync } = fs;
  let writeCount = 0;
  Object.assign(fs, {
    writeSync(...call: Parameters<typeof writeSync>) {
      const period = readPeriod();
      if (!period || !fs.readlinkSync(`/proc/self/fd/${call[0]}`).includes("/binlog/") || ++writeCount % period !== 0)
        return writeSync(...call);
      blockThread(FAILED_WRITE_MS);
      throw Object.assign(new Error("ENOSPC: no space left on device, write"), { code: "ENOSPC", syscall: "write" });
    },
  });
}

function enterMachine(directory: string, name: string): void {
  const read = (): MachineState => JSON.parse(readFileSync(join(directory, `${name}.json`), "utf8"));
  while (read().isOff) blockThread(50);
  process.setgid?.(groupOf(name));
  process.env.PIKA_MACHINE = name;
  const watcher = fs.watch(directory, (_, file) => {
    if (file !== `${name}.json`) return;
    const { id } = state.block;
    state = read();
    if (state.block.id !== id) blockThread(state.block.lengthMs);
  });
  watcher.unref();
  let state = read();
  const { now } = Date;
  Date.now = () => now() + state.clockOffsetMs;
  Object.assign(fs, {
    readFileSync: (...call: Parameters<typeof readFileSync>) => {
      if (call[0] === BOOT_ID) return `${name}-boot-${state.bootCount}\n`;
      if (state.memoryBytes && `${call[0]}`.endsWith("/memory.max")) return `${state.memoryBytes}\n`;
      return readFileSync(...call);
    },
  });
  recordSyncs(join(directory, `${name}.synced`));
  failLogWrites(() => state.failingWritePeriod);
  syncBuiltinESMExports();
}

const [verb, ...flags] = process.argv.slice(2);
const directory = process.env[MACHINES_VARIABLE];
const flag = (name: string) => flags[flags.indexOf(name) + 1] ?? "";
if (isMainThread && directory !== undefined) {
  if (verb === "node") enterMachine(directory, basename(flag("--data-dir")));
  if (verb === "manager") enterMachine(directory, `manager-${Number(flag("--port")) - MANAGER_PORT}`);
}
