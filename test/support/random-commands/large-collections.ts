/**
 * Random commands on a hash, a set and a sorted set that are large enough to have write buffers.
 * The commands are deterministic, so every server must give the same replies.
 */

import type { RandomSource } from "./family.ts";

type Words = string[];

const BATCH = 50;
/** Runs its arguments as a command, and then returns an error. The command's writes must persist although the script fails. */
const FAILING_SCRIPT = "redis.call(unpack(ARGV)) return redis.error_reply('ERR failed')";

export class LargeCollections {
  readonly #random: RandomSource;
  readonly #count: number;

  /** @param count the number of elements in each collection. An element has about 350 bytes. */
  constructor(random: RandomSource, count = 16_000) {
    this.#random = random;
    this.#count = count;
  }

  fill(): Words[] {
    return Array.from({ length: this.#count / BATCH }, (_, batch) =>
      this.#puts(Array.from({ length: BATCH }, (_, i) => BATCH * batch + i)),
    ).flat();
  }

  /** Returns one random command, or a short sequence of related commands. */
  draw(): Words[] {
    const random = this.#random;
    if (random.chance(0.01)) return this.#whole();
    const length = random.chance(0.01) ? 2100 : random.pick([1, 1, 5, BATCH]);
    const numbers = Array.from({ length }, () => random.integer(0, 1.5 * this.#count));
    const put = random.pick(this.#puts(numbers));
    if (random.chance(0.05) && length <= BATCH) return [["eval", FAILING_SCRIPT, "0", ...put]];
    return [random.chance(0.4) ? put : random.pick(this.#others(numbers))];
  }

  #puts(numbers: readonly number[]): Words[] {
    const random = this.#random;
    const value = () =>
      `${random.integer(0, 999)}`.padEnd(random.chance(0.0005) ? 5000 : random.pick([3, 40, 40]), "v");
    return [
      ["hset", "hash", ...numbers.flatMap((n) => [nameOf(n), value()])],
      ["sadd", "set", ...numbers.map(nameOf)],
      ["zadd", "zset", ...numbers.flatMap((n) => [`${random.integer(0, 9999)}`, nameOf(n)])],
    ];
  }

  #others(numbers: readonly number[]): Words[] {
    const random = this.#random;
    const names = numbers.map(nameOf);
    const [name = ""] = names;
    const fields = ["fields", `${names.length}`, ...names];
    const score = random.integer(0, 9999);
    const expiries = [
      ["hpexpire", "hash", "9000000000", ...fields],
      ["hpexpireat", "hash", "1", ...fields],
      [random.pick(["hpersist", "hpexpiretime"]), "hash", ...fields],
    ];
    return [
      [random.pick(["hmget", "hdel"]), "hash", ...names],
      [random.pick(["hsetnx", "hincrby", "hincrbyfloat"]), "hash", name, `${score}`],
      [random.pick(["smismember", "srem"]), "set", ...names],
      [
        "smove",
        ...random.pick([
          ["set", "few"],
          ["few", "set"],
        ]),
        name,
      ],
      [random.pick(["zmscore", "zrem"]), "zset", ...names],
      ["zadd", "zset", random.pick(["nx", "xx", "gt"]), "ch", ...names.flatMap((one) => [`${score}`, one])],
      ["zincrby", "zset", "1", name],
      [random.pick(["zrank", "zscore"]), "zset", name],
      ["zpopmin", "zset", "3"],
      ["zremrangebyscore", "zset", `${score}`, `${score + 20}`],
      random.pick([
        ["hlen", "hash"],
        ["scard", "set"],
        ["zcard", "zset"],
      ]),
      ...(random.has("7.4") ? expiries : []),
    ];
  }

  #whole(): Words[] {
    const key = this.#random.pick(["hash", "set", "zset"]);
    const lines = this.#random.pick([
      [`rename ${key} moved`, `rename moved ${key}`],
      [`copy ${key} moved`, `rename moved ${key}`],
      ["hgetall hash", "hrandfield hash 1000000"],
      ["smembers set", "sintercard 2 set set", "sdiff few set"],
      ["zinterstore result 2 zset set", "zrange result 0 20 withscores", "del result"],
      ["sunionstore result set few", "sort result alpha limit 9 9", "del result"],
      ["copy zset result", "zremrangebyrank result 9 -1500", "zdiff 2 result zset", "del result"],
      ["copy zset result", "zremrangebyrank result 9 2500", "zintercard 2 result zset", "del result"],
    ]);
    return lines.map((line) => line.split(" "));
  }
}

function nameOf(number: number): string {
  return `${number}`.padEnd(310, "-");
}
