/**
 * Detects during `pika import finish` whether clients still write to the source.
 * A change notification can mean a write or just an expiry. So each reported key is held back and examined before it is copied.
 * Some writes leave no visible difference in the keys.
 * They are detected by a table's log positions, or by Redis's `rdb_changes_since_last_save`.
 */

import { type Check, notMade, PASSED } from "../../../node/meta/safety/verdict.ts";
import { unlessRefused } from "../../../operator/redis/server.ts";
import { compareLogs, type LogReading } from "../../../operator/redis/table-logs.ts";
import { formatKeys, formatNumber } from "../../../operator/redis/writer/progress.ts";
import { fromName, type KeyName, memoryBytesOf } from "./core/key-name.ts";
import { type KeyShape, showsWrite } from "./core/key-shape.ts";
import type { Follower, FollowerDeps } from "./follower.ts";
import type { Keyspace } from "./keyspaces.ts";

export interface SourceWritesDeps extends Pick<FollowerDeps, "keyspaces" | "feed" | "patience" | "signal"> {
  readonly follower: Follower;
}

export type Shapes = ReadonlyMap<KeyName, KeyShape>;

const MAX_HELD_BYTES = 32 * 1024 * 1024;
const EXAMINED_AT_ONCE = 500;
const MAX_VANISHED = 100_000;

export class SourceWrites {
  readonly #deps: SourceWritesDeps;
  #held = new Set<KeyName>();
  #heldBytes = 0;
  /** Some of the keys that the source reported as changed more than once. That suggests writes, because a key expires only once. */
  readonly #repeated = new Set<KeyName>();
  #firstChangeCount: number | undefined;
  #firstLogs: LogReading | undefined;
  #firstKeyCount = 0;
  #firstOutsideCount = 0;
  #isFirstInexact = false;
  /** Set if keys came and went during this attempt to finish, but possibly in a database that is not imported. */
  #doubt: string | undefined;
  /** The keys, as latin1, that were reported as changed during this attempt to finish, and that no imported database has. */
  readonly #vanished = new Set<string>();

  constructor(deps: SourceWritesDeps) {
    this.#deps = deps;
  }

  /**
   * Begins an attempt to finish, by recording the source's key count. Call it before `feed.barrier()`.
   * Every expiry that is reported after that barrier then shows as a drop from this count.
   */
  async beginRound(): Promise<void> {
    await this.#deps.follower.discoverDatabases();
    this.#firstKeyCount = this.#deps.keyspaces.sourceKeyCount;
    this.#firstOutsideCount = this.#deps.keyspaces.outsideKeyCount;
    this.#isFirstInexact = this.#deps.keyspaces.hasInexactCounts;
    this.#vanished.clear();
    this.#doubt = undefined;
  }

  /** Records the source's write counters, against which `findCounted` later compares. Call `feed.barrier()` first, to update them. */
  async beginCounting(): Promise<void> {
    this.#firstChangeCount = this.#deps.feed.changeCount;
    this.#firstLogs = await this.#readLogs();
  }

  /**
   * Returns a message if the source's write counters or key count show that clients are still writing.
   * Call it at the end of an attempt to finish, after the last `examine`.
   */
  async findCounted(): Promise<string | undefined> {
    const { follower, keyspaces } = this.#deps;
    await follower.discoverDatabases();
    const logged = compareLogs(this.#firstLogs, await this.#readLogs());
    const changeCount = logged?.writeCount ?? this.#countChanges() ?? 0;
    // The counters are server-wide, so they prove writes only if all databases are imported.
    // Clients of the other databases may keep writing.
    if (changeCount > 0 && keyspaces.isWholeSource) return `it has counted ${formatNumber(changeCount)} changes`;
    if (changeCount === 0 && logged?.isComplete) return undefined;
    // Keys that were reported as changed and no longer exist may simply have expired, but then the key count must have fallen by
    // as many. Any surplus consists of keys that clients have created and deleted again.
    const outsideDrop = this.#mayHoldForeignNames ? this.#firstOutsideCount - keyspaces.outsideKeyCount : 0;
    const countedDrop = Math.max(0, this.#firstKeyCount - keyspaces.sourceKeyCount) + Math.max(0, outsideDrop);
    // An inexact count also falls when a sweep corrects it, so its fall explains nothing.
    const isInexact = this.#isFirstInexact || keyspaces.hasInexactCounts;
    const drop = isInexact ? 0 : countedDrop;
    const caveat = isInexact ? " or expired, which its approximate key counts cannot tell apart yet" : "";
    const surplus = this.#vanished.size - drop;
    if (!this.#mayHoldForeignNames) return surplus > 0 ? `${formatKeys(surplus)} came and went${caveat}` : undefined;
    // Clients of another database may have caused the notifications, but nothing proves that.
    // If the source has counted writes, a fall of its key count does not prove expiries either.
    const doubtedCount = changeCount > 0 ? this.#vanished.size : surplus;
    if (doubtedCount > 0)
      this.#doubt = `${formatKeys(doubtedCount)} came and went${caveat}, and the source does not say in which database`;
    return undefined;
  }

  isHeld(name: KeyName): boolean {
    return this.#held.has(name);
  }

  /**
   * Returns the verdict on whether the source's writes have stopped. Call it only if no write was found.
   * The verdict is "not checked" instead of "passed" if some writes could have gone unnoticed.
   */
  conclude(): Check {
    const reason = this.#deps.feed.silentWriteReason ?? this.#doubt;
    if (reason === undefined || this.#countChanges() === 0) return PASSED;
    return notMade(`whether the writes have stopped: ${reason}`);
  }

  hold(name: KeyName): void {
    if (this.#held.has(name)) {
      if (this.#repeated.size < EXAMINED_AT_ONCE) this.#repeated.add(name);
      return;
    }
    this.#heldBytes += memoryBytesOf(name);
    if (this.#heldBytes <= MAX_HELD_BYTES) this.#held.add(name);
    else this.#deps.follower.requestPass({ reason: "too many keys changed during finish" });
  }

  /** Queues the changed keys that were held back for examination, so that the import copies them. */
  release(): void {
    for (const name of this.#takeHeld()) this.#deps.follower.add(name);
  }

  /**
   * Checks whether clients have written any of the changed keys that `hold` has collected, and returns some of the written keys.
   * Afterwards, all collected keys are queued for copying.
   * Call it only when no copy is pending, because it compares with the target.
   * @param earlier the result of `readRepeated`. A feed barrier must lie between that reading and the collected notifications.
   */
  async examine(earlier: Shapes = new Map()): Promise<KeyName[]> {
    const names = this.#takeHeld();
    const wasWritten = (name: KeyName) =>
      this.#ask(name, async (keyspace, key) => {
        const before = earlier.get(name);
        const isRewritten = before && showsWrite(before, await keyspace.readShape("source", key), keyspace.isAmbiguous);
        return isRewritten || (await keyspace.wasWritten(key));
      });
    try {
      for (let start = 0; start < names.length; start += EXAMINED_AT_ONCE) {
        this.#deps.signal.throwIfAborted();
        const batch = names.slice(start, start + EXAMINED_AT_ONCE);
        const answers = await Promise.all(batch.map(wasWritten));
        if (answers.includes(true)) return batch.filter((_, index) => answers[index]);
        await this.#noteVanished(batch);
      }
      return [];
    } finally {
      for (const name of names) this.#deps.follower.add(name);
    }
  }

  /**
   * Reads the type, length and expiry of each key that was reported as changed more than once, as a baseline for `examine`.
   * That reveals writes after which the key still equals its copy in the target.
   * Examples are a queue that a worker empties at once, and a hash whose TTL is refreshed.
   */
  async readRepeated(): Promise<Shapes> {
    const names = [...this.#repeated];
    this.#repeated.clear();
    const read = async (name: KeyName) =>
      [name, await this.#ask(name, (keyspace, key) => keyspace.readShape("source", key))] as const;
    return new Map(await Promise.all(names.map(read)));
  }

  /** Whether a key that was reported as changed may be in a database that is not imported. CLIENT TRACKING omits the database. */
  get #mayHoldForeignNames(): boolean {
    return !this.#deps.keyspaces.isWholeSource && this.#deps.follower.hasOmittedDatabase;
  }

  async #noteVanished(names: readonly KeyName[]): Promise<void> {
    const { keyspaces, patience } = this.#deps;
    if (this.#vanished.size >= MAX_VANISHED) return;
    const note = async (text: string) => {
      const isIn = (database: number) =>
        unlessRefused(patience.insist(() => keyspaces.at(database).isInSource(Buffer.from(text, "latin1"))));
      if ((await Promise.all(keyspaces.numbers.map(isIn))).every((answer) => answer === false))
        this.#vanished.add(text);
    };
    await Promise.all([...new Set(names.map((name) => fromName(name).key.toString("latin1")))].map(note));
  }

  /**
   * Returns the log positions of a source table, from which its writes can be counted.
   * Returns undefined if the ACL hides some keys from this user, because the logs would count the writes to those keys too.
   * `feed.finalPassReason` serves as the test, because for a table it is set only in that case.
   */
  async #readLogs(): Promise<LogReading | undefined> {
    const { feed, keyspaces, patience } = this.#deps;
    return feed.finalPassReason === undefined ? await patience.insist(() => keyspaces.readLogs("source")) : undefined;
  }

  #countChanges(): number | undefined {
    const [first, now] = [this.#firstChangeCount, this.#deps.feed.changeCount];
    return first === undefined || now === undefined ? undefined : now - first;
  }

  #ask<Result>(name: KeyName, ask: (keyspace: Keyspace, key: Buffer) => Promise<Result>): Promise<Result> {
    const { keyspaces, patience } = this.#deps;
    const { key, database } = fromName(name);
    return patience.insist(() => ask(keyspaces.at(database), key));
  }

  #takeHeld(): KeyName[] {
    const names = [...this.#held];
    this.#held = new Set();
    this.#heldBytes = 0;
    return names;
  }
}
