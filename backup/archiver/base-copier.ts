/**
 * Makes one table's base copies, from a follower where possible. It copies:
 * - a slot that has no copy, at once;
 * - all slots, on the schedule;
 * - all slots when the log has grown larger than the data, which bounds the duration of a restore.
 *
 * A copy is valid only if the archived log contains its position. If a failover undoes that position, the slot is copied again.
 */

import { delay } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import type { BackupProblem, TableBackup } from "../../node/meta/api/backup-api.ts";
import type { NodeId } from "../../node/meta/ids.ts";
import type { LogPosition } from "../../node/wire/replication/binlog-sync.ts";
import type { SnapshotEnd } from "../../node/wire/replication/snapshot.ts";
import { packDocument } from "../archive/container.ts";
import { isRefusedByLock } from "../archive/deleter.ts";
import { baseDoneKey } from "../archive/names.ts";
import { BaseWriter } from "./base-writer.ts";
import type { SlotChain } from "./core/slot-chain.ts";
import type { CopyMessage } from "./node-links.ts";
import { archiveLevel, nameOfNode, nodesOfSlot, problemOf, type TableContext } from "./table-context.ts";

/** The log must reach this size before its growth triggers new base copies. That much log replays in about a minute. */
const LEAST_LOG_BYTES = 1024 * 1024 * 1024;
/**
 * How many slots of one table can have a base copy in progress.
 * This includes copies that are uploaded, and only wait for the archived log to reach their position.
 */
const WORKERS = 16;
const CHAIN_POLL_MS = 50;
const RETRY_MS = 1000;
/**
 * Failing base copies are reported only after more than this many rounds in a row.
 * An ordinary failover or move causes one or two failures.
 */
const QUIET_FAILURES = 2;

export class BaseCopier {
  problem: BackupProblem | undefined;
  progress: TableBackup["copy"];
  readonly #context: TableContext;
  /** Copies from before this time are to be replaced. */
  #dueMs = 0;
  /**
   * For each slot, the time of the base copy that `replaceCopies` has marked for replacement.
   * A single cut-off time would not do, because the slots' clocks may differ.
   */
  #replacedMs: readonly (number | undefined)[] = [];
  #scheduled = { afterMs: 0, timeMs: 0 };
  /** By slot, the time of the last attempted copy. The time is part of a copy's keys, so each attempt needs a different time. */
  readonly #lastTimesMs = new Map<number, number>();
  #failedRounds = 0;

  constructor(context: TableContext) {
    this.#context = context;
  }

  /** Requests a new base copy of every slot now, regardless of the schedule. */
  replaceCopies(): void {
    this.#replacedMs = this.#context.log.chains.map((chain) => chain?.base.timeMs);
  }

  isReplacing(slot: number): boolean {
    const timeMs = this.#context.log.chains[slot]?.base.timeMs;
    return timeMs !== undefined && timeMs === this.#replacedMs[slot];
  }

  /** Tries to copy each slot that is due. Returns true if at least one copy was completed. */
  async round(signal: AbortSignal): Promise<boolean> {
    const { log, logger, table, clock } = this.#context;
    this.#updateDue();
    const isDue = (slot: number) =>
      (log.chains[slot]?.base.timeMs ?? 0) < Math.max(1, this.#dueMs) || this.isReplacing(slot);
    const due = [...log.chains.keys()].filter(isDue);
    const slots = due.filter((slot) => (log.chains[slot]?.nowMs ?? 0) > 0);
    if (slots.length === 0) return false;
    const progress = { copiedBytes: 0, ...this.progress, doneSlots: table.slots - due.length, totalSlots: table.slots };
    this.progress = progress;
    const failures: BackupProblem[] = [];
    const queue = slots.values();
    const work = async (): Promise<void> => {
      for (const slot of queue) {
        const failure = await this.#copySlot(slot, signal);
        if (failure === undefined) progress.doneSlots++;
        // Stop after many failures. If the store is down, reading the remaining slots would be wasted work.
        else if (failures.push(failure) >= WORKERS) return;
      }
    };
    await Promise.allSettled(Array.from({ length: WORKERS }, work));
    signal.throwIfAborted();
    this.#noteFailure(failures[0]);
    if (progress.doneSlots === table.slots) {
      logger.info({ table: table.name, sizeBytes: progress.copiedBytes }, "base copy complete");
      this.progress = undefined;
    }
    if (failures.length > 0) await delay(clock, RETRY_MS * Math.min(30, this.#failedRounds), signal);
    return failures.length < slots.length;
  }

  #noteFailure(failure: BackupProblem | undefined): void {
    const { logger, table } = this.#context;
    this.#failedRounds = failure === undefined ? 0 : this.#failedRounds + 1;
    if (failure !== undefined && failure.reason !== this.problem?.reason) {
      logger.warn({ table: table.name, reason: failure.reason }, failure.message);
    }
    this.problem = this.#failedRounds > QUIET_FAILURES ? failure : undefined;
  }

  /**
   * Decides whether new base copies are due.
   * It uses only the nodes' times, so a wrong clock on the archiver's machine starts no copy.
   */
  #updateDue(): void {
    const { log, nextCopyMs } = this.#context;
    const oldestMs = log.least((chain) => chain.base.timeMs);
    if (oldestMs === 0 || oldestMs < this.#dueMs) return;
    if (this.#scheduled.afterMs !== oldestMs) this.#scheduled = { afterMs: oldestMs, timeMs: nextCopyMs(oldestMs) };
    const nowMs = log.least((chain) => chain.nowMs);
    const dataBytes = log.chains.reduce((sum, chain) => sum + (chain?.base.sizeBytes ?? 0), 0);
    const isLogLarge = log.logBytes > Math.max(LEAST_LOG_BYTES, dataBytes) && nowMs > oldestMs;
    if (!isLogLarge && nowMs < this.#scheduled.timeMs) return;
    this.#dueMs = isLogLarge ? nowMs : this.#scheduled.timeMs;
    log.logBytes = 0;
  }

  /**
   * Makes a base copy of the slot, trying each follower and then the leader.
   * Returns undefined on success, and otherwise the last failure.
   */
  async #copySlot(slot: number, signal: AbortSignal): Promise<BackupProblem | undefined> {
    const [leader, ...followers] = nodesOfSlot(this.#context, slot);
    // Rotate the followers by slot number, to spread the load among them.
    const nodes = [
      ...followers.splice(slot % Math.max(1, followers.length)),
      ...followers,
      ...(leader ? [leader] : []),
    ];
    let failure = problemOf(new OperatingError("NoReplica", `slot ${slot} has no replica to copy`));
    for (const node of nodes) {
      try {
        await this.#copyFrom(node, slot, signal);
        return undefined;
      } catch (error) {
        signal.throwIfAborted();
        failure = problemOf(error, `the base copy of slot ${slot} from ${nameOfNode(this.#context, node)} failed: `);
      }
    }
    return failure;
  }

  async #copyFrom(node: NodeId, slot: number, signal: AbortSignal): Promise<void> {
    const { log, links, wireTable, store, copies } = this.#context;
    const chain = log.chains[slot] as SlotChain;
    // Require a snapshot at or after the last fetched entry. A restore from it then needs none of the log objects built so far.
    const start = { leastIndex: chain.position.index, logAfterMs: log.sealedMs };
    let writer: BaseWriter | undefined;
    let end: SnapshotEnd | undefined;
    const take = async (message: CopyMessage): Promise<void> => {
      if (message.kind === "begin") {
        const { begin } = message;
        if (begin.position.index < start.leastIndex) throw new OperatingError("CopyRefused", "the replica is behind");
        const timeMs = Math.max(begin.nowMs, chain.nowMs, (this.#lastTimesMs.get(slot) ?? 0) + 1);
        this.#lastTimesMs.set(slot, timeMs);
        writer = new BaseWriter(this.#context, { slot, timeMs, logAfterMs: start.logAfterMs, begin }, signal);
      } else if (message.kind === "end") end = message.end;
      else {
        const sizeBytes = (await writer?.write(message.chunk)) ?? 0;
        if (this.progress !== undefined) this.progress.copiedBytes += sizeBytes;
      }
    };
    try {
      const copy = await copies.run(async () => {
        await links.copy(node, { ...wireTable, slot, leastIndex: start.leastIndex }, { take, signal });
        if (writer === undefined || end === undefined) throw new OperatingError("BadSnapshot", "it sent no snapshot");
        return await writer.finish(end);
      });
      await this.#awaitChain(slot, { chain, position: copy.position }, signal);
      const key = baseDoneKey((writer as BaseWriter).folder);
      // Keep the error handler from deleting the parts. Even a failed PUT may have stored done.json, which makes the copy valid.
      writer = undefined;
      await store.put(key, packDocument(copy, archiveLevel(this.#context)), { signal });
      if (log.chains[slot] !== chain || !chain.contains(copy.position)) {
        // The copy became invalid during the upload, as after a failover, so delete its done.json.
        // If the bucket's object lock prevents that, no harm is done: a restore uses only copies from which the log continues.
        await isRefusedByLock(store.delete(key, { signal }));
        throw voidCopy();
      }
      chain.addBase(copy.position, copy);
    } catch (error) {
      await writer?.discard().catch(() => undefined);
      throw error;
    }
  }

  /**
   * Waits until the archived log reaches the snapshot's position, which is usually a little ahead.
   * @throws OperatingError CopyVoid if the position is not on the slot's chain.
   */
  async #awaitChain(
    slot: number,
    { chain, position }: { readonly chain: SlotChain; readonly position: LogPosition },
    signal: AbortSignal,
  ): Promise<void> {
    const { log, clock } = this.#context;
    // Give up once the archiver has caught up with the leader's log twice more.
    // Once is not enough, because that reply may have been sent before the snapshot was taken.
    const lastCount = chain.caughtUpCount + 2;
    while (log.chains[slot] === chain && chain.position.index < position.index && chain.caughtUpCount < lastCount) {
      await delay(clock, CHAIN_POLL_MS, signal);
    }
    if (log.chains[slot] !== chain || !chain.contains(position)) throw voidCopy();
  }
}

function voidCopy(): OperatingError {
  return new OperatingError("CopyVoid", "the log does not continue from it; the slot is copied again");
}
