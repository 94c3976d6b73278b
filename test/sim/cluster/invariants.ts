/**
 * The invariants that are checked after every event of a node.
 * 1. Once a replica may serve a slot, no replica may serve it in an older term, and no other process in the same term.
 * 2. A term and an index identify one log entry. The entry's checksum covers the whole log before it.
 * 3. A replica with an unfinished snapshot copy does not serve, unless an administrator has accepted the data loss.
 * 4. In a hand-over, the leader steps down only after its successor has received every entry.
 * 5. Epochs only grow, and the rules of `History` and `ReplicaWatch` hold.
 * 6. The slots of a `Together` table keep a common leader, unless that leader's disk is lost.
 * 7. The log of a streaming follower is a prefix of its leader's log.
 * 8. A leader counts an entry as replicated to a follower only if that follower has received it.
 * 9. The in-sync sets hold what they must (synchronous/invariants.ts).
 */

import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import { isSameSlot } from "../../../node/meta/topology/delta.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { slotKey } from "../../../node/replication/channel.ts";
import type { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import { areTogether } from "../../../operator/manager/core/together.ts";
import { History } from "../../support/managers/history.ts";
import type { NodeProcess } from "./machine.ts";
import type { ReplicaWalks } from "./replica-walks.ts";
import type { SetInvariants } from "./synchronous/invariants.ts";
import type { SimulatedWorld } from "./world.ts";

/** The replication streams are checked in only one of this many passes over the replicas, because that check reads the logs. */
const STREAMS_EVERY = 16;

export class Invariants {
  /** The newest topology that any node has. */
  newest: Topology | undefined;
  /** A record of each time that another replica became a slot's leader. */
  readonly promotions: {
    readonly table: TableId;
    readonly slot: number;
    readonly term: number;
    readonly atMs: number;
  }[] = [];
  readonly #world: SimulatedWorld;
  readonly #walks: ReplicaWalks;
  readonly #sets: SetInvariants;
  #history = new History();
  /** The latest node that was allowed to serve each slot, and its term, by `slotKey`. */
  readonly #leaders = new Map<number, { readonly term: number; readonly node: NodeProcess }>();
  /** The checksum of each entry, by `slotKey`, and then by term and index. */
  readonly #entries = new Map<number, Map<number, number>>();
  /** The highest log index that each replica has ever had, by replica id. */
  readonly #highestIndexes = new Map<number, number>();
  readonly #copying = new Set<SlotReplica>();
  /** The last epoch in which the slots of a `Together` table were required to have a common leader. */
  #togetherEpoch = 0;

  constructor(world: SimulatedWorld, walks: ReplicaWalks, sets: SetInvariants) {
    this.#sets = sets;
    this.#walks = walks;
    this.#world = world;
  }

  watch(node: NodeProcess): void {
    const { host, watch } = node.machine.data;
    const leading = new Set<SlotReplica>();
    const isWalkDue = this.#walks.watch(node);
    let known = node.machine.kept;
    let checked: Topology | undefined;
    let walkCount = 0;
    node.process.afterEvent = () => {
      const topology = node.agent.current();
      if (topology !== undefined && topology !== known) {
        if (topology.epoch < (known?.epoch ?? 0)) this.#world.fail(`epoch: it goes back on ${node.machine.host}`);
        this.#history.check(topology, checked);
        known = topology;
        checked = topology;
        this.#take(topology);
      }
      if (watch.violations.length > 0) this.#world.fail(`replica: ${node.machine.host} ${watch.violations[0]}`);
      if (!isWalkDue()) return;
      const { isHeld } = host.lease;
      for (const replica of host.all()) {
        this.#checkLog(node, replica);
        // The leaders of a consistent table have their own rules (consistent/invariants.ts).
        if (replica.isConsistent) continue;
        if (replica.role === "leader" && isHeld) this.#checkLeader(node, replica);
        if (replica.role === "leader") leading.add(replica);
        else if (leading.delete(replica) && replica.role === "follower") this.#checkStepDown(node, replica);
      }
      this.#sets.checkNode(node);
      if (++walkCount % STREAMS_EVERY === 0 && node.process.isAlive) this.#checkStreams(node);
    };
  }

  /** Call this when the metadata is restored from before a failover, because the terms then start again from the restored ones. */
  forgetTerms(): void {
    this.#history = new History();
    this.#leaders.clear();
  }

  #take(topology: Topology): void {
    if (topology.epoch <= (this.newest?.epoch ?? 0)) return;
    const nameOf = (id: string) => topology.nodes.get(id as NodeId)?.name;
    const slots = [...topology.assignments].flatMap(([table, all]) =>
      all.flatMap((assignment, slot) => {
        const before = this.newest?.assignments.get(table)?.[slot];
        if (isSameSlot(before, assignment)) return [];
        const { term, leader, replicas, successor, move } = assignment;
        const left = before?.move?.from;
        if (left !== undefined && !replicas.some(({ id }) => id === left)) this.#world.count("moves");
        if (before && before.replicas[before.leader]?.id !== replicas[leader]?.id)
          this.promotions.push({ table, slot, term, atMs: this.#world.nowMs });
        const marked = before?.successor;
        if (marked !== undefined && marked === replicas[leader]?.id) this.#world.count("hand-overs");
        return `${slot}=${term}:${replicas.map(({ id, node, isLearner, isSetMember, awaitedEpoch }, at) => `${at === leader ? "*" : ""}${id === successor ? ">" : ""}${id === move?.from ? "-" : ""}${nameOf(node)}${isLearner ? "?" : ""}${isSetMember ? "+" : awaitedEpoch ? "~" : ""}`)}`;
      }),
    );
    this.#checkTogether(topology);
    const barred = Object.entries(topology.leases?.bars ?? {}).flatMap(([id, bar]) => (bar.isLifted ? [] : nameOf(id)));
    this.#world.note(`epoch ${topology.epoch} ${slots.join(" ")} barred [${barred}]`);
    this.newest = topology;
  }

  #checkTogether(topology: Topology): void {
    const before = this.newest;
    if (before?.epoch !== topology.epoch - 1) return;
    for (const [table, slots] of topology.assignments) {
      const earlier = before.assignments.get(table) ?? [];
      const isAtRest = earlier.every(({ move, successor }) => (move ?? successor) === undefined);
      const isWanted = topology.tables.get(table)?.leaders && before.tables.get(table)?.leaders;
      const isAccepted = slots.some(({ acceptsLoss }) => acceptsLoss) || earlier.some(({ leader }) => leader < 0);
      this.#togetherEpoch =
        isWanted && !isAccepted && areTogether(earlier) && (isAtRest || this.#togetherEpoch === before.epoch)
          ? topology.epoch
          : 0;
      if (this.#togetherEpoch > 0 && !areTogether(slots))
        this.#world.fail(`parted: the slots of epoch ${topology.epoch}`);
    }
  }

  #checkLog(node: NodeProcess, replica: SlotReplica): void {
    const { table, slot, last } = replica;
    this.#highestIndexes.set(replica.replica, Math.max(last.index, this.#highestIndexes.get(replica.replica) ?? 0));
    const entries = this.#entries.getOrInsertComputed(slotKey(table, slot), () => new Map());
    const key = last.term * 2 ** 24 + last.index;
    const crc = entries.get(key);
    if (crc === undefined) entries.set(key, last.crc);
    else if (crc !== last.crc) this.#world.fail(`two entries: slot ${slot}, term ${last.term}, index ${last.index}`);
    const state = node.peering?.replication.follower.streamOf(table, slot)?.state;
    if (state === "copying") this.#copying.add(replica);
    else if (state === "streaming" && this.#copying.delete(replica)) this.#world.count("copies");
  }

  #checkStreams({ machine, peering }: NodeProcess): void {
    for (const { table, slot, last } of machine.data.host.all()) {
      const stream = peering?.replication.follower.streamOf(table, slot);
      const leader = this.#leaders.get(slotKey(table, slot))?.node;
      const led = leader?.process.isAlive ? leader.plane?.replicas.find(table, slot) : undefined;
      // Skip a candidate that is fetching entries: its stream is already in the next term, while its replica is
      // still in the old one.
      if (stream?.state !== "streaming" || led?.role !== "leader" || led.term !== stream.term) continue;
      if (last.index > led.last.index || (led.positionAt(last.index) ?? last).crc !== last.crc)
        this.#world.fail(`diverged stream: ${machine.host} has index ${last.index} of slot ${slot}`);
    }
    for (const { slot, replica, mode, appendedIndex } of peering?.followerLags() ?? []) {
      if (mode === "streaming" && appendedIndex > (this.#highestIndexes.get(replica) ?? 0))
        this.#world.fail(`false acknowledgement: ${machine.host} counts on index ${appendedIndex} of slot ${slot}`);
    }
  }

  #checkStepDown(node: NodeProcess, { table, slot, term, shard }: SlotReplica): void {
    const assignment = node.agent.current()?.assignments.get(table)?.[slot];
    const isMarkedHere = assignment?.term === term && assignment.replicas[assignment.leader]?.node === node.machine.id;
    if (!isMarkedHere || assignment.successor === undefined) return;
    if ((this.#highestIndexes.get(assignment.successor) ?? 0) < shard.log.index)
      this.#world.fail(`early hand-over: the successor of slot ${slot} lacks index ${shard.log.index}`);
  }

  #checkLeader(node: NodeProcess, replica: SlotReplica): void {
    const { table, slot, term } = replica;
    const last = this.#leaders.get(slotKey(table, slot));
    if (last?.node === node && last.term === term) return;
    const text = `${node.machine.host} may serve slot ${slot} in term ${term}`;
    this.#world.note(text, replica.last);
    if (last && last.term >= term)
      this.#world.fail(`two leaders: ${text}, after ${last.node.machine.host} in ${last.term}`);
    const isAccepted = node.agent.current()?.assignments.get(table)?.[slot]?.acceptsLoss;
    if (this.#copying.delete(replica) && !isAccepted) this.#world.fail(`unfinished copy: ${text}`);
    if (last) this.#walks.demand(last.node);
    this.#leaders.set(slotKey(table, slot), { term, node });
  }
}
