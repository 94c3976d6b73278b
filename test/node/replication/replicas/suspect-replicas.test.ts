import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { replicaId } from "../../../../node/meta/ids.ts";
import { type SetMark, withSetMark } from "../../../../node/meta/topology/in-sync-set.ts";
import { wantedReplicas } from "../../../../node/replication/core/replica-roles.ts";
import { SuspectReplicas, type SuspectReplicasDeps } from "../../../../node/replication/replicas/suspect-replicas.ts";
import type { ReplicaLog } from "../../../../node/shard/replica/replica-log.ts";
import { ScriptedTopology, topologyWith } from "../../../support/nodes/scripted-topology.ts";
import { TABLE } from "../../../support/storage/test-log.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const SELF = nodeIdOf(1);
/** A leader of term 4 has crashed, and the managers have given it term 5. */
const RESTART = {
  leaderBefore: 0,
  markBefore: "member" as SetMark,
  lastTerm: 4,
  term: 5,
  isConfirmed: true,
  isRestored: false,
};

function topologyOf(term: number, leader: number, mark: SetMark) {
  const replicas = [
    withSetMark({ id: replicaId(1), node: SELF }, mark),
    withSetMark({ id: replicaId(2), node: nodeIdOf(2) }, mark),
  ];
  return topologyWith({ assignments: new Map([[TABLE, [{ term, leader, replicas }]]]) });
}

test.each<[string, Partial<typeof RESTART>, boolean]>([
  ["it has an entry of its own term, and no other leader was named since", {}, false],
  ["it was a follower", { leaderBefore: 1 }, true],
  ["it led before the slot had set members", { markBefore: "out" }, true],
  ["its log lacks the entry that opened its term", { lastTerm: 3, term: 4 }, true],
  ["another replica may have led since", { term: 6 }, true],
  ["no manager has confirmed the topology", { isConfirmed: false }, true],
  ["its volume was restored", { isRestored: true }, true],
])(
  "after an unclean stop, a candidate may have lost writes unless it is their last leader: %s",
  (_, change, isSuspect) => {
    const { leaderBefore, markBefore, lastTerm, term, isConfirmed, isRestored } = { ...RESTART, ...change };
    const source = Object.assign(new ScriptedTopology(topologyOf(term, 0, "member")), { isConfirmed });
    const suspects = new SuspectReplicas({
      self: SELF,
      source,
      host: { history: { isRestored } },
      manager: { keptAtStart: topologyOf(4, leaderBefore, markBefore) },
      syncMark: { isSuspect: true },
    } as unknown as SuspectReplicasDeps);
    const wanted = present(wantedReplicas(source.value, SELF)[0], "the replica");
    expect(suspects.hasCandidate(wanted, { last: { term: lastTerm } } as ReplicaLog)).toBe(isSuspect);
    expect(suspects.list()).toEqual([wanted.replica]);
  },
);
