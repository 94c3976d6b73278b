/** The servers of the benchmark beyond memory, each in a control group whose limit includes the page cache, and their load. */

import { execFile, execFileSync, spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { installCondaProgram } from "../../support/conda.ts";
import { MemoryGroup } from "../../support/limits/memory-group.ts";
import { pause, pikaNode, type ServerCommand, ServerProcess } from "../harness/server-process.ts";

export const KVROCKS = { name: "kvrocks", version: "2.14.0" };
const MIB = 2 ** 20;
/** A server that uses less of a core than this has finished its compactions. */
const IDLE_SHARE = 0.15;
const SETTLE_STEP_MS = 500;
const SAMPLE_MS = 100;
const MAX_SETTLE_STEPS = 600;

export interface Contender {
  readonly command: (limitMib: number) => ServerCommand;
  /** Its database, within its directory. */
  readonly database: string;
}

export const PIKA: Contender = { command: () => pikaNode(), database: "data/database" };

/** Its defaults would exceed the limit. It gets a quarter of it for blocks, as Pika has for records, and memtables of Pika's size. */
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

export interface DataSet {
  readonly stringCount: number;
  readonly valueBytes: number;
  /** Whether the fill sends the keys in their order. */
  readonly isInOrder: boolean;
}

/** Costs are for one command, and include the compactions that the load has caused. */
export interface LoadResult {
  readonly rate: number;
  readonly p99Ms: number;
  readonly cpuUs: number;
  readonly readBytes: number;
  readonly writtenBytes: number;
  /** The highest RssAnon that was seen. */
  readonly peakBytes: number;
}

export class LimitedServer {
  readonly process: ServerProcess;
  readonly #contender: Contender;
  readonly #group: MemoryGroup;

  private constructor(contender: Contender, group: MemoryGroup, server: ServerProcess) {
    this.#contender = contender;
    this.#group = group;
    this.process = server;
  }

  static async start(contender: Contender, limitMib: number): Promise<LimitedServer> {
    const group = new MemoryGroup(limitMib * MIB);
    const { name, command, args } = contender.command(limitMib);
    const limited: ServerCommand = {
      name,
      command: "sh",
      args: (port, directory) => ["-c", `${group.entrance}; exec "$@"`, "sh", command, ...args(port, directory)],
    };
    const server = await ServerProcess.start(limited);
    execFileSync("go", ["build", "-o", join(server.directory, "load"), join(import.meta.dirname, "load.go")]);
    return new LimitedServer(contender, group, server);
  }

  /** Restarts the server over its data with another limit. */
  async restart(limitMib: number): Promise<void> {
    await this.process.kill("SIGTERM");
    this.#group.limit(limitMib * MIB);
    await this.process.startAgain();
  }

  /** @throws if a command failed, or a key that was written is missing. */
  async run(load: string, data: DataSet, seconds: number): Promise<LoadResult> {
    const { port, directory, name } = this.process;
    const before = this.#used();
    const flags = { port, load, seconds, keys: data.stringCount, bytes: data.valueBytes, "in-order": data.isInOrder };
    const args = Object.entries(flags).map(([flag, value]) => `-${flag}=${value}`);
    let peakBytes = 0;
    using _sampler = setInterval(() => {
      if (existsSync(`/proc/${this.process.pid}`)) peakBytes = Math.max(peakBytes, this.process.rssAnonBytes());
    }, SAMPLE_MS);
    const { stdout } = await promisify(execFile)(join(directory, "load"), args);
    await this.#settle();
    const { Commands, Errors, Misses, Seconds, P99Ms } = JSON.parse(stdout);
    if (Errors + Misses > 0) throw new Error(`${name}, ${load}: ${Errors} errors and ${Misses} missing keys`);
    const [cpuUs = 0, readBytes = 0, writtenBytes = 0] = this.#used().map(
      (now, i) => (now - (before[i] ?? 0)) / Commands,
    );
    return { rate: Commands / Seconds, p99Ms: P99Ms, cpuUs, readBytes, writtenBytes, peakBytes };
  }

  /** The files of its database, without write-ahead logs. */
  databaseBytes(): number {
    const path = join(this.process.directory, this.#contender.database);
    return Number.parseInt(execFileSync("du", ["-sB1", "--exclude=*.log", path], { encoding: "utf8" }), 10);
  }

  /** Empties the kernel's cache of its files. */
  forgetFiles(): void {
    const forget = ["dd", "if={}", "iflag=nocache", "count=0", "status=none", ";"];
    spawnSync("find", [join(this.process.directory, this.#contender.database), "-type", "f", "-exec", ...forget]);
  }

  async remove(): Promise<void> {
    await this.process.kill("SIGKILL");
    await this.process.remove();
    this.#group.remove();
  }

  #used(): readonly number[] {
    const io = readFileSync(`/proc/${this.process.pid}/io`, "utf8");
    const bytes = ["read_bytes", "write_bytes"].map((name) =>
      Number(new RegExp(`^${name}: (\\d+)`, "m").exec(io)?.[1]),
    );
    return [1e6 * this.process.cpuSeconds(), ...bytes];
  }

  /** A node may keep its last writes dirty for longer than this waits, so they are flushed first. */
  async #settle(): Promise<void> {
    if (this.#contender === PIKA) await promisify(execFile)("redis-cli", ["-p", `${this.process.port}`, "save"]);
    for (let step = 0, idleCount = 0; step < MAX_SETTLE_STEPS && idleCount < 2; step++) {
      const before = this.process.cpuSeconds();
      await pause(SETTLE_STEP_MS);
      idleCount = 1000 * (this.process.cpuSeconds() - before) < IDLE_SHARE * SETTLE_STEP_MS ? idleCount + 1 : 0;
    }
  }
}
