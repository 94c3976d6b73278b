/**
 * Generates commands that overwrite keys, for a table with `keyCount: Approximate`. The keys are several times larger in total
 * than a node's cache, so most overwrites are blind: the node does not read the old record.
 * An overwrite is often followed by commands that would reveal a wrong assumption about the old record.
 */

import { LONG_RECORD_BYTES } from "../../node/engine/long-records/head.ts";
import type { RandomSource } from "../support/random-commands/family.ts";

type Words = readonly string[];

const KEY_COUNT = 80;
const TREE_BYTES = 17_000;
/** Checks that the key which RANDOMKEY returns exists. The key itself cannot be compared, because each server picks its own. */
const RANDOM_KEY_SCRIPT = "local key = redis.call('randomkey') return key and redis.call('exists', key)";

export interface OverwriteChoices {
  readonly databases: readonly string[];
  readonly livesMs: readonly string[];
  /**
   * Whether the round compares the keyspace events `new` and `expired`. If so, the generator omits commands whose events depend
   * on when a server removes expired keys: flushes, swaps, renames, moves, and SET with an expiry in the past.
   */
  readonly hasEvents: boolean;
}

export class Overwrites {
  readonly #random: RandomSource;
  readonly #choices: OverwriteChoices;

  constructor(random: RandomSource, choices: OverwriteChoices) {
    this.#random = random;
    this.#choices = choices;
  }

  draw(): Words[] {
    const random = this.#random;
    const kind = random.integer(0, 99);
    if (kind < 4) return [["select", random.pick([...this.#choices.databases, "0", "0", "0"])]];
    if (kind < 10) return [this.#listKeys()];
    if (kind < 11 && !this.#choices.hasEvents) return [this.#changeDatabase()];
    const key = this.#key();
    if (kind < 25) return [["del", key], this.#fillCollection(key)];
    if (kind < 35) return [this.#follow(key)];
    return [this.#overwrite(key), ...Array.from({ length: random.integer(0, 2) }, () => this.#follow(key))];
  }

  #key(): string {
    return `over:${this.#random.integer(1, KEY_COUNT)}`;
  }

  #value(): string {
    const random = this.#random;
    const sizeBytes = random.chance(0.03) ? TREE_BYTES : random.pick([0, 0, 300, 600, LONG_RECORD_BYTES + 100]);
    return `${random.integer(1, 1e6)}`.padEnd(sizeBytes, ".");
  }

  #overwrite(key: string): Words {
    const random = this.#random;
    const [value, life] = [this.#value(), random.pick(this.#choices.livesMs)];
    return random.pick([
      ["set", key, value],
      ["set", key, value],
      ["set", key, value, "px", life],
      ["psetex", key, life, value],
      ["setex", key, "100", value],
      ["mset", key, value, this.#key(), this.#value(), random.pick([key, this.#key()]), this.#value()],
      ["set", key, value, random.pick(["nx", "xx", "get", "keepttl"])],
      ["set", key, value, ...(this.#choices.hasEvents ? [] : ["pxat", "1000"])],
    ]);
  }

  #follow(key: string): Words {
    const random = this.#random;
    return random.pick([
      ["del", key],
      ["del", key, this.#key()],
      [random.pick(["get", "getdel", "exists", "type", "pttl", "strlen", "persist"]), key],
      [random.pick(["append", "setnx", "rpush"]), key, "x"],
      ["pexpire", key, random.pick([...this.#choices.livesMs, "-1"])],
      this.#choices.hasEvents ? ["exists", key] : ["rename", key, this.#key()],
      this.#choices.hasEvents ? ["type", key] : ["move", key, random.pick(this.#choices.databases)],
    ]);
  }

  #fillCollection(key: string): Words {
    const random = this.#random;
    const [one, other] = [this.#value(), "member".padEnd(random.pick([0, 0, 0, TREE_BYTES]), ".")];
    return random.pick([
      ["rpush", key, one, other],
      ["sadd", key, one, other],
      ["hset", key, "f", one, "g", other],
      ["zadd", key, "1", one, "2", other],
    ]);
  }

  #listKeys(): Words {
    return this.#random.pick([
      ["keys", "over:*"],
      ["scan", "0", "match", "over:*", "count", "100000"],
      ["eval", RANDOM_KEY_SCRIPT, "0"],
    ]);
  }

  #changeDatabase(): Words {
    const random = this.#random;
    const { databases } = this.#choices;
    return random.chance(0.4) ? ["flushdb"] : ["swapdb", random.pick(databases), random.pick(databases)];
  }
}
