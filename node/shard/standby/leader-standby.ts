/**
 * Handles the replicator's calls on the leader of a standby's slot. Implements all of `StandbySlot` except `confirm`.
 *
 * Invariants
 * 1. Calls run one at a time, and each first reads its state from the slot's data. So a new leader can finish the old one's work.
 * 2. Only two things are tracked in memory alone: a partly received stream of entries, and a staged copy.
 *    Both are lost when this node stops leading.
 * 3. At most one part of a cut is staged at a time. It is either log entries or a full copy of the slot.
 */

import { present } from "../../base/assert.ts";
import { codeOf } from "../../base/errors.ts";
import type { ExpiryMode } from "../../meta/tables/expiry-modes.ts";
import type { CutMark, SourcePosition, StandbySlotStatus } from "../../meta/tables/standby.ts";
import type { SnapshotState } from "../replica/replica-log.ts";
import { OwnEntries, type OwnEntriesDeps, type StandbyReplica } from "./own-entries.ts";
import { PartCheck } from "./part-check.ts";
import { refusal } from "./refusal.ts";
import { retime } from "./retiming.ts";
import { rewriteEntry } from "./source-entries.ts";
import type { StagedCopy } from "./staged-copy.ts";
import { retimingKey, type TableIdentity } from "./standby-keys.ts";
import { isSamePosition, type StagedEntries } from "./standby-record.ts";
import {
  type CopyStager,
  MAX_PIECE_BYTES,
  type RetimingStatus,
  type StagedPiece,
  type StandbySlot,
} from "./standby-slot.ts";
import { StoredStandby } from "./stored-standby.ts";

/** The most calls that may run or wait on one slot. It equals the number that one replicator may have in flight. */
const MAX_CALLS = 256;

export interface LeaderStandbyDeps extends OwnEntriesDeps {
  /** Begins to receive a full copy of the source's slot, without changing the current data. @throws OperatingError NoRoom */
  readonly openCopy: (state: SnapshotState) => Promise<StagedCopy>;
}

interface HeldCopy {
  readonly copy: StagedCopy;
  readonly last: SourcePosition;
  /** The cut for which the copy is staged. Set once the whole copy has arrived. */
  cut?: CutMark;
}

export class LeaderStandby implements Omit<StandbySlot, "confirm"> {
  readonly #replica: StandbyReplica;
  readonly #deps: LeaderStandbyDeps;
  readonly #identity: TableIdentity;
  #lastCall: Promise<unknown> = Promise.resolve();
  #callCount = 0;
  /** The validation state of a partly received stream of source entries. Undefined if no further piece is expected. */
  #stream: PartCheck | undefined;
  #held: HeldCopy | undefined;

  constructor(replica: StandbyReplica, deps: LeaderStandbyDeps) {
    this.#replica = replica;
    this.#deps = deps;
    this.#identity = { cluster: Buffer.from(deps.node.log.identity.cluster, "hex"), table: replica.shard.table };
  }

  status(): Promise<StandbySlotStatus> {
    return this.#run(async (stored) => this.#statusOf(stored));
  }

  claim(claim: number): Promise<StandbySlotStatus> {
    return this.#run(async (stored) => {
      const { record } = stored;
      if (record.sealed !== undefined) return this.#statusOf(stored);
      if (claim <= record.claim) throw this.#unclaimed(record.claim, claim);
      this.#stream = undefined;
      if (this.#held?.cut === undefined) await this.#dropCopy();
      await (record.staged === undefined ? stored.clear({ claim }) : stored.update({ claim }));
      return this.#statusOf(stored);
    });
  }

  stage(piece: StagedPiece): Promise<void> {
    return this.#run(async (stored) => {
      const { after, bytes, end } = piece;
      const stream = this.#admit(stored, piece);
      // Unset the stream until this piece is stored. If anything fails, the replicator must then start again from piece 0.
      this.#stream = undefined;
      await stream.take(bytes, end?.last.index ?? Number.POSITIVE_INFINITY, stored.own.pace);
      if (end !== undefined) await this.#checkLast(stored, { piece, last: end.last, reached: stream.position });
      if (piece.number === 0) await this.#forgetPart(stored);
      await stored.update({ staged: end && { ...end, afterIndex: after.index } }, bytes);
      if (end === undefined) this.#stream = stream;
    });
  }

  stageCopy(claim: number, state: SnapshotState): Promise<CopyStager> {
    return this.#run(async (stored) => {
      this.#checkHolder(stored, claim);
      this.#checkNotHalfApplied(stored);
      await this.#forgetPart(stored);
      const copy = await this.#deps.openCopy(state);
      const held: HeldCopy = { copy, last: state.position };
      this.#held = held;
      try {
        stored.own.check();
      } catch (error) {
        await this.#dropCopy();
        throw error;
      }
      return this.#stagerOf(held);
    });
  }

  apply(claim: number, cutNumber: number): Promise<StandbySlotStatus> {
    return this.#run(async (stored) => {
      const { staged, cut, sealed } = stored.record;
      const isDone = cut?.number === cutNumber;
      if (sealed !== undefined && isDone) return this.#statusOf(stored);
      this.#checkHolder(stored, claim);
      const held = this.#held;
      if (held?.cut?.number === cutNumber) await this.#applyCopy(stored, held);
      else if (staged?.cut.number === cutNumber) await this.#applyEntries(stored, staged);
      else if (!isDone) throw this.#outOfStep(`has staged nothing for cut ${cutNumber}`);
      return this.#statusOf(stored);
    });
  }

  discard(claim: number): Promise<void> {
    return this.#run(async (stored) => {
      if (stored.record.sealed !== undefined) return;
      this.#checkHolder(stored, claim);
      await this.#forgetPart(stored);
    });
  }

  seal(claim: number, cut: CutMark): Promise<void> {
    return this.#run(async (stored) => {
      if (stored.record.sealed !== undefined) return;
      this.#checkHolder(stored, claim);
      // Delete the staged pieces before sealing, because a sealed slot accepts no call that would delete them.
      await this.#forgetPart(stored);
      await stored.update({ sealed: cut });
    });
  }

  retime(mode: ExpiryMode): Promise<RetimingStatus> {
    return this.#run(async ({ own, record: { sealed } }) => {
      const { node } = this.#deps;
      if (sealed === undefined) throw this.#outOfStep("is not sealed");
      return await retime(own, { key: retimingKey(this.#identity), mode, momentMs: sealed.timeMs }, node);
    });
  }

  /**
   * Drops the in-memory stream and copy when the replica changes its role or term, or is dropped.
   * A running call detects that itself, and fails.
   */
  interrupt(): void {
    const held = this.#held;
    this.#stream = undefined;
    this.#held = undefined;
    if (held !== undefined) this.#lastCall = this.#lastCall.then(() => held.copy.abort());
  }

  #run<Result>(call: (stored: StoredStandby) => Promise<Result>): Promise<Result> {
    return this.#enqueue(async () => {
      const stored = new StoredStandby(new OwnEntries(this.#replica, this.#deps), this.#identity);
      await stored.load();
      return await call(stored);
    });
  }

  #enqueue<Result>(call: () => Promise<Result>): Promise<Result> {
    if (this.#callCount >= MAX_CALLS) {
      return Promise.reject(refusal("NotLeading", `slot ${this.#replica.shard.slot} is busy with earlier calls`));
    }
    this.#callCount++;
    const result = this.#lastCall.then(call).finally(() => this.#callCount--);
    this.#lastCall = result.catch(() => undefined);
    return result;
  }

  #statusOf({ record, applied }: StoredStandby): StandbySlotStatus {
    const { claim, cut, staged, sealed } = record;
    const held = this.#held;
    const copy = held?.cut && ({ kind: "copy", cut: held.cut, last: held.last } as const);
    const entries = staged && ({ kind: "entries", cut: staged.cut, last: staged.last } as const);
    return { claim, applied, cut, staged: copy ?? entries, sealed };
  }

  /** Checks that the piece may be staged now. Returns the stream that it begins or continues. */
  #admit(stored: StoredStandby, { claim, after, number, bytes }: StagedPiece): PartCheck {
    const { deps } = this.#deps.node;
    const { slot } = this.#replica.shard;
    this.#checkHolder(stored, claim);
    if (!isSamePosition(stored.applied, after)) {
      const place = stored.applied === undefined ? "has no data" : `is at entry ${stored.applied.index}`;
      throw this.#outOfStep(`${place}, and the piece follows entry ${after.index} with the CRC ${after.crc}`);
    }
    if (bytes.length > MAX_PIECE_BYTES) throw refusal("BadEntries", `a piece of ${bytes.length} bytes is too large`);
    if (number === 0) this.#checkNotHalfApplied(stored);
    const stream = number === 0 ? new PartCheck({ slot, after }, deps) : this.#stream;
    if (stream?.nextNumber !== number) throw this.#outOfStep(`expects piece ${stream?.nextNumber ?? 0}, not ${number}`);
    const noRoom = deps.refuseForRoom();
    if (noRoom !== undefined) throw refusal("NoRoom", `the leader of slot ${slot} cannot stage entries: ${noRoom}`);
    return stream;
  }

  /** Throws BadEntries unless the staged entries reach `last`. If `last` is in an earlier piece, the stored pieces are read again. */
  async #checkLast(
    stored: StoredStandby,
    { piece, last, reached }: { piece: StagedPiece; last: SourcePosition; reached: SourcePosition },
  ): Promise<void> {
    let found = last.index <= piece.after.index ? piece.after : reached;
    if (last.index > piece.after.index && last.index < reached.index) {
      for await (const entries of stored.readEntries(last.index, this.#deps.node.draftQueues)) {
        found = entries.at(-1) ?? found;
      }
    }
    if (!isSamePosition(found, last)) {
      const { slot } = this.#replica.shard;
      throw refusal(
        "BadEntries",
        `the staged entries of slot ${slot} lack entry ${last.index} with the CRC ${last.crc}`,
      );
    }
  }

  async #applyEntries(stored: StoredStandby, { cut, last }: StagedEntries): Promise<void> {
    const doneIndex = present(stored.applied, "the position of a slot that has staged entries").index;
    if (doneIndex < last.index) {
      for await (const entries of stored.readEntries(last.index, this.#deps.node.draftQueues)) {
        const due = entries.filter(({ index }) => index > doneIndex);
        if (due.length > 0) await stored.own.append(due.map((entry) => rewriteEntry(entry, this.#identity.cluster)));
      }
      await stored.load();
    }
    if (!isSamePosition(stored.applied, last)) {
      const { slot } = this.#replica.shard;
      throw refusal("BadEntries", `the staged entries of slot ${slot} do not lead to entry ${last.index}`);
    }
    await stored.clear({ cut });
  }

  async #applyCopy(stored: StoredStandby, { copy, cut, last }: HeldCopy): Promise<void> {
    const record = { claim: stored.record.claim, pieceCount: 0, cut };
    try {
      await copy.apply(stored.stringsOf(record, last));
    } catch (error) {
      if (codeOf(error) !== "NotLeading" && codeOf(error) !== "NoRoom") await this.#dropCopy();
      throw error;
    }
    this.#held = undefined;
    stored.record = record;
    stored.applied = last;
  }

  #stagerOf(held: HeldCopy): CopyStager {
    const useCopy = (call: () => Promise<void>): Promise<void> =>
      this.#enqueue(async () => {
        if (this.#held !== held || held.cut !== undefined) throw this.#outOfStep("no longer takes this copy");
        try {
          await call();
        } catch (error) {
          await this.#dropCopy();
          throw error;
        }
      });
    return {
      write: (entries) => useCopy(() => held.copy.write(entries)),
      finish: (cut) =>
        useCopy(async () => {
          await held.copy.finish();
          if (this.#held !== held) throw this.#outOfStep("no longer takes this copy");
          held.cut = { ...cut, digest: Buffer.from(cut.digest) };
        }),
      abort: () =>
        this.#enqueue(async () => {
          if (this.#held === held && held.cut === undefined) await this.#dropCopy();
        }),
    };
  }

  async #forgetPart(stored: StoredStandby): Promise<void> {
    this.#stream = undefined;
    await this.#dropCopy();
    await stored.clear();
  }

  async #dropCopy(): Promise<void> {
    const held = this.#held;
    this.#held = undefined;
    await held?.copy.abort();
  }

  #checkHolder({ record }: StoredStandby, claim: number): void {
    if (record.sealed !== undefined) throw this.#outOfStep("is sealed");
    if (claim !== record.claim || claim === 0) throw this.#unclaimed(record.claim, claim);
  }

  #checkNotHalfApplied({ record: { staged }, applied }: StoredStandby): void {
    if (staged === undefined || staged.afterIndex === applied?.index) return;
    throw this.#outOfStep(`has applied a part of cut ${staged.cut.number}: apply or discard the rest`);
  }

  #unclaimed(stored: number, given: number): Error {
    return refusal("Unclaimed", `slot ${this.#replica.shard.slot} has claim ${stored}, and the call has ${given}`);
  }

  #outOfStep(problem: string): Error {
    return refusal("OutOfStep", `slot ${this.#replica.shard.slot} ${problem}`);
  }
}
