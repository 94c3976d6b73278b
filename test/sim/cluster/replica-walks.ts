/**
 * Decides after which events the invariants are checked on all of a node's replicas. Such a pass is called a walk.
 * A small cluster walks after every event. In a large cluster nearly all events are heartbeats, so a walk follows only an event
 * that called one of the hooked methods that change a replica.
 * An audit checks that the list of hooks is complete: it fails the run if any other event changes state that the invariants read.
 */

import { LogWriter } from "../../../node/binlog/writer.ts";
import { FollowerStream } from "../../../node/replication/streams/follower-stream.ts";
import { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import { Shards } from "../../../node/shard/shards.ts";
import { SlotShard } from "../../../node/shard/slot-shard.ts";
import type { NodeProcess } from "./machine.ts";
import type { SimulatedWorld } from "./world.ts";

const ROLES = ["recovering", "leader", "follower"];
let changeCount = 0;
let isHooked = false;

/** Records that the current event may have changed a replica of its process. */
export function noteReplicaChange(): void {
  changeCount++;
}

function hook<T extends object>(prototype: T, names: readonly (keyof T)[]): void {
  for (const name of names) {
    const method = prototype[name] as (...args: unknown[]) => unknown;
    Object.assign(prototype, {
      [name](this: T, ...args: unknown[]) {
        noteReplicaChange();
        return method.apply(this, args);
      },
    });
  }
}

function hookChanges(): void {
  if (isHooked) return;
  isHooked = true;
  hook(Shards.prototype, ["add", "remove"]);
  hook(SlotShard.prototype, ["setRole", "becomeReady", "setFenced", "rewind"]);
  hook(SlotReplica.prototype, ["becomeLeader", "becomeFollower", "promise", "becomeConsistent", "becomeAsynchronous"]);
  hook(FollowerStream.prototype, ["onSnapshotBegin"]);
  const { endTurn } = LogWriter.prototype;
  LogWriter.prototype.endTurn = function (this: LogWriter) {
    if (this.hasUnwritten) noteReplicaChange();
    return endTurn.call(this);
  };
  const { commit } = SlotReplica.prototype;
  SlotReplica.prototype.commit = function (this: SlotReplica, index: number) {
    if (index > this.commitIndex) noteReplicaChange();
    commit.call(this, index);
  };
}

/** Returns a checksum of the replica state that the invariants read on this node. */
function summarize({ machine }: NodeProcess): number {
  let sum = 0;
  const add = (value: number) => {
    sum = (Math.imul(sum, 31) + value) | 0;
  };
  for (const { replica, role, term, last, shard } of machine.data.host.all()) {
    add(replica);
    add(2 * ROLES.indexOf(role) + Number(shard.isLeading));
    add(term);
    add(last.index);
    add(last.crc);
    if (!shard.isConsistent) continue;
    add(shard.commitIndex);
    add(shard.data.storedIndex);
  }
  return sum;
}

export class ReplicaWalks {
  readonly #world: SimulatedWorld;
  readonly #auditEvery: number | undefined;
  readonly #demanded = new Set<NodeProcess>();
  #seenCount = 0;

  /** @param auditEvery one in this many events is audited. If undefined, the replicas are checked after every event. */
  constructor(world: SimulatedWorld, auditEvery: number | undefined) {
    this.#world = world;
    this.#auditEvery = auditEvery;
    if (auditEvery !== undefined) hookChanges();
  }

  /**
   * Forces a check of the node's replicas after its next event. Call it when the state that they are compared with has changed.
   */
  demand(node: NodeProcess): void {
    this.#demanded.add(node);
  }

  /** Returns a function to call after each event of the node. That function returns whether the replicas must be checked. */
  watch(node: NodeProcess): () => boolean {
    const auditEvery = this.#auditEvery;
    if (auditEvery === undefined) return () => true;
    const { lease } = node.machine.data.host;
    let wasHeld = false;
    /** The checksum of the replicas before an audited event. Undefined if the next event is not audited. */
    let summary: number | undefined;
    let eventCount = 0;
    this.demand(node);
    return () => {
      // After the last event of a clean stop, the replicas are closed and cannot be checked.
      if (!node.process.isAlive) return false;
      const { isHeld } = lease;
      const isDue = this.#demanded.delete(node) || changeCount !== this.#seenCount || isHeld !== wasHeld;
      this.#seenCount = changeCount;
      wasHeld = isHeld;
      if (!isDue && summary !== undefined && summarize(node) !== summary)
        this.#world.fail(`unwatched change: a replica of ${node.machine.host} changed in a way that is not hooked`);
      summary = ++eventCount % auditEvery === 0 ? summarize(node) : undefined;
      return isDue;
    };
  }
}
