/**
 * Switches a slot to an incoming generation. The switch is written to the log first, and then to the database.
 * If the log write fails, nothing has changed. If the database write fails, the node exits, and recovery undoes the switch.
 */

import { assert } from "../../base/assert.ts";
import { nextTurn } from "../../base/clock.ts";
import { OperatingError } from "../../base/errors.ts";
import type { Engine } from "../../engine/engine.ts";
import type { SlotRecord } from "../../engine/format/slot-record.ts";
import type { SlotSpace } from "../../engine/slot-space.ts";
import type { Store } from "../../engine/store/store.ts";
import type { DiskRoom } from "../disk/room.ts";
import type { LogPosition } from "../replica/replica-log.ts";
import type { ShardNode } from "../shard-node.ts";
import type { Shards } from "../shards.ts";
import type { SlotShard } from "../slot-shard.ts";

export interface SlotCopiesDeps {
  readonly engine: Engine;
  readonly store: Store;
  readonly node: ShardNode;
  readonly shards: Shards;
  readonly room: DiskRoom;
}

export interface SlotSwitch {
  /** The slot's new record, which names the incoming generation. The log continues after `record.applied`. */
  readonly record: SlotRecord;
  /** Called synchronously just before the position is appended to the log. It may throw to prevent the switch. */
  readonly beforeLogging?: () => void;
  /** Called once the switch is in the log. From then on, the generation must not be discarded. */
  readonly onLogged: () => void;
}

/**
 * Switches the slot to the generation in `change.record`. The slot must not be ready to serve.
 * @throws OperatingError StoreFull, or SnapshotRefused if the log cannot be written.
 */
export async function switchSlot(shard: SlotShard, change: SlotSwitch, deps: SlotCopiesDeps): Promise<void> {
  const { engine, node } = deps;
  const { record } = change;
  const space = spaceOf(engine, shard);
  await shard.whileIdle(async () => {
    let isLogged = false;
    try {
      await engine.adopt(space, record, async () => {
        await endTurns(deps);
        change.beforeLogging?.();
        await logPosition(shard, { ...record.applied, replacedCrc: space.flushed.applied.crc }, deps);
        isLogged = true;
        change.onLogged();
      });
    } catch (error) {
      if (isLogged) node.deps.fatal(error);
      throw error;
    }
    shard.resetState({ ...record.applied, nowMs: record.nowMs });
  });
}

export function spaceOf(engine: Engine, shard: SlotShard): SlotSpace {
  const space = engine.slot(shard.table, shard.slot);
  assert(space !== undefined, "a replica's slot is open");
  return space;
}

async function logPosition(
  { log }: SlotShard,
  position: LogPosition & { readonly replacedCrc: number },
  deps: SlotCopiesDeps,
): Promise<void> {
  const { writer, syncer, receipts } = deps.node.log;
  if (!(await receipts.admitCopy(log)))
    throw new OperatingError("SnapshotRefused", "cannot create a file in the binlog's directory; retrying");
  writer.appendPosition(log, log.replica, position);
  await endTurns(deps);
  // Check the log's position to learn whether the record was written, because a failed write rolls that position back.
  // Checking for a turn's error would be unreliable: the error may come from a different turn.
  if (log.index !== position.index || log.crc !== position.crc) {
    throw new OperatingError("SnapshotRefused", "cannot write the snapshot's position to the binlog; retrying");
  }
  await syncer.sync();
}

async function endTurns({ node, shards }: SlotCopiesDeps): Promise<void> {
  while (node.log.writer.hasUnwritten) {
    shards.requestEnd();
    await nextTurn();
  }
}
