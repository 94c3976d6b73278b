/**
 * Finds out during `finish` whether clients still write to the source. It holds back the announced names and examines them,
 * because the source also announces keys that merely expire. A table's logs, or Redis's count of changes, cover the writes
 * that leave nothing to examine.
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
  /** Some names that were announced more than once. A key's expiry is announced only once. */
  readonly #repeated = new Set<KeyName>();
  #firstChangeCount: number | undefined;
  #firstLogs: LogReading | undefined;
  #firstKeyCount = 0;
  /** The announced keys of this round that no imported database of the source has, as latin1. */
  readonly #vanished = new Set<string>();

  constructor(deps: SourceWritesDeps) {
    this.#deps = deps;
  }

  /** Call it before the first barrier of a round, so that the count includes each key whose expiry is announced later. */
  async beginRound(): Promise<void> {
    await this.#deps.follower.discoverDatabases();
    this.#firstKeyCount = this.#deps.keyspaces.sourceKeyCount;
    this.#vanished.clear();
  }

  /** Call it after a barrier. Later changes count as writes. */
  async beginCounting(): Promise<void> {
    this.#firstChangeCount = this.#deps.feed.changeCount;
    this.#firstLogs = await this.#readLogs();
  }

  /** Returns the evidence of writes that the source's counts give. Call it after the last `examine` of a round. */
  async findCounted(): Promise<string | undefined> {
    const { follower, keyspaces } = this.#deps;
    await follower.discoverDatabases();
    // These counts include the databases that are not imported, whose clients may go on.
    if (keyspaces.isWholeSource) {
      const logged = compareLogs(this.#firstLogs, await this.#readLogs());
      const changeCount = logged?.writeCount ?? this.#countChanges() ?? 0;
      if (changeCount > 0) return `it has counted ${formatNumber(changeCount)} changes`;
      if (logged?.isComplete) return undefined;
    }
    if (this.#mayHoldForeignNames) return undefined;
    // Each expiry lowers the count of keys. A key that is created and deleted again does not.
    const unexplainedCount = this.#vanished.size - Math.max(0, this.#firstKeyCount - keyspaces.sourceKeyCount);
    return unexplainedCount > 0 ? `${formatKeys(unexplainedCount)} came and went` : undefined;
  }

  isHeld(name: KeyName): boolean {
    return this.#held.has(name);
  }

  /** The result if no write was found. */
  conclude(): Check {
    const reason = this.#deps.feed.silentWriteReason;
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

  /** Gives the held names to the follower. */
  release(): void {
    for (const name of this.#takeHeld()) this.#deps.follower.add(name);
  }

  /**
   * Returns some of the held names that stand for writes, and releases all. The backlog must be empty.
   * @param earlier shapes from before the barrier that preceded these announcements.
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

  /** A comparison shows no write in a queue that a worker keeps empty, or in a hash whose expiry is renewed. Their names recur. */
  async readRepeated(): Promise<Shapes> {
    const names = [...this.#repeated];
    this.#repeated.clear();
    const read = async (name: KeyName) =>
      [name, await this.#ask(name, (keyspace, key) => keyspace.readShape("source", key))] as const;
    return new Map(await Promise.all(names.map(read)));
  }

  /** Whether a held name may belong to a database that is not imported. */
  get #mayHoldForeignNames(): boolean {
    return !this.#deps.keyspaces.isWholeSource && this.#deps.follower.hasOmittedDatabase;
  }

  async #noteVanished(names: readonly KeyName[]): Promise<void> {
    const { keyspaces, patience } = this.#deps;
    if (this.#mayHoldForeignNames || this.#vanished.size >= MAX_VANISHED) return;
    const note = async (text: string) => {
      const isIn = (database: number) =>
        unlessRefused(patience.insist(() => keyspaces.at(database).isInSource(Buffer.from(text, "latin1"))));
      if ((await Promise.all(keyspaces.numbers.map(isIn))).every((answer) => answer === false))
        this.#vanished.add(text);
    };
    await Promise.all([...new Set(names.map((name) => fromName(name).key.toString("latin1")))].map(note));
  }

  /** A table needs a final pass only if it hides keys from the user. Its logs would count the writes to those keys too. */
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
