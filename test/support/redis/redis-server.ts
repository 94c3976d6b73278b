/** Runs a private redis-server on a Unix socket, for a test that compares our replies with Redis's. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import type { Command } from "../clients/resp-client.ts";
import { RespClient } from "../clients/resp-client.ts";

const START_ATTEMPTS = 200;
const RETRY_MS = 25;
/**
 * Redis is stopped with SIGKILL, because its SIGTERM handler reads the clock, which can deadlock under libfaketime.
 * The server has no data to save.
 */
const STOP_SIGNAL = "SIGKILL";

export class RedisServer {
  readonly #folder: string;
  readonly #child: ChildProcess;
  readonly #client: RespClient;

  private constructor(folder: string, child: ChildProcess, client: RespClient) {
    this.#folder = folder;
    this.#child = child;
    this.#client = client;
  }

  static async start(
    environment: Readonly<Record<string, string>> = {},
    program = "redis-server",
  ): Promise<RedisServer> {
    const folder = await mkdtemp(join(tmpdir(), "pika-compare-"));
    const path = join(folder, "redis.sock");
    const options = ["--port", "0", "--unixsocket", path, "--save", "", "--appendonly", "no", "--dir", folder];
    const child = spawn(program, options, { stdio: "ignore", env: { ...process.env, ...environment } });
    process.once("exit", () => child.kill(STOP_SIGNAL));
    for (let attempt = 0; attempt < START_ATTEMPTS; attempt++) {
      const client = await RespClient.connect(path).catch(() => wait(RETRY_MS));
      if (client) return new RedisServer(folder, child, client);
    }
    child.kill(STOP_SIGNAL);
    throw new Error("redis-server does not answer on its socket");
  }

  /** The path of the server's Unix socket. */
  get socketPath(): string {
    return join(this.#folder, "redis.sock");
  }

  /** Opens an additional connection to the server. */
  connect(): Promise<RespClient> {
    return RespClient.connect(this.socketPath);
  }

  exchange(commands: readonly Command[]): Promise<Buffer[]> {
    return this.#client.exchange(commands);
  }

  async stop(): Promise<void> {
    this.#client.close();
    const isGone = (this.#child.exitCode ?? this.#child.signalCode) !== null || once(this.#child, "exit");
    this.#child.kill(STOP_SIGNAL);
    await isGone;
    await rm(this.#folder, { recursive: true, force: true });
  }
}
