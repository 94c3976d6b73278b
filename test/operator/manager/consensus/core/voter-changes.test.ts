import { expect, test } from "vitest";
import { present } from "../../../../../node/base/assert.ts";
import { REPLICA_ELECTED, REPLICA_IN_SYNC, REPLICA_SETTLED } from "../../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../../node/meta/ids.ts";
import type { Replica } from "../../../../../node/meta/topology/topology.ts";
import { describeFinding } from "../../../../../operator/diagnosis/finding.ts";
import { findConsensusFaults } from "../../../../../operator/manager/consensus/core/consensus-findings.ts";
import { planVoters } from "../../../../../operator/manager/consensus/core/voter-changes.ts";
import { trackAges, VoterGate } from "../../../../../operator/manager/consensus/core/voter-gate.ts";
import { planState } from "../../../../../operator/manager/core/plan.ts";
import { recordStart } from "../../../../../operator/manager/core/registration.ts";
import { changeSlots, findSlots } from "../../../../../operator/manager/core/slot-changes.ts";
import type { FailoverView } from "../../../../../operator/manager/failover/core/failover.ts";
import { clusterWith, planContext, registerRequest, withTable } from "../../../../support/managers/cluster-states.ts";
import { nodeIdOf } from "../../../../support/topology-arbitrary.ts";

const EPOCH = 7;

/**
 * Builds a slot with one replica for each letter. The first replica is the leader.
 * The letters are the initials of voter, learner, down, suspect and retired.
 */
function arrange(letters: string, { elected = REPLICA_SETTLED, keptEpoch = EPOCH, term = 1 } = {}) {
  const nodes = [...letters].map((_, number) => nodeIdOf(number));
  const letterOf = (node: NodeId) => letters[nodes.indexOf(node)];
  const spec = { slots: 1, replicas: letters.length, consistency: "Consistent" } as const;
  const placed = planState(withTable(clusterWith(nodes.map(() => "")), "t", spec), planContext());
  let state = changeSlots(
    { ...placed, epoch: EPOCH },
    findSlots(placed, () => true),
    ({ slot }) => ({
      ...slot,
      replicas: slot.replicas.map((one): Replica => (letterOf(one.node) === "l" ? { ...one, isLearner: true } : one)),
    }),
  );
  if (letters.includes("r"))
    state = recordStart(state, registerRequest(letters.indexOf("r"), { nodeId: nodeIdOf(99) }));
  const { replicas } = present(findSlots(state, () => true)[0], "a slot").slot;
  const isSuspect = ({ node }: Replica) => letterOf(node) === "s";
  const suspectReplicas = new Set(replicas.filter(isSuspect).map(({ id }) => id));
  const view: FailoverView = {
    nowMs: 0,
    isAlive: (node) => !["d", "r"].includes(letterOf(node) ?? ""),
    isAbsent: () => false,
    isSuspect,
    grantedUntilMs: () => 0,
    reportOf: () => ({ lastHeardMs: 0, readySinceMs: 0, peers: [], keptEpoch, promises: new Map(), suspectReplicas }),
    positionOf: (id) => ({ term, index: 5, state: REPLICA_IN_SYNC, ...(id === replicas[0]?.id && { elected }) }),
  };
  const next = planVoters(state, new VoterGate(state, trackAges(new Map(), state, 0), view), view);
  const after = findSlots(next, () => true).flatMap(({ slot }) => slot.replicas);
  const shown = after.map(({ node, isLearner }) => (isLearner ? "l" : letterOf(node)?.replace("l", "v"))).join("");
  return {
    shown,
    notes: [...state.tables.values()]
      .flatMap((record) => findConsensusFaults(state, record, view))
      .map(describeFinding),
  };
}

test.each([
  ["vll", "vvl"],
  ["vvvsrl", "vvvsl"],
  ["vvsl", "vvll"],
  ["vvdl", "vvdv"],
  ["vdr", "vdr"],
  ["dvvl", "dvvl"],
  ["svv", "svv"],
])("each epoch changes at most one voter of a slot: replica roles %s become %s", (before, after) => {
  expect(arrange(before).shown).toBe(after);
});

test.each([
  ["has not completed its previous change of voters", { elected: REPLICA_ELECTED }],
  ["has not persisted the current voters", { keptEpoch: EPOCH - 1 }],
  ["has persisted an epoch that the manager does not know", { keptEpoch: EPOCH + 1 }],
  ["leads in a term that the manager has not recorded", { term: 2 }],
])("no voter changes while the leader %s", (_, leader) => {
  expect(arrange("vvl", leader).shown).toBe("vvl");
});

test.each([
  ["dvr", /\(down: demo-nodes-0; retired: demo-nodes-2\)\. Bring .* `pika failover demo-nodes-0 --accept-data-loss`/],
  ["rvs", new RegExp(`old volume: demo-nodes-2; retired: demo-nodes-0\\)\\. Run \`pika failover ${nodeIdOf(0)} `)],
  ["ddd", /\. Bring those nodes back$/],
])("a slot without a majority of usable voters gets a note with the remedy (voter states: %s)", (letters, note) => {
  expect(arrange(letters).notes).toEqual([expect.stringMatching(note)]);
});
