/**
 * Decides after which events the invariants walk a node's replicas. A small cluster does so after every event. In a large one
 * nearly all events are heartbeats, so the walk follows only an event that called one of the methods that change a replica.
 * An audit guards that list: it fails the run if something that the invariants read has changed in any other event.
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

/** The present event may have changed a replica of its process. */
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

/** A checksum of what the invariants read of the node's replicas. */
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

  /** @param auditEvery one in so many events is audited. Undefined: every event has a walk. */
  constructor(world: SimulatedWorld, auditEvery: number | undefined) {
    this.#world = world;
    this.#auditEvery = auditEvery;
    if (auditEvery !== undefined) hookChanges();
  }

  /** The node's next event has a walk, because what its replicas are compared with has changed. */
  demand(node: NodeProcess): void {
    this.#demanded.add(node);
  }

  /** Returns a function to call after each event of the node. It says whether to walk. */
  watch(node: NodeProcess): () => boolean {
    const auditEvery = this.#auditEvery;
    if (auditEvery === undefined) return () => true;
    const { lease } = node.machine.data.host;
    let wasHeld = false;
    /** Set before an event that is audited. */
    let summary: number | undefined;
    let eventCount = 0;
    this.demand(node);
    return () => {
      // The last event of a clean stop has closed its replicas.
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
