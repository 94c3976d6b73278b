/**
 * Restores slots by sending each one to its leader in bulk, as a "copy".
 * If the target refuses that, the caller writes the remaining slots key by key.
 * Some entries cannot be part of a copy. They are the slot's "rest" (slot-splitter.ts).
 *
 * Invariants
 * 1. A copy replaces all data in its slot. The rest is therefore written afterwards, and the copy of the slot that holds the
 *    journal includes the journal.
 * 2. A slot counts as finished only after its followers have had time to replicate the copy, with no change of leader.
 *    Meanwhile, the next slot's copy is sent.
 * 3. Slots are finished in order. Restoring a slot again replaces anything that a failed copy has left.
 */

import { assert } from "../../../node/base/assert.ts";
import { delay } from "../../../node/base/clock.ts";
import { codeOf } from "../../../node/base/errors.ts";
import type { StoredRecord } from "../../../node/commands/keys/stored-key.ts";
import { DatabaseMap } from "../../../node/engine/format/database-map.ts";
import { hashLayout, slotOf } from "../../../node/meta/slot.ts";
import type { SnapshotEntry } from "../../../node/shard/replica/replica-log.ts";
import type { ImportDeps } from "../../../operator/redis/patience.ts";
import type { RoutedServer } from "../../../operator/redis/routed-server.ts";
import type { BaseCopy } from "../../archive/objects.ts";
import type { ArchiveReader, PlannedSlot, RestorePlan } from "../archive-reader.ts";
import { Overwrites } from "../core/overwrites.ts";
import type { TouchedKeys } from "../core/touched-keys.ts";
import { hasJournalName, JOURNAL_KEY, type Journal, type Tally } from "../journal.ts";
import type { KeySink } from "../key-sink.ts";
import type { RestoreStatus } from "../restore-status.ts";
import { readSlotLog, surveySlotLog } from "../slot-log.ts";
import { hashKeyOf, type SlotJob } from "../slot-restorer.ts";
import { type SortedLog, sizeOf } from "../sort-log.ts";
import { CopyFailure, CopyLink, type CopyPlace } from "./copy-link.ts";
import { SlotRest } from "./slot-rest.ts";
import { SlotSplitter } from "./slot-splitter.ts";

/** The pauses before the retries of one slot. Together they outlast a hand-over, a failover and most restarts. */
const RETRY_MS = [100, 400, 1500, 3000, 5000];
/**
 * The entries that a slot's copy leaves out normally wait in a scratch file while the next slot is sent.
 * Above this size they are written first, so that there are never two large files at once.
 */
const MAX_WAITING_REST_BYTES = 32 * 1024 * 1024;
/** How long to wait for the followers to get a copy: `leastMs`, plus `factor` times the time that the leader took. */
const CONFIRM = { leastMs: 10_000, factor: 4 };

export interface SlotCopierDeps extends ImportDeps {
  readonly archive: ArchiveReader;
  readonly plan: RestorePlan;
  readonly journal: Journal;
  readonly restoreToken?: string | undefined;
  readonly target: RoutedServer;
  readonly status: RestoreStatus;
  readonly log: SortedLog;
  readonly writer: Pick<KeySink, "takes">;
  /** The restore's running counts, shared with SlotRestorer. The keys sent in whole-slot copies are added here. */
  readonly tally: Tally;
  /** Writes the job's entries key by key, and counts the slot as done. */
  readonly finish: (job: SlotJob) => Promise<void>;
}

type Parts = AsyncIterator<Iterable<SnapshotEntry>, void>;

interface AppliedCopy {
  readonly place: CopyPlace;
  readonly counts: SlotSplitter["counts"];
  readonly rest: SlotRest;
  readonly job: SlotJob;
  /** The monotonic time until which to wait for the followers. */
  readonly confirmUntilMs: number;
}

export class SlotCopier {
  readonly #deps: SlotCopierDeps;
  readonly #link: CopyLink;
  /** The SlotRests that may still have a scratch file. */
  readonly #rests = new Set<SlotRest>();
  #hasBegun = false;
  /** The scan of the next slot's log. It is started early, to overlap with the wait for the current slot's last chunks. */
  #next: { readonly slot: number; readonly survey: Promise<Overwrites | TouchedKeys> } | undefined;

  constructor(deps: SlotCopierDeps) {
    this.#deps = deps;
    this.#link = new CopyLink(deps.target.openLane(), deps.plan.moment.table, deps.restoreToken);
  }

  async run(): Promise<void> {
    const { tally, clock, output, signal } = this.#deps;
    for (let failureCount = 0; ; failureCount++) {
      const { doneSlots } = tally;
      const failure = await this.#tryRemaining();
      if (failure === undefined) return;
      signal.throwIfAborted();
      if (tally.doneSlots > doneSlots) failureCount = 0;
      const pauseMs = failure.mayPass ? RETRY_MS[failureCount] : undefined;
      if (pauseMs === undefined) {
        output.line(`${failure.message}; writing ${this.#hasBegun ? "the remaining" : "all"} slots key by key`);
        return;
      }
      await delay(clock, pauseMs, signal);
    }
  }

  async #tryRemaining(): Promise<CopyFailure | undefined> {
    const { plan, status, tally } = this.#deps;
    try {
      await this.#copyRemaining();
      return undefined;
    } catch (error) {
      if (!(error instanceof CopyFailure)) throw error;
      status.doneBytes = plan.slots.slice(0, tally.doneSlots).reduce((sum, slot) => sum + sizeOf(slot), 0);
      status.keyCount = tally.keyCount;
      status.progress.restart();
      return error;
    } finally {
      this.#link.disconnect();
      for (const rest of this.#rests) rest.remove();
      this.#rests.clear();
    }
  }

  async #copyRemaining(): Promise<void> {
    const { archive, plan, tally } = this.#deps;
    const firstSlot = tally.doneSlots;
    const parts = archive.readParts(plan.slots.slice(firstSlot));
    const waiting: AppliedCopy[] = [];
    try {
      for (let slot = firstSlot; slot < plan.slots.length; slot++) {
        const copy = await this.#copy(slot, parts);
        waiting.push(copy);
        const mayWait = slot + 1 < plan.slots.length && copy.rest.sizeBytes <= MAX_WAITING_REST_BYTES;
        for (const due of waiting.splice(0, waiting.length - Number(mayWait))) await this.#finish(due);
      }
    } finally {
      // Do not await this: it waits for the downloads in flight, so a store outage would delay the error.
      void parts.return().catch(() => {});
    }
  }

  async #copy(slot: number, parts: Parts): Promise<AppliedCopy> {
    const { plan, journal, status, log, clock, output } = this.#deps;
    const planned = plan.slots[slot] as PlannedSlot;
    const startMs = clock.monotonicMs();
    await this.#link.begin(slot, planned.base.sizeBytes);
    if (!this.#hasBegun) output.line("the target has the source's shape, and takes whole slots");
    this.#hasBegun = true;
    const rest = new SlotRest(log.directory, slot);
    this.#rests.add(rest);
    const base = withDatabases(planned.base);
    const endBytes = status.doneBytes + sizeOf(planned);
    const { counts, isLogLeft } = await this.#split({ slot, base, parts, rest, endBytes }).catch((error: unknown) => {
      // If the scratch disk is full, fall back to writing key by key.
      // That may need less space than the uncompressed SlotRest file.
      throw codeOf(error) === "ScratchFull" ? new CopyFailure(error) : error;
    });
    this.#next = slot + 1 < plan.slots.length ? { slot: slot + 1, survey: this.#survey(slot + 1) } : undefined;
    this.#next?.survey.catch(() => {});
    await this.#link.drain();
    if (slot === slotOf(JOURNAL_KEY, 0, JOURNAL_KEY.length, hashLayout(plan.slots.length))) {
      this.#link.add(0, journal.toRecord());
    }
    await journal.permit();
    const place = await this.#link.apply();
    const endIndex = isLogLeft ? log.cut.endOf(slot) : base.position.index;
    const job = { slot, base, parts: rest.read(), endIndex, sizeBytes: endBytes - status.doneBytes };
    const nowMs = clock.monotonicMs();
    return { place, counts, rest, job, confirmUntilMs: nowMs + CONFIRM.leastMs + CONFIRM.factor * (nowMs - startMs) };
  }

  #survey(slot: number): Promise<Overwrites | TouchedKeys> {
    const { plan, log, signal } = this.#deps;
    const entries = { slot, endIndex: log.cut.endOf(slot) };
    return surveySlotLog(entries, { spool: log.spool, signal }, hashKeyOf(plan.moment.table));
  }

  /**
   * Streams the slot's data to its leader, and saves the entries that cannot be sent that way in `slot.rest`.
   * @param slot.endBytes the value of `status.doneBytes` once the slot is done.
   */
  async #split(
    slot: Pick<SlotJob, "slot" | "base"> & {
      readonly parts: Parts;
      readonly rest: SlotRest;
      readonly endBytes: number;
    },
  ): Promise<Pick<AppliedCopy, "counts"> & { readonly isLogLeft: boolean }> {
    const { plan, target, status, writer, signal } = this.#deps;
    const { base, parts, rest, endBytes } = slot;
    const link = this.#link;
    const hashKey = hashKeyOf(plan.moment.table);
    const entries = { slot: slot.slot, endIndex: this.#deps.log.cut.endOf(slot.slot) };
    const source = { spool: this.#deps.log.spool, signal };
    const log = await (this.#next?.slot === slot.slot ? this.#next.survey : this.#survey(slot.slot));
    // Discard the cached scan of the log. The code below consumes its counts, so a retry of this slot must scan again.
    this.#next = undefined;
    const splitter = new SlotSplitter({
      hashKey,
      log,
      keyspaces: base.databases?.states.map(({ keyspace }) => keyspace) ?? [],
      goneUntilMs: () => Math.max(plan.moment.timeMs, target.nowMs()),
      isOrdinary: (database, record) => !hasJournalName(database, record.key) && writer.takes(database, record),
      toRest: (entry) => rest.add(entry),
      toCopy: (tag, item) => {
        link.add(tag, item);
        status.doneBytes = Math.min(endBytes, status.doneBytes + item.key.length + item.value.length);
      },
    });
    for (let left = base.partCount; left > 0; left--) {
      for (const entry of (await parts.next()).value ?? []) {
        splitter.takeEntry(entry);
        if (link.hasFullChunk) await link.send();
      }
      signal.throwIfAborted();
    }
    if (!(log instanceof Overwrites)) return { counts: splitter.counts, isLogLeft: true };
    const take = (database: number, record: StoredRecord): void => splitter.takeOverwrite(database, record);
    for await (const bodies of readSlotLog(entries, source)) {
      for (const body of bodies) log.takeEntry(body, take);
      await link.send();
    }
    return { counts: splitter.counts, isLogLeft: false };
  }

  async #finish({ place, counts, rest, job, confirmUntilMs }: AppliedCopy): Promise<void> {
    const { tally, status, clock, finish } = this.#deps;
    assert(job.slot === tally.doneSlots, "slots are finished in their order");
    // Wait for the followers only until the deadline.
    // A lagging follower must not block a restore, just as it does not block clients' writes.
    for (let isDone = false; !isDone; ) {
      isDone = (await this.#link.confirm(place)) || clock.monotonicMs() >= confirmUntilMs;
    }
    tally.keyCount += counts.keyCount;
    tally.lastingCount += counts.lastingCount;
    status.keyCount = tally.keyCount;
    await finish(job);
    rest.remove();
    this.#rests.delete(rest);
  }
}

/** Returns the base copy with a key space for every database, because the log can write to a database that the copy has not used. */
function withDatabases(base: BaseCopy): BaseCopy {
  const { nextKeyspace, states } = base.databases ?? DatabaseMap.first(base).toRecord();
  return { ...base, databases: { nextKeyspace, states: [...states] } };
}
