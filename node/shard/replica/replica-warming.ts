/** Connects the warming of caches (engine/warming/) to this node's replicas. Replication uses it through `ReplicaHost`. */

import { Pace } from "../../base/time/pace.ts";
import type { Engine } from "../../engine/engine.ts";
import type { HotRecords } from "../../engine/warming/hot-walk.ts";
import type { IntakeOutcome, WarmOffer } from "../../engine/warming/warm-intake.ts";
import type { TableId } from "../../meta/ids.ts";
import type { ShardNode } from "../shard-node.ts";
import type { Shards } from "../shards.ts";
import type { SlotShard } from "../slot-shard.ts";
import type { LogPosition } from "./replica-log.ts";

interface SlotName {
  readonly table: TableId;
  readonly slot: number;
}

/** Packed records of one slot, as in a WarmRecords message, and their number. */
export type CountedSlot = SlotName & Omit<HotRecords, "space">;

/** A walk over the cached records of slots that this node leads. See `HotWalk`. */
export interface LedRecords {
  readonly isDone: boolean;
  readonly share: number;
  readonly writtenShare: number;
  next(maxBytes: number): CountedSlot[];
  /** Returns the current values of the same keys, or nothing if the slot is no longer walked. */
  reread(sent: CountedSlot): CountedSlot[];
  leave(slot: SlotName): void;
}

export type OfferedRecords = SlotName & Omit<WarmOffer, "space" | "isInLog">;

export class ReplicaWarming {
  /** Whether the option `handOverCache` is `warm`. */
  isEnabled = true;
  readonly #engine: Engine;
  readonly #node: ShardNode;
  readonly #shards: Shards;

  constructor({
    engine,
    node,
    shards,
  }: { readonly engine: Engine; readonly node: ShardNode; readonly shards: Shards }) {
    this.#engine = engine;
    this.#node = node;
    this.#shards = shards;
  }

  createPace(): Pace {
    return new Pace(this.#engine.account, "warming");
  }

  /** See `Rests.measureShortage`. */
  measureShortage(): boolean {
    return this.#engine.account.rests.measureShortage();
  }

  walk(slots: readonly SlotName[]): LedRecords {
    const engine = this.#engine;
    const walk = engine.walkHotRecords(slots.flatMap(({ table, slot }) => engine.slot(table, slot) ?? []));
    const keepLed = ({ space, position, records, count }: HotRecords): CountedSlot[] => {
      const [table, { slot }] = [space.table as TableId, space];
      const isLed = !space.isDropped && this.#shards.find(table, slot)?.role === "leader";
      if (!isLed) walk.spaces.delete(space);
      return isLed && count > 0 ? [{ table, slot, position, records, count }] : [];
    };
    return {
      get isDone() {
        return walk.isDone;
      },
      get share() {
        return walk.share;
      },
      get writtenShare() {
        return walk.writtenShare;
      },
      next: (maxBytes) => walk.next(maxBytes).flatMap(keepLed),
      reread({ table, slot, records }) {
        const space = engine.slot(table, slot);
        return space !== undefined && walk.spaces.has(space) ? keepLed(walk.reread(space, records)) : [];
      },
      leave({ table, slot }) {
        const space = engine.slot(table, slot);
        if (space !== undefined) walk.spaces.delete(space);
      },
    };
  }

  /** Offers a leader's records to this node's follower of their slot. See `WarmIntake.take`. */
  offer(offered: OfferedRecords): IntakeOutcome {
    const shard = this.#shards.find(offered.table, offered.slot);
    if (shard?.role !== "follower") return "unwanted";
    // Data that is ahead of the log or the commit index is being rolled back.
    if (shard.state.index > Math.min(shard.log.index, shard.commitIndex)) return "early";
    const isInLog = (position: LogPosition): boolean => this.#isInLog(shard, position);
    return this.#engine.warmIntake.take({ ...offered, space: shard.data.space, isInLog });
  }

  /** Counts received records that this node has not looked at. */
  noteSkipped(count: number): void {
    this.#engine.warmIntake.counts.skipped += count;
  }

  /** An entry that is no longer in memory counts as unknown. The leader's next position is newer, and so needs no disk read. */
  #isInLog({ state, log, data }: SlotShard, { term, index, crc }: LogPosition): boolean {
    const known = [state, data.space.flushed.applied].find((position) => position.index === index);
    if (known !== undefined) return term === known.term && crc === known.crc;
    let isSame = false;
    this.#node.log.reader.read(log, { from: index, to: index, endsAtMissing: "any" }, (entry) => {
      isSame = entry.crc === crc && log.termAt(index) === term;
      return false;
    });
    return isSame;
  }
}
