import * as fc from "fast-check";
import { expect, test } from "vitest";
import { replicaId, tableId } from "../../../../node/meta/ids.ts";
import type { SlotAssignment, Topology } from "../../../../node/meta/topology/topology.ts";
import { type ElectedLeader, ElectedTopology } from "../../../../node/replication/consensus/elected-topology.ts";
import { nodeIdOf, topologyArbitrary } from "../../../support/topology-arbitrary.ts";

const TABLE = tableId(1);
const SLOTS = [0, 1, 2, 3];
const empty = (await fc.sample(topologyArbitrary(), { numRuns: 1, seed: 5 }))[0] as Topology;

function slotOf(term: number, leader: number): SlotAssignment {
  const replicas = [0, 1, 2].map((number) => ({ id: replicaId(number + 1), node: nodeIdOf(number) }));
  return { term, leader, replicas, consensus: "on" };
}

const change = fc.record({
  isElection: fc.boolean(),
  slot: fc.constantFrom(...SLOTS),
  term: fc.integer({ min: 1, max: 4 }),
  leader: fc.nat(2),
});

test("routing uses a slot's elected leader unless the manager's topology has a later term", async () => {
  await fc.assert(
    fc.property(fc.array(change), async (changes) => {
      let slots = SLOTS.map(() => slotOf(1, 0));
      let base: Topology = { ...empty, tables: new Map(), assignments: new Map([[TABLE, slots]]) };
      const routes = new ElectedTopology({ isConfirmed: true, current: () => base, onChange: () => () => {} });
      const elected = new Map<number, ElectedLeader>();
      const read = () => routes.current()?.assignments.get(TABLE) ?? [];
      for (const { isElection, slot, term, leader } of changes) {
        const before = read();
        if (isElection) {
          elected.set(slot, { node: nodeIdOf(leader), term });
          routes.note({ table: TABLE, slot }, { node: nodeIdOf(leader), term });
        } else {
          slots = slots.with(slot, slotOf(term, leader));
          base = { ...base, assignments: new Map([[TABLE, slots]]) };
        }
        await Promise.resolve();
        const leaderOf = (one: SlotAssignment) => ({ node: one.replicas[one.leader]?.node, term: one.term });
        const wanted = slots.map((one, at) =>
          (elected.get(at)?.term ?? 0) >= one.term ? elected.get(at) : leaderOf(one),
        );
        expect(read().map(leaderOf)).toEqual(wanted);
        expect(SLOTS.filter((at) => at !== slot && read()[at] !== before[at])).toEqual([]);
      }
    }),
  );
});
