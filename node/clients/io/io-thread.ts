/** The command thread's handle of one I/O thread (io-worker.ts), with the sockets that it owns. */

import type { Socket } from "node:net";
import { extname } from "node:path";
import { type Transferable, Worker } from "node:worker_threads";
import { SystemClock } from "../../base/clock.ts";
import { messageOf, OperatingError } from "../../base/errors.ts";
import type { Service } from "../../base/lifecycle.ts";
import { IO_THREAD_NAME } from "../../base/process/io-threads.ts";
import type { TlsMaterial, TlsSource } from "../../base/tls/credentials.ts";
import type { HandshakeFailed, Screening, ScreeningEvents } from "../connection/client-socket.ts";
import type { Bell } from "./bell.ts";
import { Channel, type ChannelEnd, createChannelEnds } from "./channel.ts";
import type { IoWorkerSetup } from "./io-worker.ts";
import { ID_COUNT, NO_SOCKET, ORDER, type OrderMessage, REPORT, type ReportMessage, RING_BYTES } from "./protocol.ts";
import type { RingRecord } from "./ring.ts";
import { ThreadSocket } from "./thread-socket.ts";

/** The worker's entry file. Its extension is .ts in the sources and .js in a build. */
const PROGRAM = new URL(`./io-worker${extname(import.meta.filename)}`, import.meta.url);
const HEAP_LIMITS = { maxYoungGenerationSizeMb: 3 };
/** How long `stop` waits for the thread to exit before it terminates the thread. */
const STOP_MS = 3_000;

export interface IoThreadDeps {
  readonly tls: TlsSource;
  readonly onHandshakeFailed: HandshakeFailed;
  /** Called if the thread exits unexpectedly. Its connections are lost. */
  readonly fatal: (error: unknown) => void;
}

export class IoThread implements Service {
  readonly #deps: IoThreadDeps;
  readonly #channel: Channel<OrderMessage, ReportMessage>;
  readonly #workerEnd: ChannelEnd;
  /** The thread's sockets, by id. An entry is removed only once the thread reports that the socket has closed. */
  readonly #sockets = new Map<number, ThreadSocket>();
  readonly #screenings = new Map<number, ScreeningEvents>();
  /** The callbacks of the `poll` requests that the thread has not answered yet, oldest first. */
  readonly #polls: (() => void)[] = [];
  readonly #ready = Promise.withResolvers<void>();
  readonly #exited = Promise.withResolvers<void>();
  #worker: Worker | undefined;
  #state: "starting" | "running" | "stopping" | "ended" = "starting";
  #material: TlsMaterial | undefined;
  #lastId = 0;

  /** @param bell The shared counter through which the I/O thread wakes the command thread. */
  constructor(bell: Bell, deps: IoThreadDeps) {
    this.#deps = deps;
    const [own, other] = createChannelEnds(RING_BYTES, bell);
    this.#workerEnd = other;
    this.#channel = new Channel(own, {
      bell,
      onRecord: (record) => this.#onRecord(record),
      onMessage: (message) => this.#onMessage(message),
      // All replies of a turn are written in one callback, so `nextTick` flushes them together.
      defer: (flush) => process.nextTick(flush),
    });
  }

  get socketCount(): number {
    return this.#sockets.size;
  }

  /** @throws OperatingError `IoThreadFailed`. */
  start(): Promise<void> {
    const workerData: IoWorkerSetup = this.#workerEnd;
    const worker = new Worker(PROGRAM, {
      name: IO_THREAD_NAME,
      workerData,
      transferList: [workerData.port],
      resourceLimits: HEAP_LIMITS,
      execArgv: [],
      // `true` stops Node.js from piping the worker's output to `process.stdout` and `process.stderr`.
      // Piping would create those streams, whereas the logger writes directly to the file descriptors.
      stdout: true,
      stderr: true,
    });
    this.#worker = worker;
    let cause: unknown;
    worker.on("error", (error) => {
      cause = error;
      // Stop reading from the failed thread. Its ring buffer may still refer to MessagePort messages that were lost with it.
      this.#channel.close();
    });
    worker.once("exit", (code) => this.#onExit(cause ?? `exit code ${code}`));
    this.#channel.open();
    return this.#ready.promise;
  }

  /** Stops the thread. It first sends the pending output of its sockets. */
  async stop(): Promise<void> {
    const worker = this.#worker;
    if (worker === undefined || this.#state === "ended") return;
    this.#state = "stopping";
    this.#channel.post({ type: "stop" });
    // Use the system clock for this timeout. The node's clock may be simulated, but the worker thread runs in real time.
    const timer = new SystemClock().after(STOP_MS, () => void worker.terminate());
    await this.#exited.promise;
    timer.cancel();
  }

  adopt(accepted: Socket): ThreadSocket {
    return this.#transfer("adopt", accepted);
  }

  screen(accepted: Socket, events: ScreeningEvents): Screening {
    const { material } = this.#deps.tls.current;
    const sent = this.#material;
    if (sent?.cert !== material.cert || sent?.key !== material.key || sent?.ca !== material.ca) {
      this.#material = material;
      this.#channel.post({ type: "certificate", material });
    }
    const socket = this.#transfer("screen", accepted);
    const id = this.#lastId;
    this.#screenings.set(id, events);
    socket.once("close", () => {
      if (this.#screenings.delete(id)) events.onClosed();
    });
    return {
      expire: () => this.#channel.send(ORDER.expire, id),
      drop: () => {
        if (this.#screenings.delete(id)) socket.destroy();
      },
    };
  }

  /**
   * Calls `done` once the thread has reported all that its sockets have received so far.
   * If the thread exits first, `done` is never called.
   */
  poll(done: () => void): void {
    this.#polls.push(done);
    this.#channel.send(ORDER.poll, NO_SOCKET);
  }

  #transfer(type: "adopt" | "screen", accepted: Socket): ThreadSocket {
    do this.#lastId = (this.#lastId + 1) % ID_COUNT;
    while (this.#sockets.has(this.#lastId));
    const id = this.#lastId;
    const socket = new ThreadSocket(id, accepted, this.#channel);
    if (this.#state === "running" && this.#post({ type, id, socket: accepted })) this.#sockets.set(id, socket);
    else {
      accepted.destroy();
      socket.noteClosed();
    }
    return socket;
  }

  /**
   * Transfers a socket to the thread. Returns false on failure, which loses only that connection.
   * A transfer duplicates the file descriptor, so it fails if the process has none left.
   */
  #post(message: OrderMessage & { readonly socket: Socket }): boolean {
    try {
      // Node's types do not list sockets as transferable yet.
      this.#channel.post(message, [message.socket as unknown as Transferable]);
      return true;
    } catch {
      return false;
    }
  }

  #onRecord(record: RingRecord): void {
    const { id, kind } = record;
    this.#sockets.get(id)?.take(record);
    if (kind === REPORT.closed) this.#sockets.delete(id);
    else if (kind === REPORT.polled) this.#polls.shift()?.();
  }

  #onMessage(message: ReportMessage): void {
    if (message.type === "handshakeFailed") this.#deps.onHandshakeFailed(message.address, message.why);
    else if (message.type === "ready") {
      if (this.#state === "starting") this.#state = "running";
      this.#ready.resolve();
    } else {
      const [socket, events] = [this.#sockets.get(message.id), this.#screenings.get(message.id)];
      if (socket === undefined || events === undefined) return;
      this.#screenings.delete(message.id);
      socket.encrypted = message.isEncrypted;
      socket.certificateChain = message.certificateChain;
      events.onPassed(socket, message.certificateFault);
    }
  }

  #onExit(cause: unknown): void {
    const wasRunning = this.#state === "running";
    this.#state = "ended";
    this.#channel.close();
    for (const socket of this.#sockets.values()) socket.noteClosed();
    this.#sockets.clear();
    const text = `an I/O thread has ended (${messageOf(cause)}); --io-threads 0 runs the node without I/O threads`;
    const error = new OperatingError("IoThreadFailed", text, { cause });
    this.#ready.reject(error);
    this.#exited.resolve();
    if (wasRunning) this.#deps.fatal(error);
  }
}
