/**
 * Clients that all send the same small writes, and time out. After a timeout, a client half-closes its connection and repeats the
 * write on a new one. It still reads the first reply, so the outcome of every attempt is known. Each write adds 1 to a counter.
 */

import { delay, SystemClock } from "../../../node/base/clock.ts";
import type { RespClient, Words } from "../../support/clients/resp-client.ts";
import type { CounterState, SwarmOperation } from "../checks/episode.ts";
import { clientPortOf } from "../cluster/ports.ts";
import type { Scene } from "../faults/fault.ts";
import { KEY_LETTERS } from "../plan/fields.ts";
import { type TableSettings, tableSettings } from "../plan/setup.ts";
import { askOnce } from "./ask-once.ts";
import { logIn } from "./connection-kinds.ts";
import { explain } from "./load.ts";

const clock = new SystemClock();
/**
 * The clients' timeouts. A node treats a connection that closes after waiting 2 s as a client timeout. The failover of an
 * unresponsive leader takes a little longer than that.
 */
const TIMEOUTS_MS = [1000, 2100, 2100, 3000];
const PAUSE_MS = 250;
/** The nodes that the clients connect to. Every cluster has at least these three. */
const NODES = [0, 1, 2];

interface Counter {
  readonly key: string;
  readonly create: Words;
  readonly add: Words;
  readonly read: Words;
}

const COUNTERS: readonly ((key: string) => Counter)[] = [
  (key) => ({ key, create: ["SET", key, 0], add: ["INCR", key], read: ["GET", key] }),
  (key) => ({
    key,
    create: ["RPUSH", key, "head"],
    add: ["LINSERT", key, "AFTER", "head", 1],
    read: ["EVAL", "return #redis.call('LPOS', KEYS[1], 1, 'COUNT', 0)", 1, key],
  }),
  (key) => ({
    key,
    create: ["ZADD", `${key}:one`, 1, "count"],
    add: ["ZUNIONSTORE", key, 2, key, `${key}:one`],
    read: ["ZSCORE", key, "count"],
  }),
];

/** The counter clients of one step. They write to the table that the step targets. */
export class ImpatientClients {
  readonly #scene: Scene;
  readonly #counters: readonly Counter[];
  readonly #operations: SwarmOperation[] = [];
  #isStopped = false;
  #waitingCount = 0;

  constructor(scene: Scene) {
    const { dice, step } = scene;
    this.#scene = scene;
    this.#counters = COUNTERS.map((make, index) => make(`${dice.pick(KEY_LETTERS)}:{counter-${step.seed}-${index}}`));
  }

  async start(): Promise<void> {
    const { dice, expect } = this.#scene;
    for (const counter of this.#counters) {
      await expect("new counter", () => askOnce(this.#table, counter.create).then(() => []));
      for (const node of NODES) void this.#run(counter, node, dice.pick(TIMEOUTS_MS));
    }
  }

  /** Stops the clients and reads the counters. Call it when the cluster has healed. */
  async finish(): Promise<{ readonly operations: SwarmOperation[]; readonly counters: CounterState[] }> {
    const { expect, step } = this.#scene;
    this.#isStopped = true;
    await expect("reply", () => (this.#waitingCount === 0 ? [] : [`${this.#waitingCount} writes to counters wait`]));
    const counters: CounterState[] = [];
    for (const { key, read } of this.#counters) {
      await expect(`read of ${key}`, async () => {
        counters.push({ table: step.table, key, count: Number(await askOnce(this.#table, read)) });
        return [];
      });
    }
    return { operations: this.#operations, counters };
  }

  get #table(): TableSettings {
    return tableSettings(this.#scene.cluster.setup, this.#scene.step.table);
  }

  async #run(counter: Counter, node: number, timeoutMs: number): Promise<void> {
    const connect = () => logIn(clientPortOf(node), { table: this.#table, database: 0, kinds: [] });
    let connection: RespClient | undefined;
    for (;;) {
      if (!connection?.isOpen) connection = await connect().catch(() => undefined);
      if (this.#isStopped) return connection?.close();
      const timeout = delay(clock, timeoutMs).then(() => "timeout");
      if (connection && (await Promise.race([this.#write(connection, counter, node), timeout])) === "timeout") {
        connection.socket.end();
        connection = undefined;
      } else await delay(clock, PAUSE_MS);
    }
  }

  async #write(connection: RespClient, { key, add }: Counter, node: number): Promise<void> {
    const write = { kind: "write", table: this.#scene.step.table, key, value: 1, mayReadStale: false } as const;
    const sentMs = clock.monotonicMs();
    this.#waitingCount++;
    const result = await connection.ask(...add).then(() => ({ outcome: "done" as const }), explain);
    this.#waitingCount--;
    this.#operations.push({ ...write, node: `${node}`, sentMs, endedMs: clock.monotonicMs(), ...result });
  }
}
