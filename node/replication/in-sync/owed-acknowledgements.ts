/**
 * Watches the followers that hold up a group's queue, and tells a slow follower from a failed one.
 * A follower makes progress if it acknowledges entries, if bytes move on the link of its stream, or if a command blocks its thread.
 * Time is counted in heartbeat rounds and not by the clock, so a stall of this node does not count against its followers.
 */

import type { DropReason } from "../../meta/api/leadership-api.ts";
import type { NodeId } from "../../meta/ids.ts";
import { RENEW_MS } from "../../meta/lease-rules.ts";
import { BlockedPeers } from "../blocked-peers.ts";
import { FLOWING_BYTES } from "../channel.ts";
import type { Follower, ReplicationLeader } from "../streams/leader.ts";
import type { AwaitedEntry, SyncGroup } from "./sync-group.ts";

/** A follower that has closed this many streams in a row without appending their entries cannot write its log. */
const FRUITLESS_STREAMS = 3;

/** What a follower owes, and how things stood when it last made progress. */
interface Debt extends AwaitedEntry {
  readonly follower: Readonly<Follower>;
  readonly appendedIndex: number;
  readonly carriedBytes: number;
  silentRounds: number;
}

export interface OwedAcknowledgementsDeps {
  readonly leader: Pick<ReplicationLeader, "followersOf">;
  /** Whether the node has answered no heartbeat for the detection time. */
  readonly isMissed: (node: NodeId) => boolean;
}

export class OwedAcknowledgements {
  readonly blocked = new BlockedPeers();
  readonly #deps: OwedAcknowledgementsDeps;
  #debts = new Map<SyncGroup, ReadonlyMap<NodeId, Debt>>();
  /** The nodes that owed an acknowledgement without any progress in the last round. */
  #silent = new Set<NodeId>();
  /** The nodes that have stalled one group and answer no heartbeats. The other groups need not find that out for themselves. */
  readonly #hung = new Set<NodeId>();

  constructor(deps: OwedAcknowledgementsDeps) {
    this.#deps = deps;
  }

  noteRound(groups: Iterable<SyncGroup>): void {
    const debts = new Map<SyncGroup, ReadonlyMap<NodeId, Debt>>();
    const silent = new Set<NodeId>();
    for (const group of groups) {
      const { awaited } = group;
      if (awaited !== undefined) debts.set(group, this.#updateDebts(group, awaited, silent));
    }
    for (const node of this.#silent) if (!silent.has(node)) this.blocked.forget(node);
    for (const node of silent) this.blocked.noteRound(node);
    for (const node of this.#hung) if (!this.#deps.isMissed(node)) this.#hung.delete(node);
    this.#debts = debts;
    this.#silent = silent;
  }

  /** Counts the node's silence from now on. */
  forget(node: NodeId): void {
    for (const debts of this.#debts.values()) {
      const debt = debts.get(node);
      if (debt !== undefined) debt.silentRounds = 0;
    }
  }

  /** Returns why the group should stop waiting for its followers on `node`, or undefined if it should wait on. */
  findFault(group: SyncGroup, node: NodeId, detectionMs: number): DropReason | undefined {
    if (this.#hung.has(node)) return "stalled";
    const debt = this.#debts.get(group)?.get(node);
    if (debt === undefined || debt.slot.hasAcknowledged(debt.follower.replica, debt.index)) return undefined;
    const { track } = debt.follower;
    if (track.mode === "copying") return "copying";
    if (track.fruitlessCount >= FRUITLESS_STREAMS) return "unwritable";
    if ((debt.silentRounds + 1) * RENEW_MS < detectionMs) return undefined;
    if (this.#deps.isMissed(node)) this.#hung.add(node);
    return "stalled";
  }

  #updateDebts(group: SyncGroup, { slot, index }: AwaitedEntry, silent: Set<NodeId>): Map<NodeId, Debt> {
    const debts = new Map<NodeId, Debt>();
    let isMoving = true;
    // If the marked followers have the entry, the queue waits for `minInSyncReplicas` of the streaming ones.
    const isCounted = slot.isReplicated(index);
    for (const { id, node } of isCounted ? slot.wanted.others : slot.marked) {
      const follower = this.#deps.leader.followersOf(slot.log)?.get(id);
      if (follower === undefined || slot.hasAcknowledged(id, index)) continue;
      const { appendedIndex, mode } = follower.track;
      if (isCounted && mode !== "streaming") continue;
      const carriedBytes = follower.stream?.channel.carriedBytes ?? 0;
      const known = this.#debts.get(group)?.get(node);
      const isSame = known?.follower === follower && known.index === index && known.appendedIndex === appendedIndex;
      // Only a stream that is open can use the link. Other slots' bytes must not excuse one that never opens.
      const isFlowing = isSame && mode === "streaming" && carriedBytes - known.carriedBytes >= FLOWING_BYTES;
      if (!isSame || isFlowing) {
        debts.set(node, { slot, index, follower, appendedIndex, carriedBytes, silentRounds: 0 });
        continue;
      }
      silent.add(node);
      known.silentRounds = this.blocked.has(node) ? 0 : known.silentRounds + 1;
      isMoving &&= known.silentRounds === 0;
      debts.set(node, known);
    }
    if (isMoving && debts.size > 0) group.noteProgress();
    return debts;
  }
}
