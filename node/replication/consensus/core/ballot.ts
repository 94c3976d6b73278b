/**
 * The votes of one round of an election, and what the candidate must fetch because of them. Pure.
 * Unlike in Raft, a longer log refuses no vote. The candidate fetches the best log of each slot from those who voted.
 */

import { assert } from "../../../base/assert.ts";
import type { NodeId } from "../../../meta/ids.ts";
import type { VoterLog } from "../../../wire/replication/consensus.ts";
import type { Electorate } from "./electorate.ts";

/** The logs of those who have voted, the candidate first. */
export type Votes = ReadonlyMap<NodeId, readonly VoterLog[]>;

export interface BestLog extends VoterLog {
  readonly node: NodeId;
}

/**
 * While a table becomes consistent, only its former leader is sure to have all acknowledged writes. So its vote is needed, unless
 * the logs show that an elected leader has taken those writes over. After a failover, the successor's vote is needed in its place.
 * With `minInSyncReplicas`, the votes must also include one of the replicas that have each acknowledged write.
 * @param isSuspect the candidate's machine has gone down before a sync, so its own log proves nothing.
 */
export function isWon(electorate: Electorate, votes: Votes, isSuspect = false): boolean {
  const { voters, majority, mark, leader, term, minInSync } = electorate;
  if (votes.size < majority) return false;
  if (mark !== "joining" || findBestLogs(votes).every(({ last }) => last.term >= term)) return true;
  if (leader !== undefined && !votes.has(leader)) return false;
  return minInSync === 0 || voters.length - votes.size + Number(isSuspect) <= minInSync;
}

/** For each slot the highest {term, index}. Of equal logs it is the candidate's. */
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

/** Whether a better log no longer reaches back to the end of the candidate's. */
export function needsSnapshot(votes: Votes, self: NodeId): boolean {
  const own = votes.get(self) ?? [];
  return findBestLogs(votes).some((best, i) => best.node !== self && best.firstIndex > (own[i]?.last.index ?? 0) + 1);
}
