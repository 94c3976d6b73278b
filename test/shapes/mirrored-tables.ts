/** Fills tables with every data shape of the benchmarks, and mirrors all writes to a Redis for comparison. */

import assert from "node:assert/strict";
import { present } from "../../node/base/assert.ts";
import { DEFAULT_SHAPES, parseShapes } from "../bench/shapes/shapes.ts";
import type { RespClient } from "../support/clients/resp-client.ts";
import { seedOr } from "../support/random-budget.ts";
import type { RedisServer } from "../support/redis/redis-server.ts";
import { waitFor } from "../support/wait-for.ts";
import { scan } from "../swarm/clients/workload.ts";
import { MirroredKeys } from "./mirrored-keys.ts";
import { SHAPE_COMMANDS } from "./shape-commands.ts";

const SHAPES = parseShapes(DEFAULT_SHAPES);
/** The minimum number of writes that each shape of each table gets between two steps. */
const STEP_WRITES = 1000;

export interface MirroredTablesOptions {
  readonly tables: readonly string[];
  /** The total size of all tables. The Redis holds the same amount in memory. */
  readonly megabytes: number;
  /** Opens a connection to the table, through a different node each time. */
  readonly connect: (table: string) => Promise<RespClient>;
  readonly redis: RedisServer;
}

export class MirroredTables {
  /** The timeout for each wait. It grows with the size of the data. */
  readonly timeoutMs: number;
  readonly #options: MirroredTablesOptions;
  readonly #mirrors: MirroredKeys[] = [];

  constructor(options: MirroredTablesOptions) {
    this.#options = options;
    this.timeoutMs = 300_000 + 1000 * options.megabytes;
  }

  report(text: string): void {
    const writeCount = this.#mirrors.reduce((sum, mirror) => sum + mirror.writeCount, 0);
    process.stdout.write(`${Math.round(process.uptime())} s, ${writeCount} writes: ${text}\n`);
  }

  async fill(): Promise<void> {
    const { tables, megabytes, connect, redis } = this.#options;
    const shapeBytes = (1e6 * megabytes) / tables.length / SHAPES.length;
    for (const table of tables) {
      for (const { name, keyBytes } of SHAPES) {
        const keys = Array.from({ length: Math.ceil(shapeBytes / keyBytes) }, (_, i) => `${table}:${name}:${i}`);
        const commands = present(SHAPE_COMMANDS[name], `the commands of the shape ${name}`);
        const servers = { connect: () => connect(table), redis: await redis.connect() };
        this.#mirrors.push(new MirroredKeys({ keys, commands, seed: seedOr(1) + this.#mirrors.length, ...servers }));
      }
    }
    await Promise.all(this.#mirrors.map((mirror) => mirror.fill()));
    this.report(`filled ${megabytes} MB`);
  }

  /** Runs the steps while writing continuously. Every shape also gets writes before the first step and after each step. */
  async writeDuring(steps: readonly (() => Promise<void>)[]): Promise<void> {
    let isDone = false;
    const runSteps = async () => {
      try {
        await this.#awaitWrites();
        for (const step of steps) await step().then(() => this.#awaitWrites());
      } finally {
        isDone = true;
      }
    };
    // The shapes write in rounds, so that the cheap ones do not starve the others.
    const write = async () => {
      while (!isDone) await Promise.all(this.#mirrors.map((mirror) => mirror.writeBatch()));
    };
    await Promise.all([runSteps(), write()]);
    const failures = this.#mirrors.flatMap((mirror) => mirror.failures.map((text) => text.replace(/\d+/g, "N")));
    for (const [text, all] of Map.groupBy(failures, String))
      this.report(`${all.length} batches were repeated after: ${text}`);
    assert.deepEqual(
      failures.filter((text) => /internal error|damaged|body of a long record/.test(text)),
      [],
    );
  }

  /** @throws AssertionError at the first key, value or expiry that differs from Redis's. */
  async compare(): Promise<void> {
    const { tables, connect, redis } = this.#options;
    for (const table of tables) {
      const ours = new Set(await scan(await connect(table), ["SCAN"], "COUNT", 1000));
      const theirs = new Set(await scan(await redis.connect(), ["SCAN"], "COUNT", 1000, "MATCH", `${table}:*`));
      assert.deepEqual([...ours.symmetricDifference(theirs)], []);
      this.report(`${table} has Redis's ${theirs.size} keys`);
    }
    await Promise.all(this.#mirrors.map((mirror) => mirror.compare()));
    this.report("all values and expiries equal Redis's");
  }

  async #awaitWrites(): Promise<void> {
    const goals = this.#mirrors.map(({ writeCount }) => writeCount + STEP_WRITES);
    const isReached = () => this.#mirrors.every(({ writeCount }, i) => writeCount >= (goals[i] as number));
    await waitFor(isReached, { timeoutMs: this.timeoutMs, what: "writes of every shape" });
  }
}
