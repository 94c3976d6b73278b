/** A cluster started as a user does: `pika up -f … -d`, in a directory and on ports of its own; removed at the end. */

import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { Redis } from "ioredis";
import { SystemClock } from "../../../node/base/clock.ts";
import type { StatusReply } from "../../../node/meta/api/manager-api.ts";
import { ARCHIVER_PORT_OFFSET } from "../../../operator/cli/backup/backup-plan.ts";
import { type ClusterRecord, StateDirectory } from "../../../operator/cli/local/state-directory.ts";
import { connectManagers } from "../../../operator/connect-managers.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { freeBlock } from "../free-port.ts";
import { waitFor } from "../wait-for.ts";

export const ROOT = join(import.meta.dirname, "../../..");
export const PIKA_FROM_SOURCES = join(ROOT, "bin/pika");
/** The built program where vitest.config.ts names it. */
export const PIKA = process.env.TEST_PROGRAM ?? PIKA_FROM_SOURCES;
const execute = promisify(execFile);

export interface CommandResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a program to its end; does not throw on a failure. */
export async function run(command: string, args: readonly string[], cwd = ROOT): Promise<CommandResult> {
  try {
    const { stdout, stderr } = await execute(command, [...args], {
      cwd,
      timeout: 150_000,
      maxBuffer: 64 * 1024 * 1024,
    });
    return { code: 0, stdout, stderr };
  } catch (error) {
    const failed = error as { code?: number; stdout?: string; stderr?: string };
    return { code: Number(failed.code ?? -1), stdout: failed.stdout ?? "", stderr: failed.stderr ?? String(error) };
  }
}

export class LocalClusterProcess {
  readonly dataDir = mkdtempSync(join(tmpdir(), "pika-e2e-"));
  readonly portBase: number;
  readonly cluster: string;
  /** What its commands are run with. */
  program = PIKA;
  readonly #state: StateDirectory;

  private constructor(cluster: string, portBase: number) {
    this.cluster = cluster;
    this.portBase = portBase;
    this.#state = new StateDirectory(this.dataDir, cluster);
  }

  /** @param nodeCount how many nodes' ports must be free */
  static async create(cluster: string, nodeCount: number): Promise<LocalClusterProcess> {
    return new LocalClusterProcess(cluster, await findPortBase(nodeCount));
  }

  /** Writes a manifest beside the data; its path. */
  write(name: string, text: string): string {
    const path = join(this.dataDir, name);
    writeFileSync(path, text);
    return path;
  }

  up(file: string, extra: readonly string[] = []): Promise<CommandResult> {
    return this.pika("up", "-f", file, "-d", "--port-base", `${this.portBase}`, ...extra);
  }

  apply(file: string, extra: readonly string[] = []): Promise<CommandResult> {
    return this.pika("apply", "-f", file, ...extra);
  }

  status(...extra: readonly string[]): Promise<CommandResult> {
    return this.pika("status", ...extra);
  }

  /** Runs a verb on this cluster. */
  pika(...args: readonly string[]): Promise<CommandResult> {
    return run(this.program, [...args, "--data-dir", this.dataDir]);
  }

  /** The caller closes it. */
  connect(): ManagerClient {
    return connectManagers({ urls: this.record.managers, secretFile: this.#state.secretFile }, new SystemClock());
  }

  /** What the managers say now, without a process for it. */
  ask(): Promise<StatusReply> {
    const client = this.connect();
    return client.status().finally(() => client.close());
  }

  /** Resolves once every slot has its leader and all followers are in sync. */
  async ready(timeoutMs = 60_000): Promise<StatusReply> {
    return await waitFor(
      async () => {
        const status = await this.ask();
        if (!status.isReady) throw new Error(JSON.stringify(status));
        return status;
      },
      { timeoutMs, what: "a cluster that is ready" },
    );
  }

  /** A `file://` URL for `spec.backup`. The directory is removed with the cluster. */
  get archiveUrl(): string {
    return `file://${join(this.dataDir, "archive")}`;
  }

  /** Resolves once every archived table can be restored up to the moment. The processes are `archiver` and `restore-TABLE`. */
  async restorable(timeMs: number, timeoutMs = 60_000): Promise<void> {
    const isReached = (backup: StatusReply["backup"]) =>
      backup !== undefined &&
      backup.tables.length > 0 &&
      backup.tables.every(({ windows }) => (windows.at(-1)?.untilMs ?? 0) >= timeMs);
    await eventually(async () => (await this.ask()).backup, isReached, timeoutMs);
  }

  /** Kills a process with SIGKILL; resolves when the supervisor has started it again. */
  async kill(name: string): Promise<void> {
    const pid = this.pidOf(name) as number;
    process.kill(pid, "SIGKILL");
    await waitFor(() => this.pidOf(name) !== undefined && this.pidOf(name) !== pid, { what: `${name} to run again` });
  }

  /** Keys of the default table whose slots the node leads, once it leads any. */
  async keysLedBy(node: number, count: number): Promise<string[]> {
    const redis = new Redis({ host: "127.0.0.1", port: this.clientPort(node) });
    try {
      const findLed = async () => {
        const own = (await redis.cluster("SLOTS")).filter(([, , leader]) => leader?.[1] === this.clientPort(node));
        return own.length > 0 ? own : undefined;
      };
      const led = await waitFor(findLed, { what: `node ${node} to lead a slot` });
      const keys: string[] = [];
      for (let i = 0; keys.length < count; i++) {
        const slot = Number(await redis.cluster("KEYSLOT", `k${i}`));
        if (led.some(([first, last]) => first <= slot && slot <= last)) keys.push(`k${i}`);
      }
      return keys;
    } finally {
      redis.disconnect();
    }
  }

  dataOf(name: string): string {
    return this.#state.dataOf(name);
  }

  get secretFile(): string {
    return this.#state.secretFile;
  }

  clientPort(node: number): number {
    return this.portBase + 21 + 10 * node;
  }

  httpPort(node: number): number {
    return this.clientPort(node) + 2;
  }

  get record(): ClusterRecord {
    const record = this.#state.readRecord();
    if (!record) throw new Error(`cluster ${this.cluster} has no record in ${this.dataDir}`);
    return record;
  }

  /** Process id of `node-0`, `manager-0`, … as it runs now. */
  pidOf(name: string): number | undefined {
    return this.record.children.find((child) => child.name === name)?.pid;
  }

  log(name: string): string {
    return readFileSync(this.#state.logFile(name), "utf8");
  }

  /** Stops all processes; the data stay. */
  down(): Promise<CommandResult> {
    return this.pika("down", this.cluster);
  }

  async remove(): Promise<void> {
    await this.down();
    rmSync(this.dataDir, { recursive: true, force: true });
  }
}

export async function findPortBase(nodeCount: number): Promise<number> {
  for (;;) {
    const base = await freeBlock();
    const ports = Array.from({ length: 3 }, (_, index) => base + index);
    ports.push(base + ARCHIVER_PORT_OFFSET);
    for (let node = 0; node < nodeCount; node++) for (let k = 0; k < 3; k++) ports.push(base + 21 + 10 * node + k);
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return base;
  }
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = createServer();
    probe.once("error", () => resolve(false));
    probe.listen(port, "127.0.0.1", () => probe.close(() => resolve(true)));
  });
}

/** Asks until the answer is one that `isGood` accepts; with the deadline's error it says the last answer. */
export async function eventually<T>(
  ask: () => Promise<T>,
  isGood: (answer: T) => boolean,
  deadlineMs = 30_000,
): Promise<T> {
  const look = async () => {
    const answer = await ask();
    if (!isGood(answer)) throw new Error(`the last answer was ${JSON.stringify(answer)}`);
    return { answer };
  };
  return (await waitFor(look, { timeoutMs: deadlineMs, what: `${isGood}` })).answer;
}
