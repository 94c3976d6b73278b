/**
 * A read on a replica that follows. It sees the state behind one entry of the log: entries are replayed between reads, and a
 * large one is built in a draft beside the slot. Whether that state is recent enough is for the caller to know.
 */

import type { Argv } from "../base/argv.ts";
import { BLOCK, type DataCommand } from "../commands/table/command.ts";
import { lookups } from "../datatypes/record.ts";
import { MISS } from "../engine/transaction.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import type { KeyspaceCounts } from "./keyspace-counts.ts";
import type { ShardNode } from "./shard-node.ts";
import type { SlotData } from "./slot-data.ts";

export interface FollowerRead {
  readonly command: DataCommand;
  readonly argv: Argv;
  readonly reply: ReplyWriter;
}

/**
 * Nothing is written unless it is `done`. After `miss` it may be made again once the data is `loaded()`. `refused`: it is
 * the leader's to answer, as a read in steps is, which the next entry would interrupt.
 */
export type FollowerOutcome = "done" | "miss" | "refused";

export function readOnFollower(
  node: ShardNode,
  slot: { readonly data: SlotData; readonly keyspace: KeyspaceCounts; nowMs(): number },
  { command, argv, reply }: FollowerRead,
): FollowerOutcome {
  const { data } = slot;
  const { stamp, deps, shortContext: context } = node;
  // The time is this node's and not that of the last entry, so a key expires here without a word from the leader.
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
  let outcome: FollowerOutcome;
  try {
    outcome = command.execute(context) === BLOCK ? "refused" : "done";
  } catch (thrown) {
    // A fault of the command comes again at the leader, which reports it.
    outcome = thrown === MISS ? "miss" : "refused";
  }
  if (outcome === "miss") data.rollbackMiss();
  else data.rollback();
  if (outcome !== "done") reply.rewind(mark);
  else if (command.countsLookups) node.countLookups(slot.keyspace);
  reply.end();
  return outcome;
}
