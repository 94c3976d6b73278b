import * as fc from "fast-check";
import { expect, it } from "vitest";
import { RouteTable } from "../../../../node/calls/core/route.ts";
import type { TableId } from "../../../../node/meta/ids.ts";
import type { SlotAssignment, Topology, TopologyNode } from "../../../../node/meta/topology/topology.ts";
import { nodeIdOf, topologyArbitrary } from "../../../support/topology-arbitrary.ts";

const SELF = nodeIdOf(1);

function leaderOf(topology: Topology, table: TableId, slot: number): TopologyNode | undefined {
  const assignment = topology.assignments.get(table)?.[slot];
  const replica = assignment?.replicas[assignment.leader];
  return replica && topology.nodes.get(replica.node);
}

function withRouting(topology: Topology, clientRouting: "Forward" | "Redirect"): Topology {
  const tables = new Map([...topology.tables].map(([id, table]) => [id, { ...table, clientRouting }]));
  return { ...topology, tables };
}

it("each slot is routed to its leader, by forwarding or redirecting as its table specifies", async () => {
  await fc.assert(
    fc.property(topologyArbitrary(), fc.constantFrom("Forward" as const, "Redirect" as const), (any, clientRouting) => {
      const topology = withRouting(any, clientRouting);
      const routes = new RouteTable(topology, SELF);
      for (const [table, slots] of topology.assignments) {
        for (let slot = 0; slot < slots.length; slot++) {
          const leader = leaderOf(topology, table, slot);
          const route = routes.find(table, slot);
          if (leader === undefined) expect(route).toEqual({ kind: "noLeader" });
          else if (leader.id === SELF) expect(route).toEqual({ kind: "local" });
          else if (clientRouting === "Redirect") expect(route).toEqual({ kind: "redirect", node: leader });
          else expect(route).toEqual({ kind: "forward", node: leader.id });
        }
        expect(routes.find(table, slots.length)).toEqual({ kind: "noSlot" });
      }
    }),
  );
});

it("the routes list each leader of a table once, and report whether any slot has no leader", async () => {
  await fc.assert(
    fc.property(topologyArbitrary(), (topology) => {
      const routes = new RouteTable(topology, SELF);
      for (const [table, slots] of topology.assignments) {
        const leaders = slots.map((_, slot) => leaderOf(topology, table, slot)?.id);
        const named = [...routes.leaders(table)];
        expect(new Set(named).size).toBe(named.length);
        expect(new Set(named)).toEqual(new Set(leaders.filter((node) => node !== undefined)));
        const isHeld = (slot: number) => (slots[slot]?.replicas.length ?? 0) > 0;
        expect(routes.hasLeaderless(table)).toBe(leaders.some((node, slot) => node === undefined && isHeld(slot)));
      }
    }),
  );
});

it("routes that are updated from an earlier topology equal routes that are built from scratch", async () => {
  const changes = fc.record({ slots: fc.array(fc.nat(7)), isMoved: fc.boolean(), isRedirecting: fc.boolean() });
  await fc.assert(
    fc.property(topologyArbitrary(), changes, (any, { slots, isMoved, isRedirecting }) => {
      const before = withRouting(any, "Redirect");
      const change = (slot: SlotAssignment, index: number) =>
        slots.includes(index) ? { ...slot, leader: slot.leader === 0 ? slot.replicas.length - 1 : 0 } : slot;
      const now: Topology = {
        ...(isRedirecting ? before : withRouting(before, "Forward")),
        nodes: new Map([...before.nodes].map(([id, node]) => [id, isMoved ? { ...node, announcePort: 1 } : node])),
        assignments: new Map([...before.assignments].map(([table, all]) => [table, all.map(change)])),
      };
      const [fresh, updated] = [new RouteTable(now, SELF), new RouteTable(now, SELF, new RouteTable(before, SELF))];
      for (const [table, all] of now.assignments) {
        for (const slot of all.keys()) expect(updated.find(table, slot)).toEqual(fresh.find(table, slot));
      }
    }),
  );
});
