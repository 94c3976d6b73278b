/**
 * Checks whether a master sends keyspace events for all its writes, without using CONFIG GET. Pure.
 * `notify-keyspace-events` enables events by class, such as `h` for hashes. Receiving one event proves that its class is enabled.
 * INFO commandstats shows which write commands have run, and thus which classes must be enabled.
 */

import type { Info } from "./master-state.ts";

/**
 * Maps command and event names to their class in `notify-keyspace-events`, such as `lpush` to `l`.
 * The first matching pattern wins.
 */
const CLASSES: readonly (readonly [flag: string, names: RegExp])[] = [
  ["g", /^(del|delex|delifeq|unlink|p?expire(at)?|persist|getdel|getex|migrate|(rename|move|copy|restore)[\w-]*)$/],
  ["e", /^evicted$/],
  ["$", /^([mp]?set\w*|getset|(incr|decr)\w*|append|bitop|bitfield|pfadd|pfmerge)$/],
  ["l", /^(b?[lr](push|pop|move|mpop|insert|rem|set|trim)\w*|sort|sortstore)$/],
  ["s", /^s(add|rem|pop|move|interstore|unionstore|diffstore)$/],
  // Exclude the event `hexpired`. Valkey sends it in the class for expiries, so it does not prove that hash events are enabled.
  ["h", /^h(?!expired$)\w+$/],
  ["z", /^(b?z|geo)\w+$/],
  ["t", /^x[\w-]+$/],
];
/**
 * Write commands that the import handles without a keyspace event. After a flush, SWAPDB or PFDEBUG, it copies all keys again.
 * Functions and consumer groups are copied separately, when the import finishes.
 */
const COVERED_OTHERWISE = /^(flushall|flushdb|swapdb|pfdebug|function|xack|xclaim|xautoclaim|xreadgroup)$/;
/** If the master has run this many writes without sending any keyspace event, assume that the events are disabled. */
const MAX_SILENT_WRITES = 1000;

export class EventCoverage {
  readonly #writeCommands: ReadonlySet<string>;
  readonly #proven = new Set<string>();
  /**
   * The event classes that must be enabled, judging by the writes so far. Each class has an example command, as in `h` → `HSET`.
   * The key "" stands for writes that belong to no known class.
   */
  readonly #needed = new Map<string, string>();
  #calls: ReadonlyMap<string, number> | undefined;
  #evictedCount = 0;
  #writeCount = 0;

  /** @param writeCommands the commands that the server flags as writes, in lower case. */
  constructor(writeCommands: ReadonlySet<string>) {
    this.#writeCommands = writeCommands;
  }

  get isSilent(): boolean {
    return this.#proven.size === 0 && this.#writeCount >= MAX_SILENT_WRITES;
  }

  /** A message about writes that may have produced no keyspace event. Undefined if the events cover all writes. */
  get gap(): string | undefined {
    const [flag, command] = [...this.#needed].find(([needed]) => !this.#proven.has(needed)) ?? [];
    if (flag === undefined) return undefined;
    if (flag === "") return `${command} may change a key without a keyspace event`;
    return `no keyspace event of the class "${flag}" has arrived, which ${command} needs`;
  }

  noteEvent(event: string): void {
    const flag = classOf(event);
    if (flag !== "") this.#proven.add(flag);
  }

  /**
   * Uses INFO commandstats to find the write commands that ran since the previous call, and records the keyspace event classes
   * that they require. The first call only sets the baseline.
   */
  noteCounters(calls: ReadonlyMap<string, number>, info: Info): void {
    const before = this.#calls;
    const evictedCount = Number(info.get("evicted_keys") ?? 0);
    if (before !== undefined) {
      for (const [name, count] of calls) this.#noteCalls(name, count - (before.get(name) ?? 0));
      if (evictedCount > this.#evictedCount) this.#needed.set("e", "eviction");
    }
    this.#calls = calls;
    this.#evictedCount = evictedCount;
  }

  #noteCalls(name: string, count: number): void {
    if (count <= 0) return;
    const [command = ""] = name.split("|");
    // After a CONFIG SET, assume that events were missed, because it may have disabled them for a while.
    // Before Redis 7.0, this applies to any CONFIG, because the subcommands share one counter.
    if (name === "config|set" || name === "config") this.#needed.set("", "a write after CONFIG SET");
    // Treat PFCOUNT like a write, because it caches its result in the value.
    if (command !== "pfcount" && (!this.#writeCommands.has(command) || COVERED_OTHERWISE.test(command))) return;
    this.#writeCount += command === "pfcount" ? 0 : count;
    this.#needed.set(classOf(command), command.toUpperCase());
    // Any write also requires the generic event class `g`.
    // For example, a SINTERSTORE with an empty result sends only the event `del`.
    this.#needed.set("g", "a deletion");
  }
}

function classOf(name: string): string {
  return CLASSES.find(([, names]) => names.test(name))?.[0] ?? "";
}
