/**
 * The invariants of a consistent table, which are checked after every event of a node.
 * 1. A replica's database holds no entry beyond the replica's commit index.
 * 2. All replicas that count an index as committed have the same entry there, and every later leader has that entry.
 * 3. At most one process leads a slot in a term, and a term and an index identify one entry.
 * 4. An epoch changes at most one voter of a slot, and all slots of a table have the same `consensus` state.
 * 5. A replica votes for only one candidate in a term. Its own term never falls below that term, even after a restart.
 * 6. The rules of `History` and `ReplicaWatch` hold.
 */

import { isSameSlot } from "../../../../node/meta/topology/delta.ts";
import { hasSetMembers } from "../../../../node/meta/topology/in-sync-set.ts";
import type { SlotAssignment, Topology } from "../../../../node/meta/topology/topology.ts";
import { votersOf } from "../../../../node/meta/topology/voters.ts";
import type { Promised } from "../../../../node/shard/replica/replica-log.ts";
import type { SlotReplica } from "../../../../node/shard/replica/slot-replica.ts";
import { TERM_LEAP } from "../../../../operator/manager/consensus/core/majorities.ts";
import { History } from "../../../support/managers/history.ts";
import type { TestDisk } from "../../../support/storage/test-data-plane.ts";
import type { Machine, NodeProcess } from "../machine.ts";
import type { ReplicaWalks } from "../replica-walks.ts";
import type { SimulatedWorld } from "../world.ts";

interface Committed {
  /** The entry's checksum, which covers the whole log up to the entry. */
  readonly crc: number;
  /** The term of the replica that first counted the entry as committed. */
  readonly term: number;
  readonly host: string;
}

/** A replica's state at the previous check, within one process. */
interface Seen {
  commitIndex: number;
  term: number;
  role: string;
}

/** The slots of the table under test. */
function slotsIn(topology: Topology | undefined): readonly SlotAssignment[] {
  return topology?.assignments.values().next().value ?? [];
}

export class ConsistentInvariants {
  /** The newest topology that any node has. */
  newest: Topology | undefined;
  /**
   * The reason why the table is allowed to have lost data, if any. Once it is set, the checks that a loss would break are off.
   */
  excuse: string | undefined;
  readonly promiseCounts = new Map<Machine, number>();
  readonly #world: SimulatedWorld;
  readonly #walks: ReplicaWalks;
  readonly #history = new History();
  /** The committed entries, by slot and then by log index. */
  readonly #committed: (Committed | undefined)[][] = [];
  /** The process that led each slot in each term. The key is `<slot> <term>`. */
  readonly #leaders = new Map<string, NodeProcess>();
  /** The checksum of each log entry, by slot and then by term and index. */
  readonly #entries: Map<number, number>[] = [];
  /**
   * The last vote (promise) of each replica, by disk and replica id.
   * A restored volume counts as a new disk, so it may lack a vote.
   */
  readonly #promises = new Map<TestDisk, Map<number, Promised>>();

  constructor(world: SimulatedWorld, walks: ReplicaWalks) {
    this.#walks = walks;
    this.#world = world;
  }

  readonly failUnlessExcused = (reason: string): void => {
    if (this.excuse === undefined) this.#world.fail(reason);
  };

  /** @param onReplica is called once for each replica of the table. */
  watch(node: NodeProcess, onReplica: (replica: SlotReplica) => void): void {
    const { host, watch, disk } = node.machine.data;
    const promises = this.#promises.get(disk) ?? new Map<number, Promised>();
    this.#promises.set(disk, promises);
    this.#watchPromises(node, promises);
    const seen = new Map<SlotReplica, Seen>();
    const isWalkDue = this.#walks.watch(node);
    let known = node.machine.kept;
    let checked: Topology | undefined;
    node.process.afterEvent = () => {
      const topology = node.agent.current();
      if (topology !== undefined && topology !== known) {
        this.#history.check(topology, checked);
        checked = topology;
        this.#take(topology);
      }
      known = topology ?? known;
      if (watch.violations.length > 0) this.#world.fail(`replica: ${node.machine.host} ${watch.violations[0]}`);
      if (!isWalkDue()) return;
      const table = this.newest?.assignments.keys().next().value;
      for (const replica of host.all()) {
        if (replica.table !== table) continue;
        let last = seen.get(replica);
        if (last === undefined) {
          last = { commitIndex: 0, term: 0, role: "" };
          seen.set(replica, last);
          onReplica(replica);
        }
        const promisedTerm = promises.get(replica.replica)?.term ?? 0;
        if (replica.term < promisedTerm)
          this.#world.fail(`forgotten promise: ${node.machine.host}, slot ${replica.slot}, term ${promisedTerm}`);
        this.#checkRole(node, replica, last);
        this.#checkLog(replica);
        this.#checkCommit(node, replica, last);
      }
    };
  }

  #take(topology: Topology): void {
    const before = this.newest;
    if (topology.epoch <= (before?.epoch ?? 0)) return;
    this.newest = topology;
    const slots = slotsIn(topology);
    const described = slots.flatMap((slot, index) => {
      if (isSameSlot(slotsIn(before)[index], slot)) return [];
      const { term, leader, replicas, successor, move } = slot;
      const names = replicas.map(({ id, node, isLearner }, at) => {
        const marks = `${at === leader ? "*" : ""}${id === successor ? ">" : ""}${id === move?.from ? "-" : ""}`;
        return `${marks}${topology.nodes.get(node)?.name}${isLearner ? "?" : ""}`;
      });
      return `${index}=${term}:${names}`;
    });
    this.#world.note(`epoch ${topology.epoch} ${slots[0]?.consensus ?? "asynchronous"} ${described.join(" ")}`);
    if (slots.some(({ consensus }) => consensus !== slots[0]?.consensus))
      this.#world.fail(`marks: those of epoch ${topology.epoch} differ`);
    for (const [index, earlier] of slotsIn(before).entries()) {
      const slot = slots[index];
      if (slot !== undefined && !isSameSlot(earlier, slot))
        this.#compare(earlier, slot, topology.epoch - (before?.epoch ?? 0));
    }
  }

  #compare(earlier: SlotAssignment, slot: SlotAssignment, epochCount: number): void {
    const leaderOf = ({ replicas, leader }: SlotAssignment) => replicas[leader]?.id;
    const isHandedOver = earlier.successor !== undefined && earlier.successor === leaderOf(slot);
    if (isHandedOver) this.#world.count("hand-overs");
    if ((earlier.consensus === undefined) !== (slot.consensus === undefined)) this.#world.count("changes of mode");
    const mayLose = !hasSetMembers(earlier);
    if (mayLose && slot.consensus === undefined && leaderOf(earlier) !== leaderOf(slot) && !isHandedOver)
      this.excuse ??= "a failover while it was asynchronous";
    // The manager raises the term by `TERM_LEAP` when the table starts to become consistent.
    // A further leap therefore reveals a failover before the table's first election.
    const leapCount = Math.floor((slot.term - earlier.term) / TERM_LEAP);
    if (
      mayLose &&
      slot.consensus === "joining" &&
      !slot.acceptsLoss &&
      leapCount > Number(earlier.consensus === undefined)
    )
      this.excuse ??= "a failover before its first election";
    if (earlier.consensus === undefined || slot.consensus === undefined || slot.acceptsLoss) return;
    const idsOf = (one: SlotAssignment) => new Set(votersOf(one).map(({ id }) => id));
    const changedCount = idsOf(earlier).symmetricDifference(idsOf(slot)).size;
    if (changedCount > 0) this.#world.count("changes of voters");
    if (changedCount > epochCount) this.#world.fail(`voters: ${changedCount} change in epoch ${this.newest?.epoch}`);
  }

  /** Checks that no replica votes for two candidates in one term. A vote (promise) counts once the replica may send it. */
  #watchPromises(node: NodeProcess, promises: Map<number, Promised>): void {
    const { machine } = node;
    machine.data.watch.onPromise = (replica, made) => {
      const last = promises.get(replica.replica) ?? made;
      if (last.term === made.term && last.vote !== made.vote)
        this.#world.fail(`two promises: ${machine.host}, slot ${replica.slot}, term ${made.term}`);
      if (made.term >= last.term) promises.set(replica.replica, made);
      this.#walks.demand(node);
      this.promiseCounts.set(machine, (this.promiseCounts.get(machine) ?? 0) + 1);
    };
  }

  #checkRole(node: NodeProcess, replica: SlotReplica, seen: Seen): void {
    const { slot, term, shard } = replica;
    const role = shard.isLeading ? "ready leader" : replica.role;
    if (role === seen.role && term === seen.term) return;
    Object.assign(seen, { role, term });
    const text = `${node.machine.host} is ${role} of slot ${slot} in term ${term}`;
    this.#world.note(text, { ...replica.last, commit: shard.commitIndex });
    if (!shard.isLeading) return;
    const place = `${slot} ${shard.log.leadTerm}`;
    const other = this.#leaders.get(place);
    if (other !== undefined && other !== node) this.#world.fail(`two leaders: ${text}, as ${other.machine.host} did`);
    if (other !== undefined) return;
    this.#leaders.set(place, node);
    if (Number.isFinite(shard.commitIndex)) this.#world.count("elections");
    const committed = this.#committed[slot] ?? [];
    const index = committed.findLastIndex((entry) => entry !== undefined && entry.term < shard.log.leadTerm);
    if (index < 0) return;
    const crc = replica.positionAt(index)?.crc ?? committed[index]?.crc;
    if (shard.log.index < index || crc !== committed[index]?.crc)
      this.failUnlessExcused(`lost commit: ${text} without index ${index}, which ${committed[index]?.host} committed`);
  }

  #checkLog({ slot, last }: SlotReplica): void {
    const key = last.term * 2 ** 16 + last.index;
    this.#entries[slot] ??= new Map();
    const crc = this.#entries[slot].get(key);
    if (crc === undefined) this.#entries[slot].set(key, last.crc);
    else if (crc !== last.crc) this.#world.fail(`two entries: slot ${slot}, term ${last.term}, index ${last.index}`);
  }

  #checkCommit({ machine: { host } }: NodeProcess, replica: SlotReplica, seen: Seen): void {
    const { slot, shard, term } = replica;
    const { commitIndex } = shard;
    if (!Number.isFinite(commitIndex)) return;
    if (shard.data.storedIndex > commitIndex)
      this.failUnlessExcused(
        `past the commit: ${host} stores ${shard.data.storedIndex} of slot ${slot}, and has committed ${commitIndex}`,
      );
    const top = Math.min(commitIndex, replica.last.index);
    this.#committed[slot] ??= [];
    const committed = this.#committed[slot];
    // Stop at the first entry that is already recorded, because its checksum covers all earlier entries.
    for (let index = top; index > seen.commitIndex; index--) {
      const crc = replica.positionAt(index)?.crc;
      const known = committed[index];
      if (crc !== undefined && known !== undefined && crc !== known.crc)
        this.failUnlessExcused(`changed commit: ${host} and ${known.host} differ at index ${index} of slot ${slot}`);
      if (crc === undefined || known !== undefined) break;
      committed[index] = { crc, term, host };
    }
    seen.commitIndex = top;
  }
}
