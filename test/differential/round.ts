/**
 * Generates a round, which is all the commands of one seed. A round has batches of commands from a few command families.
 * The commands run alone, in transactions and in scripts, and in several databases.
 * Each batch goes to one of three connections, and the clock advances between batches.
 */

import { createHash } from "node:crypto";
import { Argv } from "../../node/base/argv.ts";
import { CommandRegistry, dataCommands } from "../../node/commands/registry.ts";
import { findKeyPositions } from "../../node/commands/table/keys.ts";
import { bitmapFamily } from "../support/random-commands/bitmaps.ts";
import { type CommandFamily, RandomSource, type RedisVersion } from "../support/random-commands/family.ts";
import { geoFamily } from "../support/random-commands/geo.ts";
import { hashFamily } from "../support/random-commands/hashes.ts";
import { hyperLogLogFamily } from "../support/random-commands/hyperloglogs.ts";
import { keyFamily } from "../support/random-commands/keys.ts";
import { LargeCollections } from "../support/random-commands/large-collections.ts";
import { lcsFamily } from "../support/random-commands/lcs.ts";
import { listFamily } from "../support/random-commands/lists.ts";
import { MediumValues } from "../support/random-commands/medium-values.ts";
import { setFamily } from "../support/random-commands/sets.ts";
import { sortFamily } from "../support/random-commands/sort.ts";
import { sortedSetFamily } from "../support/random-commands/sorted-sets.ts";
import { streamFamily } from "../support/random-commands/streams.ts";
import { stringFamily } from "../support/random-commands/strings.ts";
import { Overwrites } from "./overwrites.ts";

export type Words = readonly string[];

export interface Step {
  readonly command: Words;
  /** For an EXEC or a script: the commands that it runs, one for each element of its reply. */
  readonly inner?: readonly Step[];
  /** For an empty EXEC that tests WATCH: the only command that ran since the WATCH. */
  readonly after?: Words;
}

export interface Batch {
  readonly connection: number;
  readonly steps: readonly Step[];
  /** How far the clock advances before the batch. */
  readonly laterMs: number;
  /** Whether the leader flushes to its store before the batch, so that records can be evicted from its cache. */
  readonly isFlushed: boolean;
  /** Whether the batch's transactions are forced to run in slices, as long transactions do. */
  readonly isSliced: boolean;
}

const registry = new CommandRegistry<never>(dataCommands);

export const CONNECTION_COUNT = 3;
export const DATABASES = ["0", "1", "15"];
/** A seed that is a multiple of this number tests a large hash, set and sorted set instead of the command families. */
export const LARGE_SEED = 101;
/** A seed that is a multiple of this number, but not of LARGE_SEED, tests values of a few kB. */
export const MEDIUM_SEED = 13;
/**
 * With approximate key counts, a seed that is a multiple of this number only overwrites keys, and compares the keyspace events.
 */
export const EVENTS_SEED = 3;
const ROUND_BATCHES = 20;
const BATCH_PIECES = 30;
/**
 * In half of the rounds, the families' longest element is padded to this size. Their collections of a few kB then become trees.
 */
const STRETCHED_BYTES = 16_000;
/**
 * The clock advances by multiples of this, and no TTL is such a multiple. The clock therefore never stops in a key's last
 * millisecond, in which the key has already expired on our nodes but not yet in Redis.
 */
const TICK_MS = 37;
const LIVES_MS = ["1", "20", "50", "100", "400", "3000"];

const FAMILIES: readonly CommandFamily[] = [
  ...[stringFamily, keyFamily, hashFamily, listFamily, setFamily, sortedSetFamily, streamFamily],
  ...[stringFamily, keyFamily, hashFamily, listFamily, setFamily, sortedSetFamily, streamFamily],
  ...[bitmapFamily, hyperLogLogFamily, lcsFamily, geoFamily, sortFamily],
];
/**
 * The families that have commands new in Redis 8.
 * The others are not compared with Redis 8, because it has changed some of their replies, and our nodes keep the replies of 7.4.
 */
const REDIS_8_FAMILIES: readonly CommandFamily[] = [stringFamily, hashFamily, streamFamily];
/** Maps a command family to the families that must not be in the same round. */
const KEPT_APART = new Map([
  // These families send numbers that overflow a double or 64 bits. After such a number, Redis fails every SORT.
  [sortFamily, [stringFamily, keyFamily, hashFamily, sortedSetFamily, streamFamily, geoFamily]],
  // These families corrupt HyperLogLog strings. Redis's PFADD then fails, but keeps the elements that it had already added.
  [hyperLogLogFamily, [stringFamily, bitmapFamily, lcsFamily]],
]);
/** The keys that most command families use. */
const KEYS = ["a", "b", "c", "d"];
/** Keys that no command family uses. */
const OWN_KEYS = ["brief", "queue", "timed"];
/** `#repeatKeys` leaves these keys alone. `none` must never exist, and `counted` has different bytes in Redis after PFCOUNT. */
const RESERVED_KEYS = ["none", "counted"];
/**
 * Families with commands that trigger a WATCH differently than in Redis (see same-reply.ts).
 * Their keys are watched only before an empty EXEC, where the comparison can allow for that.
 */
const WATCHED_OTHERWISE = [stringFamily, listFamily, streamFamily, bitmapFamily];
/** Blocking commands are sent only where they cannot block. Redis would never time them out, because its clock stands still. */
const BLOCKING = new Set(["blpop", "brpop", "blmove", "brpoplpush", "blmpop", "bzpopmin", "bzpopmax", "bzmpop"]);
/** The limit on the words of a command inside a script, which must all fit on Lua's stack. */
const MAX_SCRIPT_WORDS = 2000;

/** Returns a script that runs the commands in ARGV, and returns all their replies. Each command is preceded by its word count. */
function scriptOf(call: string, protocol: number): string {
  return `redis.setresp(${protocol}) local replies, at = {}, 1
while at <= #ARGV do
  local count = tonumber(ARGV[at])
  local reply = redis.${call}(unpack(ARGV, at + 1, at + count))
  if reply == nil then reply = false end
  replies[#replies + 1] = reply
  at = at + count + 1
end
return replies`;
}

function inScript(inner: readonly Step[]): Step {
  const words = inner.flatMap(({ command }) => [`${command.length}`, ...command]);
  return { command: ["eval", scriptOf("pcall", 2), "0", ...words], inner };
}

/**
 * Scripts that are typical of frameworks: releasing a lock, a rate limiter, and writing a key whose name comes from another key.
 */
const SCRIPTS = [
  "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end",
  "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpire', KEYS[1], ARGV[1]) end return {n, math.min(redis.call('pttl', KEYS[1]), 1e12)}",
  "local id = redis.call('incr', 'ids') redis.call('hset', 'job:' .. id % 7, 'at', redis.call('time')[1]) redis.call('rpush', KEYS[1], id / 2) return id",
];

/** A script that is typical of cache libraries. It lists the matching keys with SCAN or KEYS, and optionally deletes them. */
const SCAN_SCRIPT = `local cursor, keys, seen = '0', {}, {}
repeat
  local found = ARGV[2] == 'keys' and {'0', redis.call('keys', ARGV[1])} or redis.call('scan', cursor, 'match', ARGV[1], 'count', ARGV[2])
  cursor = found[1]
  for _, key in ipairs(found[2]) do
    if not seen[key] then keys[#keys + 1] = key end
    seen[key] = true
    if ARGV[3] == 'delete' then redis.call('del', key) end
  end
until cursor == '0'
table.sort(keys)
return keys`;
const PATTERNS = ["*", "[ab]*", "?", "job:*", "none:*"];

/**
 * The commands that start each round. They delete all data, and load SCRIPTS into the script cache and into a function library.
 */
export const BEGINNING: readonly Words[] = [
  ["flushall"],
  ["script", "flush"],
  // Load the scripts up front. Our nodes cache the script of an EVAL in MULTI when it is queued, but Redis only when it runs.
  ...SCRIPTS.map((script) => ["script", "load", script]),
  [
    ...["function", "load", "replace"],
    `#!lua name=jobs\n${SCRIPTS.map((body, i) => `redis.register_function('f${i}', function(KEYS, ARGV) ${body} end)`).join("\n")}`,
  ],
];

export class Round {
  readonly protocol: 2 | 3;
  readonly hasEvents: boolean;
  readonly #random: RandomSource;
  readonly #families: readonly CommandFamily[];
  readonly #large: LargeCollections | undefined;
  readonly #medium: MediumValues | undefined;
  readonly #overwrites: Overwrites | undefined;
  /**
   * The command that this round never sends. After a SWAPDB, a watched key that is not cached counts as changed
   * (docs/reference/limits.md). Overwrites keep the cache cold, so a round with overwrites omits either SWAPDB or WATCH.
   */
  readonly #omitted: "swapdb" | "watch" | undefined;
  readonly #longBytes: number;

  /**
   * @param isApproximate whether the table has approximate key counts.
   * If so, the round also overwrites many keys, which pushes the other keys out of the cache.
   */
  constructor(seed: number, version: RedisVersion, isApproximate = false) {
    this.protocol = seed % 2 === 0 ? 3 : 2;
    this.#longBytes = seed % 4 < 2 ? STRETCHED_BYTES : 0;
    this.#random = new RandomSource(seed, version);
    const families = this.#random.picks(version === "8" ? REDIS_8_FAMILIES : FAMILIES, 1, 3);
    const apart = families.flatMap((family) => KEPT_APART.get(family) ?? []);
    this.#families = families.filter((family) => !apart.includes(family));
    this.hasEvents = isApproximate && seed % EVENTS_SEED === 0 && seed % LARGE_SEED !== 0 && seed % MEDIUM_SEED !== 0;
    const choices = { databases: DATABASES, livesMs: LIVES_MS, hasEvents: this.hasEvents };
    this.#overwrites = isApproximate ? new Overwrites(this.#random, choices) : undefined;
    if (isApproximate) this.#omitted = seed % 5 < 2 ? "watch" : "swapdb";
    this.#large = seed % LARGE_SEED === 0 ? new LargeCollections(this.#random) : undefined;
    this.#medium = seed % MEDIUM_SEED === 0 && !this.#large ? new MediumValues(this.#random) : undefined;
  }

  *batches(): Iterable<Batch> {
    const random = this.#random;
    for (let i = 0; i < ROUND_BATCHES; i++) {
      const steps: Step[] = this.#medium?.resize(i).map((command) => ({ command })) ?? [];
      steps.push(...Array.from({ length: BATCH_PIECES }, () => this.#piece()).flat());
      if (i === 0 && this.#large) steps.unshift(...this.#large.fill().map((command) => ({ command })));
      // End the batch with a WATCH, so that other connections write and the clock advances before this connection's next EXEC.
      if (random.chance(0.3)) steps.push(this.#watch());
      const laterMs = TICK_MS * random.pick([0, 0, 1, 1, 2, 3, 10, 30, 3000]);
      const [isFlushed, isSliced] = [random.chance(0.5), random.chance(0.3)];
      yield { connection: random.integer(0, CONNECTION_COUNT - 1), steps, laterMs, isFlushed, isSliced };
    }
  }

  #piece(): Step[] {
    const random = this.#random;
    const kind = random.integer(0, 99);
    if (this.#overwrites && (this.hasEvents || random.chance(0.6))) {
      const inner = this.#overwrites.draw().map((command) => this.#stepOf(command));
      if (kind < 20 && inner[0]?.command[0] !== "eval") return [inScript(inner)];
      return kind < 50 ? this.#transaction(inner) : inner;
    }
    const sized = (this.#large ?? this.#medium)?.draw().map((command) => ({ command }));
    if (sized) return kind < 20 ? this.#transaction(sized) : sized;
    if (kind < 8) return this.#transaction(this.#some(true));
    if (kind < 14) return [this.#script()];
    if (kind < 15) return [this.#watch()];
    if (kind < 16) return this.#servedPop();
    if (kind < 21) return this.#watchedCommand();
    if (kind < 22 && random.has("7.4")) return this.#emptyWait();
    const step = this.#command();
    // Wrap OBJECT FREQ in a transaction. Outside one, our nodes reply with a number directly after a SCAN, unlike Redis.
    const isFrequency = step.command[0] === "object" && step.command[1] === "freq";
    return isFrequency || BLOCKING.has(step.command[0] as string) ? this.#transaction([step]) : [step];
  }

  #stepOf(command: Words): Step {
    return { command: command[0] === this.#omitted ? ["dbsize"] : command };
  }

  #some(mayBeScripts: boolean): Step[] {
    const random = this.#random;
    const one = () => (mayBeScripts && random.chance(0.05) ? this.#script() : this.#command());
    return Array.from({ length: random.integer(0, 6) }, one);
  }

  #transaction(inner: readonly Step[]): Step[] {
    const end = this.#random.chance(0.05) ? { command: ["discard"] } : { command: ["exec"], inner };
    return [{ command: ["multi"] }, ...inner.map(({ command }) => ({ command })), end];
  }

  #watch(): Step {
    const hasOtherWatch =
      this.#medium !== undefined || this.#families.some((family) => WATCHED_OTHERWISE.includes(family));
    const keys = this.#random.picks(hasOtherWatch ? OWN_KEYS : [...KEYS, ...OWN_KEYS], 1, 2);
    return this.#stepOf(this.#random.chance(0.1) ? ["unwatch"] : ["watch", ...keys]);
  }

  /** Returns WATCH, one random command and an empty EXEC. The EXEC's reply shows whether the command counted as a change. */
  #watchedCommand(): Step[] {
    const step = this.#command();
    if (BLOCKING.has(step.command[0] as string)) return [];
    const watched = step.command.slice(1, 3).filter((word) => word !== "counted");
    const exec = { command: ["exec"], after: step.command };
    return [{ command: ["unwatch"] }, this.#stepOf(["watch", "a", ...watched]), step, { command: ["multi"] }, exec];
  }

  #script(): Step {
    const random = this.#random;
    if (random.chance(0.1)) {
      const how = [random.pick(["1", "3", "1000", "keys"]), random.pick(["list", "list", "delete"])];
      return { command: ["eval", SCAN_SCRIPT, "0", random.pick(PATTERNS), ...how] };
    }
    if (random.chance(0.2)) {
      const number = random.integer(0, SCRIPTS.length - 1);
      const script = SCRIPTS[number] as string;
      const sha = createHash("sha1").update(script).digest("hex");
      const head = random.pick([
        ["eval", script],
        ["evalsha", sha],
        ["fcall", `f${number}`],
      ]);
      return { command: [...head, "1", random.pick([...KEYS, "n"]), random.pick(LIVES_MS)] };
    }
    const inner = this.#some(false).filter(({ command }) => command.length < MAX_SCRIPT_WORDS);
    const script = scriptOf(random.pick(["pcall", "pcall", "call"]), random.pick([2, 2, 3]));
    const words = inner.flatMap(({ command }) => [`${command.length}`, ...command]);
    // Keep PFCOUNT out of read-only scripts. Our nodes allow it there, because it never writes, but Redis does not.
    const isReadOnly = random.chance(0.1) && !inner.some(({ command }) => command[0] === "pfcount");
    return { command: [isReadOnly ? "eval_ro" : "eval", script, "0", ...words], inner };
  }

  /**
   * Returns a write, followed by a blocking read outside a transaction.
   * The read never blocks, because its last key either has data or has the wrong type.
   */
  #servedPop(): Step[] {
    const random = this.#random;
    const keys = [...random.picks([...KEYS, "none"], 0, 2), "queue"];
    const pairs = [
      [
        ["rpush", "queue", "x"],
        [random.pick(["blpop", "brpop"]), ...keys, "0"],
      ],
      [
        ["rpush", "queue", "x"],
        ["blmpop", "0", `${keys.length}`, ...keys, "left", "count", "2"],
      ],
      [
        ["rpush", "queue", "x"],
        ["blmove", "queue", random.pick(KEYS), "left", "right", "0"],
      ],
      [
        ["zadd", "queue", "1", "x"],
        [random.pick(["bzpopmin", "bzpopmax"]), ...keys, "0"],
      ],
      [
        ["zadd", "queue", "1", "x"],
        ["bzmpop", "0", `${keys.length}`, ...keys, "max"],
      ],
      [
        ["xadd", "timed", "maxlen", "5", "*", "f", "x"],
        ["xread", "count", "1", "block", "0", "streams", "timed", "0"],
      ],
      [
        ["xgroup", "create", "timed", "readers", "$", "mkstream"],
        ["xadd", "timed", "maxlen", "5", "*", "f", "x"],
        ["xreadgroup", "group", "readers", "c", "block", "0", "noack", "streams", "timed", ">"],
      ],
    ];
    return random.pick(pairs).map((command) => ({ command }));
  }

  /** Returns a blocking XREADGROUP on an empty stream, inside a script or a transaction, where it must not block. */
  #emptyWait(): Step[] {
    const random = this.#random;
    const read = ["xreadgroup", "group", "readers", random.pick(["c", "d", "e"]), "block", "0", "streams", "idle", ">"];
    const inner = [
      ["xgroup", "create", "idle", "readers", "$", "mkstream"],
      read,
      ["xinfo", "consumers", "idle", "readers"],
    ].map((command) => ({ command }));
    return random.chance(0.5) ? [inScript(inner)] : this.#transaction(inner);
  }

  #command(): Step {
    const random = this.#random;
    if (random.chance(0.07)) return this.#stepOf(this.#beyondFamilies());
    // Remove the hash tags that the geo and SORT families use, so that their keys spread over the slots.
    const generated = random.pick(this.#families).generate(random);
    const words = generated
      .map((word) => (word[0] === "{" ? word.replace(/^\{(\w)\}/, "$1:") : word))
      .map((word) => (word.startsWith("longlong") ? word.padEnd(this.#longBytes, "long") : word));
    return { command: random.chance(0.1) ? this.#repeatKeys(words) : words };
  }

  /** Replaces the command's keys with random picks among those same keys, so that a key can occur twice. */
  #repeatKeys(words: Words): Words {
    const argv = Argv.of(...words);
    const command = registry.resolve(argv);
    const positions = typeof command === "string" ? [] : (findKeyPositions(command.keys, argv) ?? []);
    const free = positions.filter((at) => !RESERVED_KEYS.includes(words[at] as string));
    return words.map((word, i) => (free.includes(i) ? (words[this.#random.pick(free)] as string) : word));
  }

  /** Returns a command that the families do not cover, such as one that sets a short TTL or uses another database. */
  #beyondFamilies(): Words {
    const random = this.#random;
    const [key, life, database] = [random.pick(KEYS), random.pick(LIVES_MS), random.pick(DATABASES)];
    return random.pick([
      ["pexpire", key, life, ...random.picks(["nx", "xx", "gt", "lt"], 0, 1)],
      ["pexpire", key, life],
      ["set", random.pick([key, "brief"]), life, "px", life],
      [random.pick(["pttl", "ttl", "pexpiretime", "persist", "exists"]), random.pick([key, "brief"])],
      ["xadd", "timed", "maxlen", "5", "*", "f", life],
      ["select", random.pick([database, "0", "0", "16"])],
      ["move", key, database],
      ["bzmpop", random.pick(["0", "-1", "x"]), "2", key, random.pick(KEYS), random.pick(["min", "max", "up"])],
      ["copy", key, random.pick(KEYS), "db", database, ...random.picks(["replace"], 0, 1)],
      ["bzmpop", "0", "2", key, key, random.pick(["min", "max"]), "count", random.pick(["0", "1", "3"])],
      ["keys", random.pick(PATTERNS)],
      ["scan", "0", "match", random.pick(PATTERNS), "count", "100000"],
      [random.pick(["randomkey", "dbsize"])],
      ["dump", key],
      ["object", "idletime", key],
      ["memory", "usage", key, ...random.pick([[], ["samples", "0"], ["samples", "x"]])],
      random.chance(0.1)
        ? [random.pick(["flushdb", "flushall"]), random.pick(["async", "sync"])]
        : ["exists", key, key],
      random.chance(0.3) ? ["swapdb", database, random.pick(DATABASES)] : ["type", key],
    ]);
  }
}
