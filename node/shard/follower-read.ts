/**
 * A read on a follower. It always sees the state after a whole log entry: entries are replayed between reads, and a large entry
 * is built in a draft outside the slot. The caller decides whether that state is recent enough.
 */

import type { Argv } from "../base/argv.ts";
import { BLOCK, type DataCommand } from "../commands/table/command.ts";
import { lookups } from "../datatypes/record.ts";
import { MISS } from "../engine/transaction.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import type { KeyspaceCounts } from "./keyspace-counts.ts";
import type { ShardNode } from "./shard-node.ts";
import type { Miss, SlotData } from "./slot-data.ts";

export interface FollowerRead {
  readonly command: DataCommand;
  readonly argv: Argv;
  readonly reply: ReplyWriter;
}

/**
 * Only `done` writes a reply. After `refused`, the leader must answer.
 * For example, a read in steps is refused, because the next replayed entry would interrupt it.
 */
export type FollowerOutcome = "done" | "refused" | Miss;

export function readOnFollower(
  node: ShardNode,
  slot: { readonly data: SlotData; readonly keyspace: KeyspaceCounts; nowMs(): number },
  { command, argv, reply }: FollowerRead,
): FollowerOutcome {
  const { data } = slot;
  const { stamp, deps, shortContext: context } = node;
  // Use this node's time, not that of the last entry, so that keys expire here even if the leader sends nothing.
  stamp.nowMs = slot.nowMs();
  stamp.seed = command.isRandom ? deps.seeds.nextUint32() : 0;
  stamp.level = deps.level();
  stamp.mayMiss = true;
  data.begin(stamp);
  lookups.found = 0;
  lookups.absent = 0;
  context.argv = argv;
  context.reply = reply;
  context.tx = data.tx;
  context.tx.database = argv.database;
  const mark = reply.begin();
  const { expiredMs } = lookups;
  let outcome: FollowerOutcome;
  try {
    outcome = command.execute(context) === BLOCK ? "refused" : "done";
  } catch (thrown) {
    // Refuse on any other error. The command then fails again on the leader, which reports the error.
    outcome = thrown === MISS ? { loaded: data.rollbackMiss() } : "refused";
  }
  // No slot that this node leads needs a later time for a key that has expired on a follower (replica/leaderships.ts).
  lookups.expiredMs = expiredMs;
  if (typeof outcome === "string") data.rollback();
  if (outcome !== "done") reply.rewind(mark);
  else if (command.countsLookups) node.countLookups(slot.keyspace);
  reply.end();
  return outcome;
}
