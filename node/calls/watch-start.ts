/**
 * Takes the versions of one WATCH's keys in order, and pauses at a key that must be read from disk.
 * A key is watched from the moment of its own read, so its record need not stay cached until the last key is read.
 * The mark has the log position of the first read, so it misses no later write.
 */

import { Argv } from "../base/argv.ts";
import type { DatabaseKey } from "../meta/tables/databases.ts";
import type { WatchMark } from "../meta/watch-mark.ts";
import type { SlotExecutor } from "../shard/executor.ts";

/** A key needs its record and a few pages. After this many loads, it is read on this thread, which also reveals any damage. */
const MAX_KEY_LOADS = 12;
/** How many of the next keys are prefetched. They must stay cached until their turn. */
const READ_AHEAD_KEYS = 64;

/** The version of a watched key in a slot that this node leads. */
export interface Version {
  readonly key: DatabaseKey;
  readonly executor: SlotExecutor;
  readonly number: number;
}

export class WatchStart {
  readonly keys: readonly DatabaseKey[];
  /** The versions of the first keys. The owner must release them. */
  readonly versions: Version[] = [];
  /** Undefined if a key is not in the slot `home`, or could not be read. */
  mark: WatchMark | undefined;
  readonly #home: SlotExecutor;
  readonly #findLeader: (key: DatabaseKey) => SlotExecutor | undefined;
  readonly #interruptions = new Map<SlotExecutor, number>();
  #loadCount = 0;
  #readAheadCount = 0;

  constructor(
    keys: readonly DatabaseKey[],
    home: SlotExecutor,
    findLeader: (key: DatabaseKey) => SlotExecutor | undefined,
  ) {
    this.keys = keys;
    this.#home = home;
    this.#findLeader = findLeader;
    this.mark = home.markWatch([]);
    this.#interruptions.set(home, home.interruptionCount);
  }

  /** Whether each replica still serves, and still has the versions that were taken. */
  get isValid(): boolean {
    return this.#interruptions.entries().every(([one, count]) => one.isServing && one.interruptionCount === count);
  }

  /**
   * Returns true once all keys have a version, and false if a key's slot is not served here.
   * If it returns a promise, call it again when that has resolved.
   */
  advance(): boolean | Promise<void> {
    const { keys, versions } = this;
    while (versions.length < keys.length) {
      const key = keys[versions.length] as DatabaseKey;
      const executor = this.#findLeader(key);
      if (!executor?.isServing) return false;
      const loaded = this.#loadCount++ < MAX_KEY_LOADS ? executor.loadForWatch(key) : undefined;
      if (loaded !== undefined) {
        this.#readAhead();
        return loaded;
      }
      this.#loadCount = 0;
      this.#interruptions.getOrInsert(executor, executor.interruptionCount);
      this.mark &&= executor === this.#home ? executor.markWatch([key], this.mark) : undefined;
      versions.push({ key, executor, number: executor.watchVersion(key) });
    }
    return true;
  }

  #readAhead(): void {
    const next = this.versions.length + 1;
    for (const key of this.keys.slice(Math.max(next, this.#readAheadCount), next + READ_AHEAD_KEYS)) {
      const argv = Argv.of(key.key);
      argv.database = key.database;
      this.#findLeader(key)?.readAhead(argv, 0);
    }
    this.#readAheadCount = next + READ_AHEAD_KEYS;
  }
}
