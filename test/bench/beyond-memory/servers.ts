/**
 * Runs the servers of the `beyond-memory` benchmarks and sends load to them.
 * Each server runs in a cgroup whose memory limit includes the page cache.
 */

import { execFile } from "node:child_process";
import { existsSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { measureDatabaseBytes } from "../../support/cloud/disk-use.ts";
import { dropPageCache } from "../../support/cloud/page-cache.ts";
import { readVolumeVariable } from "../../support/cloud/volume.ts";
import { installCondaProgram } from "../../support/conda.ts";
import { MemoryGroup } from "../../support/limits/memory-group.ts";
import { pause, pikaNode, rssAnonBytesOf, type ServerCommand, ServerProcess } from "../harness/server-process.ts";
import { buildLoad, type LoadFlags, type LoadReport, sendLoad } from "./load.ts";

export const KVROCKS = { name: "kvrocks", version: "2.14.0" };
const MIB = 2 ** 20;
/** A server's compactions count as finished once it uses less than this share of a core. */
const IDLE_SHARE = 0.15;
/**
 * On a throttled volume, a compaction can be disk-bound and use little CPU.
 * A server therefore counts as idle only if it also does fewer than this many disk operations per `SETTLE_STEP_MS`.
 */
const IDLE_OPERATIONS = 10;
const SETTLE_STEP_MS = 250;
const SAMPLE_MS = 100;
const MAX_SETTLE_STEPS = 1200;

export interface Contender {
  readonly command: (limitMib: number) => ServerCommand;
  /** The path of the server's database, relative to the server's directory. */
  readonly database: string;
}

export const PIKA: Contender = { command: () => pikaNode(), database: "data/database" };

/**
 * Kvrocks, tuned to match Pika, because its default settings would exceed the memory limit.
 * Its block cache gets a quarter of the limit, like Pika's record cache, and its memtables are as large as Pika's.
 */
export const RIVAL: Contender = {
  database: "db",
  command: (limitMib) => ({
    name: "Kvrocks",
    command: installCondaProgram(KVROCKS, "kvrocks"),
    args: (port, directory) => [
      ...["--bind", "127.0.0.1", "--port", `${port}`, "--dir", directory, "--workers", "4", "--log-level", "warning"],
      ...["--rocksdb.block_cache_size", `${limitMib / 4}`, "--rocksdb.write_buffer_size", "32"],
      ...["--rocksdb.compression", "snappy", "--rocksdb.wal_size_limit_mb", "256"],
    ],
  }),
};

/** The resources that a server has used since it started. */
export interface Usage {
  readonly cpuUs: number;
  /** The CPU time of the server's main thread, on which a Pika node executes commands. */
  readonly threadUs: number;
  readonly readBytes: number;
  readonly writtenBytes: number;
  /** The number of reads and writes on the server's throttled volume, or 0 if it has none. */
  readonly diskOperations: number;
  /** The number of reads among `diskOperations`. */
  readonly diskReads: number;
}

export interface SliceResult extends LoadReport {
  /** The server's peak RssAnon during the slice. */
  readonly peakBytes: number;
}

export class LimitedServer {
  readonly process: ServerProcess;
  readonly #contender: Contender;
  readonly #group: MemoryGroup;
  /** The cursor from which the next SCAN load resumes. Restarting from 0 would only reread keys that are in the page cache. */
  #cursor = "0";

  private constructor(contender: Contender, group: MemoryGroup, server: ServerProcess) {
    this.#contender = contender;
    this.#group = group;
    this.process = server;
  }

  static async start(contender: Contender, limitMib: number, kept?: string): Promise<LimitedServer> {
    const group = new MemoryGroup(limitMib * MIB);
    const { name, command, args } = contender.command(limitMib);
    const limited: ServerCommand = {
      name,
      command: "sh",
      args: (port, directory) => ["-c", `${group.entrance}; exec "$@"`, "sh", command, ...args(port, directory)],
    };
    const server = await ServerProcess.start(limited, kept);
    buildLoad(server.directory);
    return new LimitedServer(contender, group, server);
  }

  get isNode(): boolean {
    return this.#contender.database === PIKA.database;
  }

  /** Restarts the server on its existing data with a new memory limit. */
  async restart(limitMib: number): Promise<void> {
    await this.process.kill("SIGTERM");
    this.#group.limit(limitMib * MIB);
    await this.process.startAgain();
  }

  /** Runs `work` with the throttling of the server's volume turned off, if the server has such a volume. */
  async withoutVolumeLimits(work: () => Promise<unknown>): Promise<void> {
    await this.process.volume?.limit("unlimited");
    await work();
    await this.process.volume?.limit(readVolumeVariable() ?? "unlimited");
  }

  /** Copies the server's data to the new directory `path`. The server restarts with cold caches. */
  saveData(path: string): Promise<void> {
    return this.#whileStopped(async (data) => {
      await replaceDirectory(`${path}.part`, data);
      renameSync(`${path}.part`, path);
    });
  }

  /** Replaces the server's data with a copy made by `saveData`. The server restarts with cold caches. */
  loadData(path: string): Promise<void> {
    return this.#whileStopped((data) => replaceDirectory(data, path));
  }

  #whileStopped(work: (data: string) => Promise<void>): Promise<void> {
    const data = join(this.process.directory, this.#contender.database.replace(/\/.*/, ""));
    return this.withoutVolumeLimits(async () => {
      await this.process.kill("SIGTERM");
      await work(data);
      // Drop the pages that `cp` left in the page cache, because they would not count towards the server's memory limit.
      await dropPageCache(data);
      await this.process.startAgain();
      await this.settle();
    });
  }

  /** @throws if a command failed, or a key that was written is missing. */
  async send(flags: LoadFlags): Promise<SliceResult> {
    const { pid } = this.process;
    let peakBytes = 0;
    using _sampler = setInterval(() => {
      if (existsSync(`/proc/${pid}`)) peakBytes = Math.max(peakBytes, rssAnonBytesOf(pid));
    }, SAMPLE_MS);
    const report = await sendLoad(this.process, { ...flags, cursor: this.#cursor });
    this.#cursor = report.cursor || this.#cursor;
    return { ...report, peakBytes };
  }

  /** Suspends or resumes the server. While it is suspended, its compactions take no CPU from the server being measured. */
  setSuspended(isSuspended: boolean): void {
    process.kill(this.process.pid, isSuspended ? "SIGSTOP" : "SIGCONT");
  }

  /** Returns the size of the server's database files, excluding write-ahead logs. */
  databaseBytes(): number {
    return measureDatabaseBytes(join(this.process.directory, this.#contender.database));
  }

  /** Drops the server's database files from the page cache. */
  forgetFiles(): Promise<void> {
    return dropPageCache(join(this.process.directory, this.#contender.database));
  }

  async remove(): Promise<void> {
    const { crash } = this.process;
    if (crash !== undefined) process.stderr.write(`${crash}\nOOM kills: ${this.#group.oomKillCount}\n`);
    await this.process.kill("SIGKILL");
    await this.process.remove();
    this.#group.remove();
  }

  get #diskOperations(): number {
    const { reads = 0, writes = 0 } = this.process.volume?.counts ?? {};
    return reads + writes;
  }

  usage(): Usage {
    const { pid } = this.process;
    const io = readFileSync(`/proc/${pid}/io`, "utf8");
    const bytesOf = (name: string) => Number(new RegExp(`^${name}: (\\d+)`, "m").exec(io)?.[1]);
    return {
      cpuUs: 1e6 * this.process.cpuSeconds(),
      threadUs: Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "utf8"), 10) / 1000,
      readBytes: bytesOf("read_bytes"),
      writtenBytes: bytesOf("write_bytes"),
      diskOperations: this.#diskOperations,
      diskReads: this.process.volume?.counts.reads ?? 0,
    };
  }

  /** Waits for the server's compactions to finish. A Pika node first gets a SAVE, so that it flushes its remaining writes. */
  async settle(): Promise<void> {
    if (this.isNode) await promisify(execFile)("redis-cli", ["-p", `${this.process.port}`, "save"]);
    for (let step = 0, idleCount = 0; step < MAX_SETTLE_STEPS && idleCount < 2; step++) {
      const [before, operationsBefore] = [this.process.cpuSeconds(), this.#diskOperations];
      await pause(SETTLE_STEP_MS);
      const isCpuIdle = 1000 * (this.process.cpuSeconds() - before) < IDLE_SHARE * SETTLE_STEP_MS;
      idleCount = isCpuIdle && this.#diskOperations - operationsBefore < IDLE_OPERATIONS ? idleCount + 1 : 0;
    }
  }
}

async function replaceDirectory(target: string, source: string): Promise<void> {
  rmSync(target, { recursive: true, force: true });
  await promisify(execFile)("cp", ["-a", source, target]);
}
