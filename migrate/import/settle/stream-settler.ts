/**
 * Copies the consumer groups of all streams during `pika import finish`, and detects consumers that are still active.
 * The source sends no change notification for commands such as XREADGROUP and XACK, so all streams are visited twice.
 * The first walk makes the target's groups equal to the source's.
 * The second walk verifies that the groups are still equal, and that no consumer has read in between.
 */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf, messageOf } from "../../../node/base/errors.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import { unlessRefused } from "../../../operator/redis/server.ts";
import { countKeys } from "../../../operator/redis/survey.ts";
import { quote } from "../../../operator/redis/writer/progress.ts";
import type { Ends, Plan } from "../preflight.ts";
import { readGroups, type StreamKey } from "../stream-reader.ts";
import { idOf, type KeyName } from "./recent-names.ts";
import { type ListedStream, StreamNames } from "./stream-names.ts";
import { type Repair, repairStream } from "./stream-repair.ts";
import { settleAll } from "./target-markers.ts";

export interface StreamFindings {
  /** The streams that must be copied again completely, because repairing their consumer groups is not enough. */
  readonly differing: KeyName[];
  /** Some of the streams that still have active consumers. */
  readonly busyKeys: KeyName[];
  readonly losses: string[];
}

interface Walk extends StreamFindings {
  /** When `settle` was called, in monotonic ms. A consumer that reads after this time counts as still active. */
  readonly startMs: number;
  /** An upper bound on when any consumer last read from the source, in monotonic ms. */
  lastReadMs: number;
  /** The streams whose consumer groups or last id could not be reproduced in the target. */
  readonly lostIds: Set<string>;
}

interface Attempt extends Repair {
  readonly refusal?: string;
}

interface SettlerOptions {
  readonly ends: ReadonlyMap<number, Ends>;
  readonly plan: Plan;
  readonly maxNameBytes: number;
}

const CONCURRENT_STREAMS = 256;
/** A consumer that has not read for this long counts as stopped. */
const QUIET_MS = 1000;
/** The margin of error of a consumer's idle time. The server rounds that time, and computes it from a cached clock. */
const IDLE_TOLERANCE_MS = 20;
/** A pass over the streams stops early once this many streams differ or cannot be reproduced in the target. */
const MAX_FINDINGS = 10_000;
const NAMED_STREAMS = 20;
const SURVEYED_STREAMS = 200;
/** The estimated time that `settle` takes per stream, per pending entry and per scanned key. `expectedMs` adds them up. */
const STREAM_MS = 0.5;
const PENDING_ENTRY_MS = 0.03;
const SCANNED_KEY_MS = 0.003;
const NEVER: Repair["lastRead"] = [Number.NEGATIVE_INFINITY, Number.NEGATIVE_INFINITY];

export class StreamSettler {
  readonly #options: SettlerOptions;
  readonly #clock: Clock;
  readonly #names: StreamNames;
  /**
   * The streams that were queued to be copied whole, because repairing their consumer groups had no effect.
   * Each maps to a digest of the ineffective changes, to recognize the same difference after that copy.
   */
  readonly #stuck = new Map<string, string>();
  #hasConsumers = false;
  #scannedKeyCount = 0;

  constructor(options: SettlerOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
    this.#names = new StreamNames(options.maxNameBytes);
  }

  get expectedMs(): number {
    const { count, pendingCount } = this.#names;
    const workMs = count * STREAM_MS + pendingCount * PENDING_ENTRY_MS + this.#scannedKeyCount * SCANNED_KEY_MS;
    return workMs + (this.#hasConsumers ? QUIET_MS : 0);
  }

  note(name: KeyName): void {
    this.#names.add(name);
  }

  /**
   * Polls the next few streams in the source.
   * It forgets the deleted ones, and counts pending entries for the estimate `expectedMs`.
   */
  async survey(): Promise<void> {
    const { ends, plan } = this.#options;
    if (this.#names.isOverflowed) {
      const counts = await settleAll([...ends.values()].map(({ source }) => countKeys(source, plan.source)));
      this.#scannedKeyCount = counts.reduce((sum, count) => sum + count, 0);
    }
    const surveyOne = async (stream: ListedStream) => {
      const [source] = this.#keysOf(stream);
      const groups = await unlessRefused(readGroups(source));
      if (groups === undefined && !(await isStream(source))) return this.#names.forget(stream);
      const pendingCount = (groups ?? []).reduce((sum, group) => sum + group.pendingCount, 0);
      this.#names.notePending(stream, pendingCount);
      this.#hasConsumers ||= (groups ?? []).some(({ consumerCount }) => consumerCount > 0);
    };
    const streams = this.#names.listNext(SURVEYED_STREAMS).filter(({ database }) => ends.has(database));
    await settleAll(streams.map(surveyOne));
  }

  /**
   * Copies the consumer groups of all streams. Then waits up to QUIET_MS, and checks that no consumer has changed them since.
   * @param meanwhile unrelated work to run during that wait, to save time.
   */
  async settle(meanwhile: () => Promise<unknown>): Promise<StreamFindings> {
    const startMs = this.#clock.monotonicMs();
    const findings = { differing: [], busyKeys: [], losses: [] };
    const walk: Walk = { ...findings, startMs, lastReadMs: NEVER[1], lostIds: new Set() };
    await this.#walk(walk, (stream) => this.#attempt(stream, walk));
    if (walk.busyKeys.length > 0) return findings;
    // Run `meanwhile` even if some streams differ.
    // Otherwise a stream that never becomes equal would keep that work from ever running.
    await meanwhile();
    if (walk.differing.length >= MAX_FINDINGS) return findings;
    // Clear the list to avoid duplicates. The second pass over the streams finds the differing ones again.
    walk.differing.length = 0;
    const leftMs = Math.min(QUIET_MS, walk.lastReadMs + QUIET_MS - this.#clock.monotonicMs());
    if (leftMs > 0) await delay(this.#clock, leftMs);
    await this.#walk(walk, (stream) => this.#verify(stream, walk));
    const unnamedCount = walk.lostIds.size - NAMED_STREAMS;
    if (unnamedCount > 0) walk.losses.push(`the consumer groups of at least ${countOf(unnamedCount, "more stream")}`);
    return findings;
  }

  async #walk(walk: Walk, visit: (stream: ListedStream) => Promise<unknown>): Promise<void> {
    const { ends, plan } = this.#options;
    const sources = new Map([...ends].map(([database, { source }]) => [database, source]));
    const streams = this.#names.listAll(sources, plan.source);
    // All workers share the generator `streams`. When one returns early, that closes the generator, so the others stop too.
    const work = async () => {
      for await (const stream of streams) {
        if (walk.busyKeys.length > 0 || walk.differing.length + walk.lostIds.size >= MAX_FINDINGS) return;
        await visit(stream);
      }
    };
    await settleAll(Array.from({ length: CONCURRENT_STREAMS }, work));
  }

  /**
   * Verifies that an already repaired stream needs no further changes. If it does, it is repaired once more to find the cause:
   * - The same changes are needed again: the target does not keep them.
   * - Any other result: a consumer is still active in the source.
   */
  async #verify(stream: ListedStream, walk: Walk): Promise<void> {
    const first = await this.#attempt(stream, walk);
    if (!first?.changes) return;
    const second = await this.#attempt(stream, walk);
    if (second?.changes === first.changes) this.#noteStuck(stream, first, walk);
    else noteBusy(stream, walk);
  }

  /**
   * Repairs a stream's consumer groups once, and returns the changes that it made.
   * Returns undefined if the stream no longer exists, or was added to `walk.busyKeys` or `walk.differing`.
   */
  async #attempt(stream: ListedStream, walk: Walk): Promise<Attempt | undefined> {
    const [source, target] = this.#keysOf(stream);
    let attempt: Attempt;
    try {
      attempt = await repairStream(source, target);
    } catch (error) {
      if (codeOf(error) !== "Refused" && codeOf(error) !== "TooLarge") throw error;
      // A deleted or expired stream needs no repair. The source reports its removal, so the import deletes it like any other key.
      if (!(await isStream(source))) return void this.#names.forget(stream);
      const refusal = messageOf(error);
      attempt = { hasOtherEntries: !(await isStream(target)), changes: refusal, refusal, lastRead: NEVER };
    }
    const [earliestMs, latestMs] = attempt.lastRead;
    walk.lastReadMs = Math.max(walk.lastReadMs, latestMs);
    if (earliestMs > walk.startMs + IDLE_TOLERANCE_MS) noteBusy(stream, walk);
    else if (attempt.hasOtherEntries) walk.differing.push({ key: stream.key, database: stream.database });
    else return attempt;
    return undefined;
  }

  /**
   * Handles a stream whose consumer groups still differ after a repair. The first time, it asks for the whole stream to be copied
   * again. If the same difference remains afterwards, it reports the groups as not copied.
   * Copying the whole stream can restore more than a repair, such as a pending entry that was deleted from the stream.
   */
  #noteStuck({ key, database }: KeyName, { changes, refusal }: Attempt, walk: Walk): void {
    const id = idOf({ key, database });
    if (this.#stuck.get(id) !== changes && this.#stuck.size < MAX_FINDINGS) {
      this.#stuck.set(id, changes);
      walk.differing.push({ key, database });
    } else if (walk.lostIds.add(id).size <= NAMED_STREAMS) {
      const where = database === 0 ? "" : ` in database ${database}`;
      const why = refusal ?? "the target does not keep them as the source has them";
      walk.losses.push(`the consumer groups or the last id of ${quote(key)}${where}: ${why}`);
    }
  }

  #keysOf({ key, database }: KeyName): readonly [source: StreamKey, target: StreamKey] {
    const { ends, plan } = this.#options;
    const { source, target } = ends.get(database) as Ends;
    return [
      { source, facts: plan.source, key },
      { source: target, facts: plan.target, key },
    ];
  }
}

function noteBusy({ key, database }: KeyName, { busyKeys }: Walk): void {
  if (busyKeys.length < NAMED_STREAMS) busyKeys.push({ key, database });
}

/** Returns whether the key is a stream. Also returns true if the server refuses TYPE. */
async function isStream({ source, key }: StreamKey): Promise<boolean> {
  return String((await unlessRefused(source.call(["TYPE", key]))) ?? "stream").startsWith("stream");
}
