/** The mutants of synchronous tables (../mutants.ts). */

import type { Mutant } from "../mutants.ts";
import { RESTORE_MUTANTS } from "./restore-mutants.ts";

const SYNC_SLOT = "node/replication/in-sync/sync-slot.ts";
const SYNC_GROUP = "node/replication/in-sync/sync-group.ts";
const SET_CHANGES = "operator/manager/in-sync/core/set-changes.ts";
const COMPLETE_FOLLOWERS = "operator/manager/failover/core/complete-followers.ts";
const UNSAFE = /^(incomplete member|unsafe leader|lost write|vanished read)/;

export const SYNCHRONOUS_MUTANTS: Readonly<Record<string, Mutant>> = {
  "reply-before-follower": {
    file: SYNC_SLOT,
    edits: [["if (!follower.has(index)) return false;", ";"]],
    foundBy: UNSAFE,
    story: "synchronous/leaderFails",
  },
  "reply-before-sync": {
    file: SYNC_GROUP,
    edits: [["replies.advance(this.#syncedTurn)", "replies.advance()"]],
    foundBy: /^unsynced write/,
    story: "synchronous/lateLeader",
  },
  "trust-requested-drop": {
    file: "node/replication/in-sync/set-changes.ts",
    edits: [
      [
        "drops.push([table, number, term, follower.id, reason]);",
        "{ drops.push([table, number, term, follower.id, reason]); slot.followers = slot.followers.filter((one) => one !== follower); }",
      ],
    ],
    foundBy: UNSAFE,
    story: "synchronous/outThenDeath",
  },
  "promote-out-follower": {
    file: COMPLETE_FOLLOWERS,
    edits: [["(one.isSetMember || hasLastLog(one))", "one.awaitedEpoch === undefined"]],
    foundBy: UNSAFE,
    story: "synchronous/outThenDeath",
  },
  "promote-awaited-follower": {
    file: COMPLETE_FOLLOWERS,
    edits: [["(one.isSetMember || hasLastLog(one))", "(one.isSetMember || one.awaitedEpoch !== undefined)"]],
    foundBy: UNSAFE,
    story: "synchronous/outThenDeath",
  },
  "promote-any-after-retirement": {
    file: "operator/manager/core/plan.ts",
    edits: [["(observed.listComplete?.(slot) ?? listCompleteMembers(slot, observed))", "slot.replicas"]],
    foundBy: UNSAFE,
    story: "synchronous/outThenDeath",
  },
  "drop-from-old-term": {
    file: SET_CHANGES,
    edits: [["slot?.term !== term ||", "slot === undefined ||"]],
    foundBy: /^needless drop/,
    story: "synchronous/staleRequests",
  },
  "join-from-old-epoch": {
    file: SET_CHANGES,
    edits: [["found?.replica.awaitedEpoch === epoch", "found?.replica.awaitedEpoch !== undefined"]],
    foundBy: UNSAFE,
    story: "synchronous/staleRequests",
  },
  "lead-as-suspect-follower": {
    file: "operator/manager/in-sync/core/promotion.ts",
    edits: [["isIntact(replica, observed) &&", "observed.isAlive(replica.node) &&"]],
    also: {
      file: "node/replication/core/candidacy.ts",
      edits: [["isSetMember === true && !isSuspect", "isSetMember === true"]],
    },
    foundBy: UNSAFE,
    story: "synchronous/lateLeader",
  },
  "lead-as-former-leader": {
    file: "node/replication/replicas/suspect-replicas.ts",
    edits: [
      [" && before?.term === last.term", ""],
      [" && term <= last.term + 1", ""],
    ],
    foundBy: UNSAFE,
    story: "synchronous/unsyncedSuccessor",
  },
  "lead-restored-as-suspect": {
    file: "node/replication/leadership/candidacies.ts",
    edits: [["isRestored: this.#deps.isRestored(log.replica),", ""]],
    foundBy: UNSAFE,
    story: "synchronous/restoredVolume",
  },
  "admit-restored-without-manager": {
    file: "node/member/manager-agent.ts",
    edits: [["this.isConfirmed || !this.#deps.report.isRestored?.()", "true"]],
    foundBy: UNSAFE,
    story: "synchronous/restoredVolume",
  },
  "drop-before-sync": {
    file: "node/replication/in-sync/set-changes.ts",
    edits: [[" && slot.isInheritanceSynced", ""]],
    foundBy: /^unsynced write/,
    story: "synchronous/unsyncedSuccessor",
  },
  "omit-term-noop": {
    file: SYNC_GROUP,
    edits: [["slot.log.openTerm(undefined);", ";"]],
    foundBy: /^unopened term/,
    story: "synchronous/idleFailover",
  },
  "confirm-slot-by-slot": {
    file: "node/replication/in-sync/sync-leaders.ts",
    edits: [
      ["{ table, others, isTogether }: Wanted", "{ table, slot, others, isTogether }: Wanted"],
      ["isTogether ? ", "isTogether ? [table, slot].join() : false ? "],
    ],
    foundBy: /^early transaction/,
    story: "synchronous/transactionBehindCut",
  },
  "read-past-gate": {
    file: SYNC_SLOT,
    edits: [["this.#deps.leaderships.noteExposure();", ";"]],
    foundBy: /^(incomplete member|unsynced write|vanished read)/,
    story: "synchronous/leaderFails",
  },
  "publish-past-gate": {
    file: "node/calls/scheduling/turn.ts",
    edits: [["lapse ? lapse.gate.holdForCommit(scope, settle) : settle(error)", "settle(error)"]],
    foundBy: /^early message/,
    story: "cuts",
  },
  "grant-isolated-leaders-drop": {
    file: SET_CHANGES,
    edits: [["found.replica.isSetMember && !mayDrop(found.replica.node, reason)", "false"]],
    foundBy: /^late/,
    story: "synchronous/leaderLosesLinks",
  },
  ...RESTORE_MUTANTS,
  "keep-restored-marks": {
    file: "operator/manager/recovery/core/adopt-sets.ts",
    edits: [["hasGoneOn(leader) ? ours : theirs", "true ? ours : theirs"]],
    foundBy: UNSAFE,
    story: "synchronous/restoredMetadata",
  },
};
