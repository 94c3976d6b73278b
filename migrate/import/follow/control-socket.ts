/**
 * The control socket of a running import, which is a Unix socket beside its state file.
 * `pika import finish` sends its request there. The messages are lines of JSON (docs/formats/import-state.md).
 *
 * The socket also keeps a second import from using the same state file.
 * Unlike a lock file, it shows at once whether its process is still alive, even to another container that mounts the volume.
 */

import { hash } from "node:crypto";
import { once } from "node:events";
import { chmodSync, lstatSync, rmSync } from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { z } from "zod";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { followLinks } from "../../../node/base/files/links.ts";

export const FINISH_REQUEST = `${JSON.stringify({ kind: "finish" })}\n`;

export const replySchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.enum(["line", "status"]), text: z.string() }),
  z.object({ kind: z.literal("finished"), isComplete: z.boolean() }),
  z.object({ kind: z.literal("failed"), text: z.string() }),
]);

export type ControlReply = z.infer<typeof replySchema>;

/** One run of `pika import finish`. */
export interface FinishRequest {
  /** Sends a message to the `finish` command. After a message of the kind `finished` or `failed`, the connection is closed. */
  reply(message: ControlReply): void;
  /** Aborts when the connection ends. */
  readonly signal: AbortSignal;
}

/** The longest path of a Unix socket on macOS. Linux allows 107 bytes. */
const MAX_PATH_BYTES = 103;

function socketPathOf(stateFile: string): string {
  const path = `${followLinks(stateFile)}.sock`;
  if (Buffer.byteLength(path) <= MAX_PATH_BYTES) return path;
  return join(tmpdir(), `pika-import-${hash("sha256", path).slice(0, 16)}.sock`);
}

/**
 * Connects to the running import that uses this state file. Returns undefined if there is none.
 * @throws OperatingError `StateFile`
 */
export async function connectToImport(stateFile: string): Promise<Socket | undefined> {
  const path = socketPathOf(stateFile);
  const socket = connect(path);
  try {
    await once(socket, "connect");
    return socket;
  } catch (error) {
    if (["ENOENT", "ECONNREFUSED"].includes(codeOf(error) ?? "")) return undefined;
    throw new OperatingError("StateFile", `the socket ${path} cannot be opened (${codeOf(error)})`, { cause: error });
  }
}

export class ControlSocket {
  readonly #stateFile: string;
  readonly #path: string;
  readonly #server: Server;
  readonly #clients = new Set<Socket>();
  #identity: string | undefined;

  constructor(stateFile: string, onFinish: (request: FinishRequest) => void) {
    this.#stateFile = stateFile;
    this.#path = socketPathOf(stateFile);
    this.#server = createServer((client) => this.#serve(client, onFinish));
  }

  /** @throws OperatingError `StateFile` if another import has the state file, or the socket cannot be created. */
  async start(): Promise<void> {
    const other = await connectToImport(this.#stateFile);
    other?.destroy();
    if (other !== undefined) throw this.#inUse();
    try {
      if (lstatSync(this.#path, { throwIfNoEntry: false })?.isSocket()) rmSync(this.#path, { force: true });
      await once(this.#server.listen(this.#path), "listening");
      chmodSync(this.#path, 0o600);
      this.#identity = this.#readIdentity();
    } catch (error) {
      if (codeOf(error) === "EADDRINUSE") throw this.#inUse();
      const remedy = "pass a --state-file in a writable directory of a file system that supports Unix sockets";
      throw new OperatingError("StateFile", `${this.#path} cannot be created (${codeOf(error)}): ${remedy}`);
    }
  }

  /** Whether the socket file is still the one that this process created. If not, another import may be using the state file. */
  get isOwned(): boolean {
    return this.#readIdentity() === this.#identity;
  }

  /**
   * Checks that the socket is still this import's. Another import can replace it if both started at the same moment, or if they
   * share the volume from different machines.
   * @throws OperatingError `StateFile`
   */
  checkOwnership(): void {
    if (this.isOwned) return;
    throw new OperatingError("StateFile", `${this.#path} was deleted, or another import has taken it over`);
  }

  /** Stops listening. First sends the reply `last` to every `pika import finish` that is still connected. */
  stop(last: ControlReply): void {
    for (const client of this.#clients) send(client, last);
    // Closing the server deletes the socket file, so skip that if the file now belongs to another import.
    if (this.isOwned) this.#server.close();
    else this.#server.unref();
  }

  #serve(client: Socket, onFinish: (request: FinishRequest) => void): void {
    const closed = new AbortController();
    let received = "";
    this.#clients.add(client);
    client.on("error", () => {});
    client.on("close", () => {
      this.#clients.delete(client);
      closed.abort(new OperatingError("Stopped", "finish was cancelled"));
    });
    client.setEncoding("utf8").on("data", (text: string) => {
      received += text;
      if (received === FINISH_REQUEST) onFinish({ reply: (message) => send(client, message), signal: closed.signal });
      else if (!FINISH_REQUEST.startsWith(received)) client.destroy();
    });
  }

  #readIdentity(): string | undefined {
    try {
      const { ino, birthtimeMs } = lstatSync(this.#path);
      return `${ino} ${birthtimeMs}`;
    } catch {
      return undefined;
    }
  }

  #inUse(): OperatingError {
    const remedy = "stop it, or pass another --state-file";
    return new OperatingError("StateFile", `another import is running with ${this.#stateFile}: ${remedy}`);
  }
}

function send(client: Socket, message: ControlReply): void {
  // Drop status messages while the client is not reading, so that they do not pile up in memory.
  if (!client.writable || (message.kind === "status" && client.writableNeedDrain)) return;
  client.write(`${JSON.stringify(message)}\n`);
  if (message.kind === "finished" || message.kind === "failed") client.destroySoon();
}
