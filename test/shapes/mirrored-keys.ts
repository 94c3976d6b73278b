/**
 * Writes the keys of one data shape to a table, and sends the same writes to a Redis for comparison. A failover may lose writes
 * that no follower has, so each batch is repeated until WAIT confirms it. The Redis then gets the batch once.
 */

import assert from "node:assert/strict";
import { Prng } from "../../node/base/prng.ts";
import type { RespClient, Words } from "../support/clients/resp-client.ts";
import { waitFor } from "../support/wait-for.ts";
import type { ShapeCommands } from "./shape-commands.ts";

const BATCH_KEYS = 50;
const PATIENCE_MS = 120_000;

export interface MirroredKeysOptions {
  readonly keys: readonly string[];
  readonly commands: ShapeCommands;
  readonly seed: number;
  /** Opens a connection to the table, through a different node each time. */
  readonly connect: () => Promise<RespClient>;
  readonly redis: RespClient;
}

export class MirroredKeys {
  writeCount = 0;
  /** The error message of each failed attempt to send a batch. */
  readonly failures: string[] = [];
  readonly #options: MirroredKeysOptions;
  readonly #random: Prng;
  #table: RespClient | undefined;

  constructor(options: MirroredKeysOptions) {
    this.#options = options;
    this.#random = new Prng(options.seed);
  }

  async fill(): Promise<void> {
    const { keys, commands } = this.#options;
    for (let at = 0; at < keys.length; at += BATCH_KEYS)
      await this.#send(keys.slice(at, at + BATCH_KEYS).flatMap((key, i) => commands.fill(key, at + i)));
  }

  /** Writes a batch of random keys. No key appears twice, because only the last write to a key is safe to repeat. */
  async writeBatch(): Promise<void> {
    const { keys, commands } = this.#options;
    const drawn = new Set(
      Array.from({ length: BATCH_KEYS }, () => keys[this.#random.nextBelow(keys.length)] as string),
    );
    await this.#send([...drawn].flatMap((key, i) => commands.write(key, this.writeCount + i)));
    this.writeCount += drawn.size;
  }

  /** @throws AssertionError at the first value or expiry that differs. */
  async compare(): Promise<void> {
    const { keys, commands, connect, redis } = this.#options;
    const table = await connect();
    for (let at = 0; at < keys.length; at += BATCH_KEYS) {
      const reads = keys.slice(at, at + BATCH_KEYS).flatMap((key) => [...commands.read(key), ["PEXPIRETIME", key]]);
      const [ours, theirs] = await Promise.all([table.askAll(reads), redis.askAll(reads)]);
      for (const [i, [name, key]] of reads.entries()) assert.deepEqual([name, key, ours[i]], [name, key, theirs[i]]);
    }
    table.close();
  }

  async #send(batch: readonly Words[]): Promise<void> {
    const attempt = async () => {
      try {
        this.#table ??= await this.#options.connect();
        const replies = await this.#table.askAll([...batch, ["WAIT", 1, 5000]]);
        assert.notEqual(replies.at(-1), 0, "WAIT found no follower with the batch");
        return true;
      } catch (error) {
        this.failures.push((error as Error).message);
        this.#table?.close();
        this.#table = undefined;
        throw error;
      }
    };
    await waitFor(attempt, { timeoutMs: PATIENCE_MS, what: "a batch that a follower confirms" });
    await this.#options.redis.askAll(batch);
  }
}
