import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { replicaId, type TableId, tableId } from "../../../../node/meta/ids.ts";
import type { Topology } from "../../../../node/meta/topology/topology.ts";
import {
  deletedTables,
  heedPromise,
  type PresentReplica,
  planRoles,
  type WantedReplica,
  wantedReplicas,
} from "../../../../node/replication/core/replica-roles.ts";
import { nodeIdOf, topologyArbitrary } from "../../../support/topology-arbitrary.ts";

const TABLE = tableId(1);
const SELF = nodeIdOf(1);
const OTHER = nodeIdOf(2);

function wanted(term: number, leader: "self" | "other" | "none", replica = 7): WantedReplica {
  const own = { id: replicaId(replica), node: SELF };
  const other = { id: replicaId(99), node: OTHER };
  const leaders = { self: own, other, none: undefined };
  return {
    table: TABLE,
    slot: 0,
    replica: own.id,
    term,
    leader: leaders[leader],
    successor: undefined,
    minInSyncReplicas: 0,
    acceptsLoss: false,
    synchrony: undefined,
    hasSetMembers: false,
    isSetMember: false,
    isConfirming: false,
    isTogether: false,
    others: [other],
  };
}

function present(term: number, role: PresentReplica["role"], replica = 7): PresentReplica {
  return { table: TABLE, slot: 0, replica: replicaId(replica), role, term };
}

function planAll(
  wants: readonly WantedReplica[],
  has: readonly PresentReplica[],
  { isConfirmed = true, raised = 0 }: { isConfirmed?: boolean; raised?: number } = {},
) {
  const find = (table: TableId, slot: number) => has.find((one) => one.table === table && one.slot === slot);
  return planRoles(wants, find, { all: has, isConfirmed, raisedTerm: () => (raised === 0 ? undefined : raised) });
}

function plan(wants: readonly WantedReplica[], has: readonly PresentReplica[], isConfirmed = true) {
  const { drop, create, lead, follow } = planAll(wants, has, { isConfirmed });
  return { drop: drop.length, create: create.length, lead: lead.length, follow: follow.length };
}

describe("a table that is missing from the topology", () => {
  const deletedOf = (history?: Topology["history"]) => {
    const isDeleted = deletedTables({ tables: new Map([[tableId(9), "a table"]]), history });
    return [4, 5, 8, 9, 10].filter((id) => isDeleted(tableId(id)));
  };

  it("counts as deleted if a table with a higher id exists", () => {
    expect(deletedOf()).toEqual([4, 5, 8]);
    expect(deletedOf({ epochs: [], tables: [], nextTable: 10 })).toEqual([4, 5, 8]);
  });

  it("does not count as deleted if its id was skipped when the metadata were restored from a backup", () => {
    expect(deletedOf({ epochs: [], tables: [[5, 8]], nextTable: 10 })).toEqual([4]);
  });
});

describe("the role planner", () => {
  it.each([
    ["creates a missing replica as leader", wanted(1, "self"), undefined, { drop: 0, create: 1, lead: 1, follow: 0 }],
    [
      "creates a missing replica as follower",
      wanted(1, "other"),
      undefined,
      { drop: 0, create: 1, lead: 0, follow: 1 },
    ],
    [
      "leaves a leader alone if its term is unchanged",
      wanted(3, "self"),
      present(3, "leader"),
      { drop: 0, create: 0, lead: 0, follow: 0 },
    ],
    [
      "moves a leader to a new term",
      wanted(4, "self"),
      present(3, "leader"),
      { drop: 0, create: 0, lead: 1, follow: 0 },
    ],
    ["promotes a follower", wanted(4, "self"), present(3, "follower"), { drop: 0, create: 0, lead: 1, follow: 0 }],
    [
      "demotes a leader when another node is assigned to lead",
      wanted(4, "other"),
      present(3, "leader"),
      { drop: 0, create: 0, lead: 0, follow: 1 },
    ],
    [
      "demotes a leader when the slot has no assigned leader",
      wanted(4, "none"),
      present(3, "leader"),
      { drop: 0, create: 0, lead: 0, follow: 1 },
    ],
    [
      "does not let a restarted replica lead in the same term again",
      wanted(3, "self"),
      present(3, "recovering"),
      { drop: 0, create: 0, lead: 0, follow: 1 },
    ],
    [
      "does not let a replica lead in an outdated term",
      wanted(2, "self"),
      present(3, "follower"),
      { drop: 0, create: 0, lead: 0, follow: 1 },
    ],
    [
      "drops and recreates a replica whose id has changed",
      wanted(4, "self", 8),
      present(3, "leader"),
      { drop: 1, create: 1, lead: 1, follow: 0 },
    ],
  ])("%s", (_what, want, has, expected) => {
    expect(plan([want], has === undefined ? [] : [has])).toEqual(expected);
  });

  it("drops an unassigned replica only if a manager has confirmed the topology", () => {
    expect(plan([], [present(3, "follower")])).toEqual({ drop: 1, create: 0, lead: 0, follow: 0 });
    expect(plan([], [present(3, "follower")], false)).toEqual({ drop: 0, create: 0, lead: 0, follow: 0 });
    expect(plan([wanted(4, "self", 8)], [present(3, "leader")], false)).toEqual({
      drop: 0,
      create: 0,
      lead: 0,
      follow: 0,
    });
  });

  it("lets a replica follow, but not lead, while the topology is unconfirmed", () => {
    expect(plan([wanted(4, "self")], [present(3, "recovering")], false)).toEqual({
      drop: 0,
      create: 0,
      lead: 0,
      follow: 0,
    });
    expect(plan([wanted(4, "other")], [present(3, "recovering")], false)).toEqual({
      drop: 0,
      create: 0,
      lead: 0,
      follow: 1,
    });
  });

  it("lets a restarted leader choose a new term without a manager, and lead once all replicas have voted for it", () => {
    const has = [present(3, "recovering")];
    expect(planAll([wanted(3, "self")], has, { isConfirmed: false }).raise).toEqual([wanted(3, "self")]);
    expect(planAll([wanted(3, "self")], has, { isConfirmed: true }).raise).toEqual([]);
    expect(planAll([wanted(3, "other")], has, { isConfirmed: false }).raise).toEqual([]);
    expect(planAll([wanted(3, "self")], [present(4, "leader")], { isConfirmed: false }).raise).toEqual([]);
    const raised = planAll([wanted(3, "self")], [present(4, "recovering")], { isConfirmed: false, raised: 4 });
    expect(raised).toMatchObject({ raise: [], lead: [], leadRaised: [wanted(4, "self")] });
    // If the manager confirms a term that is no higher than the voted one, the replica leads in the voted term.
    expect(
      planAll([wanted(4, "self")], [present(4, "recovering")], { isConfirmed: true, raised: 4 }).leadRaised,
    ).toEqual([wanted(4, "self")]);
    // The voted term is not used if the replica has seen a higher term since, or if the topology assigns a higher one.
    expect(
      planAll([wanted(3, "self")], [present(5, "recovering")], { isConfirmed: false, raised: 4 }).leadRaised,
    ).toEqual([]);
    expect(
      planAll([wanted(5, "self")], [present(4, "recovering")], { isConfirmed: true, raised: 4 }).leadRaised,
    ).toEqual([]);
    expect(planAll([wanted(5, "self")], [present(4, "recovering")], { isConfirmed: true, raised: 4 }).lead).toEqual([
      wanted(5, "self"),
    ]);
  });

  it("prefers a stored vote to the topology if the vote has a newer term and names a replica of the slot", () => {
    const [own, other] = [replicaId(7), replicaId(99)];
    expect(heedPromise(wanted(3, "self"), SELF, undefined)).toEqual(wanted(3, "self"));
    expect(heedPromise(wanted(3, "self"), SELF, { term: 4, vote: other })).toEqual(wanted(4, "other"));
    expect(heedPromise(wanted(3, "other"), SELF, { term: 4, vote: own })).toEqual(wanted(4, "self"));
    expect(heedPromise(wanted(4, "self"), SELF, { term: 4, vote: other })).toEqual(wanted(4, "self"));
    expect(heedPromise(wanted(3, "self"), SELF, { term: 4, vote: replicaId(55) })).toEqual(wanted(3, "self"));
  });

  it("never plans two leaders for a slot, or a leader in a term that the replica has already seen", async () => {
    await fc.assert(
      fc.property(topologyArbitrary(), fc.nat(), (topology, seenTerm) => {
        const ids = [...topology.assignments.values()].flat().flatMap(({ replicas }) => replicas.map(({ id }) => id));
        fc.pre(new Set(ids).size === ids.length);
        const leading = new Map<string, number>();
        for (const node of topology.nodes.keys()) {
          const wants = wantedReplicas(topology, node);
          const has = wants.map(({ table, slot, replica }) => ({
            table,
            slot,
            replica,
            role: "follower" as const,
            term: seenTerm,
          }));
          for (const { table, slot, term } of planAll(wants, has).lead) {
            expect(term).toBeGreaterThan(seenTerm);
            const key = `${table}/${slot}`;
            leading.set(key, (leading.get(key) ?? 0) + 1);
          }
        }
        for (const count of leading.values()) expect(count).toBe(1);
      }),
    );
  });
});
