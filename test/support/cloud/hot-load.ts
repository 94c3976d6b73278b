/**
 * A load of pipelined commands on a `HotSet`. To save CPU, it compares replies with the expected bytes instead of parsing them.
 * Only one connection uses each key, so the expected value is known exactly even while the load writes.
 */

import { connect, type Socket } from "node:net";
import { onTestFinished } from "vitest";
import { present } from "../../../node/base/assert.ts";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import type { Exchange, HotSet } from "./hot-set.ts";

const clock = new SystemClock({ keepsAlive: true });
const CONNECTIONS = 24;
const PIPELINE = 50;
const RECONNECT_MS = 20;
/** The load writes only every n-th key. If it wrote all keys, replication alone would warm a follower's cache. */
const WRITTEN_KEY_STEP = 10;

export interface Endpoint {
  readonly host: string;
  readonly port: number;
}

export interface HotLoadOptions {
  /** Returns the nodes that currently accept new connections, like the endpoints of a Kubernetes Service. */
  readonly listEndpoints: () => readonly Endpoint[];
  /** The maximum number of commands per second. The load does not speed up to compensate for a slow period. */
  readonly rate?: number;
  readonly writeShare?: number;
}

export class HotLoad {
  /** The numbers of reads and writes that got the expected reply. */
  readCount = 0;
  writeCount = 0;
  /** The number of connections that a node closed or refused. */
  closedCount = 0;
  /** Each unexpected reply (an error or a wrong value), with the start of its request. */
  readonly wrongReplies: string[] = [];
  readonly #hotSet: HotSet;
  readonly #options: HotLoadOptions;
  #connectCount = 0;
  #isStopped = false;
  #runs: Promise<void>[] = [];

  private constructor(hotSet: HotSet, options: HotLoadOptions) {
    this.#hotSet = hotSet;
    this.#options = options;
  }

  /** Starts a load that runs until `stop` or the end of the test. */
  static start(hotSet: HotSet, options: HotLoadOptions): HotLoad {
    const load = new HotLoad(hotSet, options);
    onTestFinished(() => void load.stop());
    load.#runs = Array.from({ length: CONNECTIONS }, (_, lane) => load.#run(lane));
    return load;
  }

  /** Stops the load, and resolves when all commands in flight have been answered. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#runs);
  }

  async #run(lane: number): Promise<void> {
    const { listEndpoints, rate = Infinity } = this.#options;
    const periodMs = (1000 * CONNECTIONS * PIPELINE) / rate;
    let dueMs = clock.monotonicMs() + (periodMs * lane) / CONNECTIONS;
    while (!this.#isStopped) {
      const endpoints = listEndpoints();
      const connection = new Connection(present(endpoints[this.#connectCount++ % endpoints.length], "an endpoint"));
      while (!this.#isStopped && connection.isOpen) {
        const waitMs = dueMs - clock.monotonicMs();
        if (waitMs > 0) await delay(clock, waitMs);
        await this.#sendPipeline(connection, lane);
        dueMs = Math.max(dueMs + periodMs, clock.monotonicMs());
      }
      connection.close();
      if (connection.wrongReply !== undefined) this.wrongReplies.push(connection.wrongReply);
      else if (!this.#isStopped) this.closedCount++;
      await delay(clock, RECONNECT_MS);
    }
  }

  async #sendPipeline(connection: Connection, lane: number): Promise<void> {
    const writeCount = Math.round(PIPELINE * (this.#options.writeShare ?? 0));
    const draw = (step: number) =>
      lane +
      CONNECTIONS * step * Math.floor(Math.random() * Math.ceil((this.#hotSet.keyCount - lane) / CONNECTIONS / step));
    const exchanges = Array.from({ length: PIPELINE }, (_, at) =>
      at < writeCount ? this.#hotSet.write(draw(WRITTEN_KEY_STEP)) : this.#hotSet.read(draw(1)),
    );
    if (!(await connection.exchange(exchanges))) return;
    this.writeCount += writeCount;
    this.readCount += PIPELINE - writeCount;
  }
}

/** Reads each key once, in order. @throws Error at a wrong reply. */
export async function readAll(hotSet: HotSet, endpoint: Endpoint): Promise<void> {
  const connection = new Connection(endpoint);
  const batchCount = 10 * PIPELINE;
  for (let first = 0; first < hotSet.keyCount; first += batchCount) {
    const length = Math.min(batchCount, hotSet.keyCount - first);
    if (await connection.exchange(Array.from({ length }, (_, at) => hotSet.read(first + at)))) continue;
    throw new Error(connection.wrongReply ?? "the node closed the connection");
  }
  connection.close();
}

/** A connection that compares incoming bytes with the expected replies, and closes at the first difference. */
class Connection {
  wrongReply: string | undefined;
  readonly #socket: Socket;
  #exchanges: readonly Exchange[] = [];
  /** The index of the exchange whose reply is arriving, and the byte offset within that reply. */
  #index = 0;
  #offset = 0;
  #onEnd: (isRight: boolean) => void = () => undefined;

  constructor({ host, port }: Endpoint) {
    const buffer = Buffer.allocUnsafe(2 ** 18);
    const callback = (length: number) => this.#compare(buffer.subarray(0, length));
    this.#socket = connect({ host, port, noDelay: true, onread: { buffer, callback } });
    this.#socket.on("error", () => undefined).on("close", () => this.#onEnd(false));
  }

  get isOpen(): boolean {
    return !this.#socket.destroyed;
  }

  /** Sends the requests in one write. Resolves to whether all replies arrived and matched. */
  exchange(exchanges: readonly Exchange[]): Promise<boolean> {
    if (!this.isOpen) return Promise.resolve(false);
    [this.#exchanges, this.#index] = [exchanges, 0];
    this.#socket.write(Buffer.concat(exchanges.map(({ request }) => request)));
    return new Promise((resolve) => {
      this.#onEnd = resolve;
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #compare(chunk: Buffer): boolean {
    for (let at = 0; at < chunk.length;) {
      const { request, reply } = present(this.#exchanges[this.#index], "a command for each reply");
      const length = Math.min(reply.length - this.#offset, chunk.length - at);
      if (chunk.compare(reply, this.#offset, this.#offset + length, at, at + length) !== 0) {
        this.wrongReply = JSON.stringify([request.toString("latin1", 0, 40), chunk.toString("latin1", at, at + 120)]);
        this.close();
        return false;
      }
      at += length;
      this.#offset = (this.#offset + length) % reply.length;
      if (this.#offset === 0) this.#index++;
    }
    if (this.#index === this.#exchanges.length) this.#onEnd(true);
    return true;
  }
}
