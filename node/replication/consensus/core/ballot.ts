/**
 * Counts the votes of one round of an election, and finds the logs that the winner must fetch. Pure.
 * Unlike in Raft, a voter also votes for a candidate whose log is behind its own.
 * The winner then fetches each slot's most up-to-date log from the nodes that voted for it.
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
 *
 * A table that is switching from asynchronous to consistent may have acknowledged writes that no majority has.
 * So more rules apply, until the logs show that an elected leader has taken over:
 * - The asynchronous leader must vote, because only it is sure to have all those writes.
 *   After a failover, that is the new leader.
 * - With `minInSyncReplicas` = w, at most w votes may be missing. Then every such write is on a node that has voted.
 * - With an in-sync set instead, all its members must vote if that leader is gone or suspect.
 * @param isSuspect whether the candidate's own log may have lost writes in a power cut.
 * It then counts as missing in the second rule.
 */
export function isWon(electorate: Electorate, votes: Votes, isSuspect = false): boolean {
  const { voters, majority, mark, leader, term, minInSync, setMembers } = electorate;
  if (votes.size < majority) return false;
  if (mark !== "joining" || findBestLogs(votes).every(({ last }) => last.term >= term)) return true;
  if (leader !== undefined && !votes.has(leader)) return false;
  // A suspect leader votes only for itself, and the candidate's vote is first.
  const hasWholeLog = leader !== undefined && !(isSuspect && votes.keys().next().value === leader);
  if (setMembers.length > 0) return hasWholeLog || setMembers.every((node) => votes.has(node));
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
