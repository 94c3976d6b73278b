/**
 * Runs a benchmarked server as a child process on loopback. Waits until it answers, reads its CPU and memory use, and stops it.
 * If the environment variable `VOLUME` is set, such as to `gp3`, each server gets its own throttled volume of that type.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { readVolumeVariable, Volume } from "../../support/cloud/volume.ts";
import { findPortBase } from "../../support/processes/local-cluster.ts";
import type { PikaProcess } from "../../support/processes/pika-process.ts";
import { trackLogs } from "../../support/runner/process-logs.ts";

export const ROOT = join(import.meta.dirname, "../../..");

/** USER_HZ: the unit of times in /proc. */
const TICKS_PER_SECOND = 100;
const START_DEADLINE_MS = 60_000;
const POLL_MS = 10;

export interface ServerCommand {
  readonly name: string;
  readonly command: string;
  /** Builds the server's arguments from its client port and its working directory. */
  readonly args: (port: number, directory: string) => readonly string[];
}

export const REDIS: ServerCommand = {
  name: "redis-server",
  command: "redis-server",
  args: (port, directory) => [
    ...["--port", `${port}`, "--bind", "127.0.0.1", "--dir", directory, "--save", ""],
    ...["--appendonly", "yes", "--appendfsync", "everysec"],
  ],
};

/**
 * Returns the command that starts a standalone Pika node, which serves the table `default`.
 * Like REDIS, it syncs once a second, unless `extra` has another `--fsync`.
 */
export function pikaNode(
  options: {
    readonly extra?: readonly string[];
    /** The checkout whose `bin/pika` runs. Defaults to this checkout. */
    readonly root?: string;
    /** Returns the file URLs of the modules to preload with `--import`. The argument is the server's directory. */
    readonly preload?: (directory: string) => readonly string[];
  } = {},
): ServerCommand {
  const { extra = [], preload = () => [], root = ROOT } = options;
  return {
    name: "pika",
    command: "env",
    args: (port, directory) => [
      `NODE_OPTIONS=${preload(directory)
        .map((url) => `--import=${url}`)
        .join(" ")}`,
      ...[join(root, "bin/pika"), "node", "--host", "127.0.0.1", "--port", `${port}`],
      ...["--peer-port", `${port + 1}`, "--http-port", `${port + 2}`],
      ...["--data-dir", join(directory, "data"), "--fsync", "everysec", ...extra],
    ],
  };
}

/** Returns the file URL of a module in this folder, for the `preload` option of `pikaNode`. */
export function benchModule(file: string, query: Readonly<Record<string, string>> = {}): string {
  const url = pathToFileURL(join(import.meta.dirname, file));
  for (const [name, value] of Object.entries(query)) url.searchParams.set(name, value);
  return url.href;
}

export class ServerProcess {
  readonly name: string;
  readonly port: number;
  readonly directory: string;
  readonly volume: Volume | undefined;
  /** How long the last start took, from the spawn until the server answered PING. */
  startMs = 0;
  /** The CPU time that all threads used during the last start. On a busy machine, it varies less than `startMs`. */
  startCpuSeconds = 0;
  readonly #command: ServerCommand;
  readonly #isTemporary: boolean;
  #child: ChildProcess | undefined;

  private constructor(command: ServerCommand, port: number, place: string | Volume | undefined) {
    this.#command = command;
    this.name = command.name;
    this.port = port;
    this.volume = place instanceof Volume ? place : undefined;
    this.directory = place instanceof Volume ? place.path : (place ?? mkdtempSync(join(tmpdir(), "pika-bench-")));
    this.#isTemporary = place === undefined;
  }

  /** @param kept a directory to use instead of a temporary one. `remove` does not delete it. */
  static async start(command: ServerCommand, kept?: string): Promise<ServerProcess> {
    const kind = readVolumeVariable();
    if (kind && kept !== undefined) throw new Error(`VOLUME cannot limit ${kept}, which is kept after the run`);
    const server = new ServerProcess(command, await findPortBase(0), kind ? await Volume.create(kind) : kept);
    try {
      await server.startAgain();
      return server;
    } catch (error) {
      await server.remove();
      throw error;
    }
  }

  /** Starts the server on its existing directory. Returns the milliseconds until it answered PING successfully. */
  async startAgain(): Promise<number> {
    const log = openSync(join(this.directory, "log"), "a");
    const startedAt = performance.now();
    this.#child = spawn(this.#command.command, [...this.#command.args(this.port, this.directory)], {
      stdio: ["ignore", log, log],
    });
    closeSync(log);
    this.#child.once(
      "exit",
      trackLogs(() => ({ [this.name]: readFileSync(join(this.directory, "log"), "utf8") })),
    );
    while (!(await answers(this.port))) {
      if (this.#child.exitCode !== null || performance.now() - startedAt > START_DEADLINE_MS) {
        await this.kill("SIGKILL");
        throw new Error(
          `${this.name} did not start: ${readFileSync(join(this.directory, "log"), "utf8").slice(-2000)}`,
        );
      }
      await pause(POLL_MS);
    }
    this.startMs = performance.now() - startedAt;
    this.startCpuSeconds = this.cpuSeconds();
    return this.startMs;
  }

  get pid(): number {
    const pid = this.#child?.pid;
    if (pid === undefined) throw new Error(`${this.name} does not run`);
    return pid;
  }

  /** The exit status and log tail of a server that exited by itself. Undefined while the server runs, and after `kill`. */
  get crash(): string | undefined {
    const status = this.#child?.exitCode ?? this.#child?.signalCode ?? undefined;
    if (status === undefined) return undefined;
    return `${this.name} ended with ${status}: ${readFileSync(join(this.directory, "log"), "utf8").slice(-4000)}`;
  }

  /** Returns the CPU seconds that all of the server's threads have used so far. */
  cpuSeconds(): number {
    return cpuSecondsOf(this.pid);
  }

  /** Returns the server's anonymous resident memory (RssAnon), which excludes the page cache. */
  rssAnonBytes(): number {
    return rssAnonBytesOf(this.pid);
  }

  async kill(signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    const child = this.#child;
    if (!child || child.exitCode !== null || child.signalCode !== null) return;
    const ended = new Promise((resolve) => child.once("exit", resolve));
    child.kill(signal);
    await ended;
    this.#child = undefined;
  }

  /** Stops the server, and removes its volume or temporary directory. */
  async remove(): Promise<void> {
    await this.kill("SIGTERM");
    await this.volume?.remove();
    if (this.#isTemporary) rmSync(this.directory, { recursive: true, force: true });
  }
}

export function rssAnonBytesOf(pid: number): number {
  const match = /^RssAnon:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"));
  return Number(match?.[1] ?? Number.NaN) * 1024;
}

/** Returns the peak resident memory (VmHWM) of a process so far, or 0 if it has exited. */
export function peakBytesOf(pid: number): number {
  try {
    return 1024 * Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0);
  } catch {
    return 0;
  }
}

/** Waits for the process to end, and returns its peak memory. @throws Error unless it exits with 0. */
export async function measurePeakBytes(child: PikaProcess): Promise<number> {
  let peakBytes = 0;
  for (; !child.hasEnded; await pause(POLL_MS)) peakBytes = Math.max(peakBytes, peakBytesOf(child.pid));
  const code = await child.ended();
  if (code !== 0) throw new Error(`pika ended with ${code}:\n${child.lastOutput}`);
  return peakBytes;
}

/** Returns the CPU seconds that all threads of a process have used so far. */
export function cpuSecondsOf(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8")
    .replace(/^.*\) /, "")
    .split(" ");
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
}

const clock = new SystemClock({ keepsAlive: true });

/** Sleeps between two polls of a measured value. */
export function pause(delayMs: number): Promise<void> {
  return delay(clock, delayMs);
}

function answers(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1", () => socket.write("PING\r\n"));
    socket.setTimeout(1000, () => socket.destroy());
    socket.once("data", (data) => {
      socket.destroy();
      resolve(/^\+(PONG|OK)/.test(data.toString()));
    });
    socket.once("error", () => resolve(false));
    socket.once("close", () => resolve(false));
  });
}
