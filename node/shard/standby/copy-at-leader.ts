/**
 * Receives a full copy of a slot on the leader of a standby.
 * The copy is stored apart from the live data until the slot is switched to it (docs/formats/standby.md, "Copies").
 * Calls must not overlap. The caller validates the replicator's claims and cuts.
 *
 * Invariants
 * 1. The data, the slot's time and the standby's records change in one durable step.
 * 2. The switch uses up the next log index in the leader's term, but creates no entry.
 *    That gap forces every follower to fetch a snapshot.
 * 3. The slot keeps serving reads, except while the switch syncs the log and the database.
 */

import { assert } from "../../base/assert.ts";
import { crc32 } from "../../base/bytes/crc32.ts";
import { codeOf, messageOf, OperatingError } from "../../base/errors.ts";
import { MAX_TERM_ENDS, type SlotRecord } from "../../engine/format/slot-record.ts";
import { type SlotCopiesDeps, switchSlot } from "../copies/slot-switch.ts";
import type { SnapshotEntry, SnapshotState } from "../replica/replica-log.ts";
import type { SlotShard } from "../slot-shard.ts";
import { CopyGeneration, type GenerationContents } from "./copy-generation.ts";
import { refusal } from "./refusal.ts";
import type { StagedCopy } from "./staged-copy.ts";

/**
 * The queue in which slots wait to replace their data with a received copy, because the database switches one slot at a time.
 * A slot keeps serving while it waits.
 */
const SWITCH_QUEUE = "switch to a copy";

/** The leader replica whose data a `CopyAtLeader` replaces. */
export interface CopyTarget {
  readonly shard: SlotShard;
  readonly term: number;
  readonly isFenced: boolean;
  /** Called after the copy has replaced the slot's data. The log now begins after `index`, which is durable. */
  noteSwitched(index: number): void;
}

export class CopyAtLeader implements StagedCopy {
  readonly #target: CopyTarget;
  readonly #deps: SlotCopiesDeps;
  readonly #generation: CopyGeneration;
  /** The local term in which the copy began. */
  readonly #term: number;
  #stage: "filling" | "finished" | "ended" = "filling";

  /** @param state describes the copy. Its `position` and `termEnds` are the source's, and are ignored. */
  constructor(target: CopyTarget, state: SnapshotState, deps: SlotCopiesDeps) {
    this.#target = target;
    this.#deps = deps;
    this.#generation = new CopyGeneration(target.shard, state, deps);
    this.#term = target.term;
  }

  /**
   * Adds entries to the copy. They may be buffered, so their memory must not be reused. After a failure, only `abort` may follow.
   * @throws OperatingError NoRoom, BadEntries or NotLeading.
   */
  async write(entries: readonly SnapshotEntry[]): Promise<void> {
    assert(this.#stage === "filling", "a copy takes entries until it is finished");
    await this.#asLeader(() => this.#generation.write(entries));
  }

  /** Writes the copy's remaining entries durably. @throws the same errors as `write`. */
  async finish(): Promise<void> {
    assert(this.#stage === "filling", "a copy is finished once");
    await this.#asLeader(() => this.#generation.finish());
    this.#stage = "finished";
  }

  /**
   * Switches the slot to the copy, durably. The slot's time becomes the copy's, which may be earlier.
   * @param strings go into the internal database. The copy must not have their keys.
   * @throws OperatingError NotLeading or NoRoom. Nothing has changed then, and it may be called again with the same keys.
   */
  async apply(strings: readonly SnapshotEntry[]): Promise<void> {
    assert(this.#stage === "finished", "only a finished copy is applied");
    await this.#asLeader(async () => {
      const contents = await this.#generation.addStrings(strings);
      await this.#switchInTurn(contents);
    });
  }

  /** Discards the copy, unless `apply` has succeeded. It never rejects. */
  async abort(): Promise<void> {
    if (this.#stage === "ended") return;
    this.#stage = "ended";
    // A failure can be ignored, because the generation is then discarded before the next copy, or at the next startup.
    await this.#generation.discard().catch(() => undefined);
  }

  async #switchInTurn(contents: GenerationContents): Promise<void> {
    const place = this.#deps.node.draftQueues.enter(SWITCH_QUEUE);
    try {
      await place.before;
      await this.#switch({ ...contents, ...this.#planPosition() });
    } finally {
      place.leave();
    }
  }

  #planPosition(): Pick<SlotRecord, "replica" | "applied" | "termEnds"> {
    const { log, data } = this.#target.shard;
    const term = this.#term;
    const ends = data.termEnds ?? [];
    const termEnds = log.term === term ? ends : [...ends, { term: log.term, index: log.index }].slice(-MAX_TERM_ENDS);
    const index = log.index + 1;
    // Derive the CRC from the previous CRC, so that it identifies the whole history, as an entry's CRC does.
    const history = Buffer.from(`${term} ${index} ${log.crc}`);
    const applied = { term, index, crc: crc32(history, 0, history.length) };
    return { replica: log.replica, applied, ...(termEnds.length > 0 && { termEnds }) };
  }

  async #switch(record: SlotRecord): Promise<void> {
    const target = this.#target;
    const { shard } = target;
    const { index } = record.applied;
    const pause = (): void => {
      const isAtEnd = shard.log.index === index - 1 && shard.state.index === index - 1;
      // Do not switch while the slot is fenced. Its successor would have to fetch the whole slot before it could lead.
      if (!this.#isLed || target.isFenced || !isAtEnd) throw this.#notLeading();
      // The replica already leads, so `setRole` is called only for its side effects.
      // It stops serving, ends long reads, and invalidates the keys that clients cache or watch.
      shard.setRole("leader");
    };
    const onLogged = (): void => {
      this.#stage = "ended";
    };
    if (!shard.isServing) throw this.#notLeading();
    pause();
    try {
      // Call `pause` again just before the switch is logged.
      // If a fence was set and lifted meanwhile, the slot has resumed serving.
      await switchSlot(shard, { record, beforeLogging: pause, onLogged }, this.#deps);
      target.noteSwitched(index);
    } finally {
      if (this.#isLed && shard.state.index === shard.log.index) shard.becomeReady();
    }
  }

  /** Runs `work` if the replica still leads in the copy's term. Maps failures to the codes of standby-slot.ts. */
  async #asLeader(work: () => Promise<void>): Promise<void> {
    if (!this.#isLed) throw this.#notLeading();
    try {
      await work();
    } catch (error) {
      if (!this.#isLed) throw this.#notLeading();
      if (codeOf(error) !== "StoreFull" && codeOf(error) !== "SnapshotRefused") throw error;
      throw new OperatingError("NoRoom", messageOf(error), { cause: error });
    }
  }

  get #isLed(): boolean {
    return this.#target.shard.role === "leader" && this.#target.term === this.#term;
  }

  #notLeading(): OperatingError {
    return refusal("NotLeading", `this node does not serve slot ${this.#target.shard.slot} now`);
  }
}
