/**
 * Checks all topologies that the managers sent to nodes. Invariants:
 * - An epoch has one topology, whichever manager sends it.
 * - A replica id belongs to one slot and one node forever.
 * - A term of a slot has at most one leader, and only one run of that node's process leads in it.
 * - A slot's term never decreases from one epoch to the next.
 * A slot is checked only when it changes, because the recorded topologies share the objects of unchanged slots.
 */

import { encodeTopology } from "../../../node/meta/topology/codec.ts";
import { isSameSlot } from "../../../node/meta/topology/delta.ts";
import type { SlotAssignment, Topology } from "../../../node/meta/topology/topology.ts";

interface Recorded {
  readonly epoch: number;
  readonly slots: readonly SlotAssignment[];
}

export class History {
  /** For each epoch, the topology as JSON, without its managers and slot assignments. */
  readonly #documents = new Map<number, string>();
  /** For each table, its slot assignments in each recorded epoch, sorted by epoch. */
  readonly #tables = new Map<number, Recorded[]>();
  readonly #replicas = new Map<number, string>();
  readonly #leaders = new Map<string, number>();
  readonly #claims = new Map<string, string>();

  /**
   * Records that the node process `startId` leads a slot in a term.
   * Throws if another process has led that slot in that term, even another run of the same node.
   */
  claim(slotTerm: string, startId: string): void {
    expectSame(this.#claims, [slotTerm, startId], "one start leads in a term");
  }

  /**
   * Records a topology, and throws if it breaks an invariant.
   * @param checked a topology that has already passed this check. Slots that it shares with `topology` are cheaper to compare.
   */
  check(topology: Topology, checked?: Topology): void {
    const { epoch, assignments } = topology;
    const { managers: _, ...document } = encodeTopology({ ...topology, assignments: new Map() });
    const sizes = [...assignments].map(([table, { length }]) => `${table}:${length}`).sort();
    expectSame(this.#documents, [epoch, JSON.stringify([document, sizes])], "an epoch is one topology");
    for (const [table, slots] of assignments) {
      const records = this.#tables.get(table) ?? [];
      this.#tables.set(table, records);
      const recorded = records.findLast((one) => one.epoch === epoch)?.slots;
      if (recorded === undefined) {
        this.#record(table, { epoch, slots }, records);
        continue;
      }
      const before = checked?.assignments.get(table);
      const recordedBefore = checked && records.findLast((one) => one.epoch === checked.epoch)?.slots;
      slots.forEach((slot, index) => {
        if (slot === before?.[index] && recorded[index] === recordedBefore?.[index]) return;
        if (!isSameSlot(recorded[index], slot))
          throw new Error(`an epoch is one topology: ${epoch} has two assignments of ${table}/${index}`);
      });
    }
  }

  #record(table: number, { epoch, slots }: Recorded, records: Recorded[]): void {
    const at = records.findLastIndex((one) => one.epoch < epoch) + 1;
    const [earlier, later] = [records[at - 1], records[at]];
    const shared = slots.map((slot, index) => {
      const [before, after] = [earlier?.slots[index], later?.slots[index]];
      if (before !== undefined && isSameSlot(before, slot)) return before;
      const place = `${table}/${index}`;
      const { term, leader, replicas } = slot;
      for (const { id, node } of replicas)
        expectSame(this.#replicas, [id, `${place} ${node}`], "a replica has one place");
      const led = replicas[leader];
      if (led) expectSame(this.#leaders, [`${place} ${term}`, led.id], "a term has one leader");
      // The recorded terms never decrease, so it is enough to compare with the previous and the next recorded epoch.
      if (before !== undefined && before.term > term)
        throw new Error(`terms of ${place} go back: ${before.term} at ${earlier?.epoch}, ${term} at ${epoch}`);
      if (after !== undefined && after.term < term)
        throw new Error(`terms of ${place} go back: ${after.term} at ${later?.epoch}, ${term} at ${epoch}`);
      return slot;
    });
    records.splice(at, 0, { epoch, slots: shared });
  }
}

function expectSame<K, V>(map: Map<K, V>, [key, value]: readonly [K, V], rule: string): void {
  const before = map.get(key);
  if (before !== undefined && before !== value) throw new Error(`${rule}: ${key} is ${before} and ${value}`);
  map.set(key, value);
}
