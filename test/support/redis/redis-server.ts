/** A redis-server of this machine on a Unix socket, for comparing with: started, asked and stopped by its test alone. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { encode } from "../clients/resp-client.ts";

const START_ATTEMPTS = 200;
const RETRY_MS = 25;

/** A connection whose replies are taken as the bytes that they are. */
export class ReplySocket {
  readonly #socket: Socket;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  static async connect(port: number): Promise<ReplySocket> {
    const socket = connect({ host: "127.0.0.1", port });
    await once(socket, "connect");
    return new ReplySocket(socket);
  }

  /** Sends commands at once and answers their replies as RESP bytes, one for each. */
  async pipeline(commands: readonly (readonly string[])[]): Promise<Buffer[]> {
    this.#socket.write(Buffer.concat(commands.map(encode)));
    const replies: Buffer[] = [];
    let pending: Buffer = Buffer.alloc(0);
    while (replies.length < commands.length) {
      const [chunk] = (await once(this.#socket, "data")) as [Buffer];
      pending = Buffer.concat([pending, chunk]);
      for (let end = replyEnd(pending, 0); end > 0 && replies.length < commands.length; end = replyEnd(pending, 0)) {
        replies.push(pending.subarray(0, end));
        pending = pending.subarray(end);
      }
    }
    return replies;
  }

  close(): void {
    this.#socket.destroy();
  }
}

export class RedisServer {
  readonly #folder: string;
  readonly #child: ChildProcess;
  readonly #socket: ReplySocket;

  private constructor(folder: string, child: ChildProcess, socket: Socket) {
    this.#folder = folder;
    this.#child = child;
    this.#socket = new ReplySocket(socket);
  }

  static async start(
    environment: Readonly<Record<string, string>> = {},
    program = "redis-server",
  ): Promise<RedisServer> {
    const folder = await mkdtemp(join(tmpdir(), "pika-compare-"));
    const path = join(folder, "redis.sock");
    const options = ["--port", "0", "--unixsocket", path, "--save", "", "--appendonly", "no", "--dir", folder];
    const child = spawn(program, options, { stdio: "ignore", env: { ...process.env, ...environment } });
    process.once("exit", () => child.kill());
    for (let attempt = 0; attempt < START_ATTEMPTS; attempt++) {
      const socket = connect(path);
      try {
        await once(socket, "connect");
        return new RedisServer(folder, child, socket);
      } catch {
        await wait(RETRY_MS);
      }
    }
    child.kill();
    throw new Error("redis-server does not answer on its socket");
  }

  /** Where further connections are made. */
  get socketPath(): string {
    return join(this.#folder, "redis.sock");
  }

  /** A further connection. */
  async connect(): Promise<ReplySocket> {
    const socket = connect(this.socketPath);
    await once(socket, "connect");
    return new ReplySocket(socket);
  }

  /** See ReplySocket. */
  pipeline(commands: readonly (readonly string[])[]): Promise<Buffer[]> {
    return this.#socket.pipeline(commands);
  }

  async stop(): Promise<void> {
    this.#socket.close();
    const isGone = this.#child.exitCode !== null || once(this.#child, "exit");
    this.#child.kill();
    await isGone;
    await rm(this.#folder, { recursive: true, force: true });
  }
}

/** Where the reply that begins at `at` ends; -1 when it is not there wholly. */
function replyEnd(buf: Buffer, at: number): number {
  const lineEnd = buf.indexOf("\r\n", at);
  if (lineEnd < 0) return -1;
  const size = Number(buf.toString("latin1", at + 1, lineEnd));
  let end = lineEnd + 2;
  const type = String.fromCharCode(buf[at] as number);
  const partCount = "*~>".includes(type) ? size : type === "%" ? 2 * size : 0;
  if ("$=".includes(type) && size >= 0) end += size + 2;
  for (let i = 0; i < partCount && end >= 0; i++) end = replyEnd(buf, end);
  return end > buf.length ? -1 : end;
}
