/**
 * Random commands on one value of each type. The values grow and shrink, so they change between a short record, a long record and
 * a tree. The commands are deterministic, so every server must give the same replies.
 */

import type { RandomSource } from "./family.ts";

type Words = string[];

/**
 * The number of elements in each successive batch.
 * The counts cross the limits at which an inline value becomes a tree, and at which a tree becomes inline again.
 */
const COUNTS = [8, 70, 250, 400, 220, 70, 8, 100, 256, 400, 100];
const MAX_COUNT = Math.max(...COUNTS) + 10;
const FAILING_SCRIPT = "redis.call(unpack(ARGV)) return redis.error_reply('ERR failed')";

export const MEDIUM_KEYS: readonly string[] = ["hash", "set", "zset", "list", "string"];

export class MediumValues {
  readonly #random: RandomSource;
  /**
   * The size of each element. Short elements reach a record's limit on elements first, and long ones reach its limit on bytes.
   */
  readonly #elementBytes: number;
  #count = 0;

  constructor(random: RandomSource) {
    this.#random = random;
    this.#elementBytes = random.pick([40, 60, 75]);
  }

  /**
   * Returns the commands that resize the values for this batch.
   * The hash `expiring` gets field expiries, so it never changes from a tree back to the inline form.
   */
  resize(batch: number): Words[] {
    const count = COUNTS[batch % COUNTS.length] as number;
    this.#count = count;
    const names = Array.from({ length: MAX_COUNT }, (_, i) => this.#nameOf(i));
    const surplus = names.splice(count);
    return [
      ["hdel", "hash", ...surplus],
      ["hdel", "expiring", ...surplus],
      ["srem", "set", ...surplus],
      ["zrem", "zset", ...surplus],
      ...this.#puts(names),
      ["ltrim", "list", "0", `${count - 1}`],
      ["lset", "list", "0", "first"],
      ["set", "string", "".padEnd(64 * count, `${batch} `)],
    ];
  }

  /** Returns one random command, or a short sequence of related commands. */
  draw(): Words[] {
    const random = this.#random;
    if (random.chance(0.1)) return this.#whole();
    const names = Array.from({ length: random.pick([1, 1, 4]) }, () =>
      this.#nameOf(random.integer(0, this.#count + 9)),
    );
    const command = random.pick(random.chance(0.3) ? this.#puts(names) : this.#others(names));
    return [random.chance(0.05) ? ["eval", FAILING_SCRIPT, "0", ...command] : command];
  }

  #nameOf(number: number): string {
    return `${number}`.padEnd(this.#elementBytes, "-");
  }

  #puts(names: readonly string[]): Words[] {
    const number = () => `${this.#random.integer(0, 999)}`;
    return [
      ...["hash", "expiring"].map((key) => ["hset", key, ...names.flatMap((name) => [name, number()])]),
      ["sadd", "set", ...names],
      ["zadd", "zset", ...names.flatMap((name) => [number(), name])],
      [this.#random.pick(["lpush", "rpush"]), "list", ...names],
    ];
  }

  #others(names: readonly string[]): Words[] {
    const random = this.#random;
    const [name = ""] = names;
    const hash = random.pick(["hash", "expiring"]);
    const at = random.integer(0, this.#count);
    const fields = ["fields", `${names.length}`, ...names];
    const expiries = [
      ["hpexpire", "expiring", "9000000000", ...fields],
      ["hpexpireat", "expiring", "1", ...fields],
      [random.pick(["hpersist", "hpexpiretime"]), "expiring", ...fields],
    ];
    return [
      [random.pick(["hmget", "hdel"]), hash, ...names],
      [random.pick(["hsetnx", "hincrby", "hincrbyfloat"]), hash, name, `${at}`],
      [random.pick(["smismember", "srem"]), "set", ...names],
      ["smove", "set", "few", name],
      [random.pick(["zmscore", "zrem"]), "zset", ...names],
      ["zadd", "zset", random.pick(["nx", "xx", "gt"]), "ch", ...names.flatMap((one) => [`${at}`, one])],
      ["zincrby", "zset", `${at}`, name],
      ["zrank", "zset", name],
      [random.pick(["zpopmin", "zpopmax"]), "zset", "2"],
      [
        random.pick(["zrevrange", "zrangebyscore", "zremrangebyrank", "zremrangebyscore"]),
        "zset",
        `${at}`,
        `${at + 2}`,
      ],
      [random.pick(["lpop", "rpop"]), "list", "2"],
      ["lset", "list", `${at}`, names.join()],
      ["linsert", "list", random.pick(["before", "after"]), name, `${at}`],
      ["lrem", "list", random.pick(["0", "1", "-1"]), name],
      ["lmove", "list", "list", "left", "right"],
      ["lrange", "list", `${at}`, `${at + 19}`],
      ["append", "string", name],
      ["setrange", "string", `${64 * at}`, name],
      ["pexpire", random.pick(MEDIUM_KEYS), "9000000000"],
      ["persist", random.pick(MEDIUM_KEYS)],
      ...(random.has("7.4") ? expiries : []),
    ];
  }

  #whole(): Words[] {
    const key = this.#random.pick([...MEDIUM_KEYS, "expiring"]);
    const lines = this.#random.pick([
      [`rename ${key} moved`, `rename moved ${key}`],
      [`copy ${key} brief replace`, "pexpire brief 50"],
      [`copy ${key} ${key}:copy db 1 replace`, "scan 0 count 100000 type hash"],
      ["hgetall hash", "hgetall expiring", "hrandfield hash 1000"],
      ["smembers set", "srandmember set 1000", "sdiff few set"],
      ["lrange list 0 -1", "get string", "zrange zset 0 -1 withscores"],
      ["zinterstore result 2 zset set", "zrange result 0 -1 withscores"],
      ["sunionstore result set few", "sort result alpha store result", "lrange result 0 -1"],
    ]);
    return lines.map((line) => line.split(" "));
  }
}
