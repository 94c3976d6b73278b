import { expect, test } from "vitest";
import { findTakeovers } from "../../../../node/calls/core/takeovers.ts";
import { replicaId, tableId } from "../../../../node/meta/ids.ts";
import type { Bar } from "../../../../node/meta/lease-rules.ts";
import type { SlotAssignment, Topology } from "../../../../node/meta/topology/topology.ts";
import { topologyOf } from "../../../support/replication/peer-node.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const [A, B, C] = [nodeIdOf(1), nodeIdOf(2), nodeIdOf(3)];
const barred = { epoch: 5, isLifted: false };
const lifted = { epoch: 7, isLifted: true };

/** Returns a topology with one slot. Node A leads it in term 1, unless `slot` overrides that. */
function view(slot: Partial<SlotAssignment> = {}, bars: Record<string, Bar> = {}): Topology {
  const replicas = [A, B, C].map((node, i) => ({ id: replicaId(i + 1), node }));
  return {
    ...topologyOf([1, 2, 3].map((number) => ({ number, port: 1 }))),
    assignments: new Map([[tableId(1), [{ term: 1, leader: 0, replicas, ...slot }]]]),
    leases: { granters: [], sinceEpoch: 1, detectionMs: 2000, bars },
  };
}

const AT_B = { term: 2, leader: 1 };
test.each([
  ["a hand-over loses no writes", view(), view(AT_B), []],
  [
    "a hand-over loses no writes if the old leader's lease was revoked and restored earlier",
    view({}, { [A]: lifted }),
    view(AT_B, { [A]: lifted }),
    [],
  ],
  ["a hand-over loses no writes while a third node's lease is revoked", view(), view(AT_B, { [C]: barred }), []],
  ["an aborted hand-over loses no writes", view({ successor: replicaId(2) }), view({ term: 2 }), []],
  ["a revoked lease without a leader change loses no writes", view(), view({}, { [A]: barred }), []],
  ["a failover may lose writes", view({}, { [A]: barred }), view(AT_B, { [A]: barred }), [A]],
  [
    "a failover may lose writes even if the old leader's lease is already restored",
    view(),
    view(AT_B, { [A]: lifted }),
    [A],
  ],
  ["replacing a leader that has left the cluster may lose writes", view(), { ...view(AT_B), nodes: new Map() }, [A]],
  [
    "a hand-over and a failover in one topology update may lose writes",
    view(),
    view({ term: 3, leader: 2 }, { [B]: lifted }),
    [undefined],
  ],
  ["a restart of the leader may lose writes", view(), view({ term: 2 }), [undefined]],
])("findTakeovers concludes that %s", (_name, before, now, replaced) => {
  expect(findTakeovers(before, now, C).map((one) => one.replaced)).toStrictEqual(replaced);
});
