/**
 * The votes of one round of an election, and what the candidate must fetch because of them. Pure.
 * Unlike in Raft, a longer log refuses no vote. The candidate fetches the best log of each slot from those who voted.
 */

import { assert } from "../../../base/assert.ts";
import type { NodeId } from "../../../meta/ids.ts";
import type { VoterLog } from "../../../wire/replication/consensus.ts";
import type { Electorate } from "./electorate.ts";

/** The log positions of each node that has voted. The candidate is first. */
export type Votes = ReadonlyMap<NodeId, readonly VoterLog[]>;

export interface BestLog extends VoterLog {
  readonly node: NodeId;
}

/**
 * Whether the votes elect the candidate. A majority is normally enough.
 * Two more rules apply while a table is becoming consistent, until the logs show that an elected leader has taken over:
 * - The former leader must vote, because only it is sure to have all acknowledged writes. After a failover, its successor must.
 * - With `minInSyncReplicas`, enough replicas must vote that each acknowledged write is on at least one of them.
 * @param isSuspect the candidate's machine went down before a sync, so its own log may lack acknowledged writes.
 */
export function isWon(electorate: Electorate, votes: Votes, isSuspect = false): boolean {
  const { voters, majority, mark, leader, term, minInSync } = electorate;
  if (votes.size < majority) return false;
  if (mark !== "joining" || findBestLogs(votes).every(({ last }) => last.term >= term)) return true;
  if (leader !== undefined && !votes.has(leader)) return false;
  return minInSync === 0 || voters.length - votes.size + Number(isSuspect) <= minInSync;
}

/** Returns, for each slot, the log with the highest {term, index}. The candidate's log wins a tie. */
export function findBestLogs(votes: Votes): BestLog[] {
  const best: BestLog[] = [];
  for (const [node, logs] of votes) {
    assert(best.length === 0 || best.length === logs.length, "only votes with a log for every slot are counted");
    for (const [i, log] of logs.entries()) {
      const known = best[i]?.last;
      const isBetter =
        known === undefined ||
        log.last.term > known.term ||
        (log.last.term === known.term && log.last.index > known.index);
      if (isBetter) best[i] = { ...log, node };
    }
  }
  return best;
}

/** Whether the candidate would need a snapshot, because the best log of some slot starts after the end of the candidate's log. */
export function needsSnapshot(votes: Votes, self: NodeId): boolean {
  const own = votes.get(self) ?? [];
  return findBestLogs(votes).some((best, i) => best.node !== self && best.firstIndex > (own[i]?.last.index ?? 0) + 1);
}
