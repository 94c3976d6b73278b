/**
 * Watches the followers that hold up a group's queue, and tells a slow follower from a failed one.
 * A follower makes progress if it acknowledges entries, if bytes move on the link of its stream, or if a command blocks its thread.
 * Time is counted in heartbeat rounds and not by the clock, so a stall of this node does not count against its followers.
 */

import type { DropReason } from "../../meta/api/leadership-api.ts";
import type { NodeId } from "../../meta/ids.ts";
import { RENEW_MS } from "../../meta/lease-rules.ts";
import { BlockedPeers } from "../blocked-peers.ts";
import type { SetFollower } from "./set-follower.ts";
import type { BlockingEntry, SyncGroup } from "./sync-group.ts";

/** A follower that has closed this many streams in a row without appending their entries cannot write its log. */
const FRUITLESS_STREAMS = 3;

export interface OwedAcknowledgementsDeps {
  /** Whether the node has answered no heartbeat for the detection time. */
  readonly isMissed: (node: NodeId) => boolean;
}

export class OwedAcknowledgements {
  readonly blocked = new BlockedPeers();
  readonly #deps: OwedAcknowledgementsDeps;
  /** The followers that owed an acknowledgement in the last round. */
  #debtors = new Map<SyncGroup, readonly SetFollower[]>();
  /** The nodes that owed an acknowledgement without any progress in the last round. */
  #silent = new Set<NodeId>();
  /** The nodes that have stalled one group and answer no heartbeats. The other groups need not find that out for themselves. */
  readonly #hung = new Set<NodeId>();

  constructor(deps: OwedAcknowledgementsDeps) {
    this.#deps = deps;
  }

  noteRound(groups: Iterable<SyncGroup>): void {
    const debtors = new Map<SyncGroup, readonly SetFollower[]>();
    const silent = new Set<NodeId>();
    for (const group of groups) {
      const { blockingEntry } = group;
      if (blockingEntry !== undefined) debtors.set(group, this.#updateDebts(group, blockingEntry, silent));
    }
    const owing = new Set([...debtors.values()].flat());
    for (const followers of this.#debtors.values())
      for (const follower of followers) if (!owing.has(follower)) follower.debt = undefined;
    for (const node of this.#silent) if (!silent.has(node)) this.blocked.forget(node);
    for (const node of silent) this.blocked.noteRound(node);
    for (const node of this.#hung) if (!this.#deps.isMissed(node)) this.#hung.delete(node);
    this.#debtors = debtors;
    this.#silent = silent;
  }

  /** Counts the node's silence from now on. */
  forget(node: NodeId): void {
    for (const followers of this.#debtors.values()) {
      const debt = followers.find((one) => one.node === node)?.debt;
      if (debt !== undefined) debt.silentRounds = 0;
    }
  }

  /** Returns why the group should stop waiting for its followers on `node`, or undefined if it should wait on. */
  findFault(group: SyncGroup, node: NodeId, detectionMs: number): DropReason | undefined {
    if (this.#hung.has(node)) return "stalled";
    const debtor = this.#debtors.get(group)?.find((one) => one.node === node);
    const debt = debtor?.debt;
    if (debt === undefined || debtor?.has(debt.index)) return undefined;
    const { track } = debt.follower;
    if (track.mode === "copying") return "copying";
    if (track.fruitlessCount >= FRUITLESS_STREAMS) return "unwritable";
    if ((debt.silentRounds + 1) * RENEW_MS < detectionMs) return undefined;
    if (this.#deps.isMissed(node)) this.#hung.add(node);
    return "stalled";
  }

  #updateDebts(group: SyncGroup, { slot, index }: BlockingEntry, silent: Set<NodeId>): SetFollower[] {
    let isMoving = true;
    for (const follower of slot.followers) {
      const debt = follower.owe(index);
      if (debt === undefined) continue;
      silent.add(follower.node);
      debt.silentRounds = this.blocked.has(follower.node) ? 0 : debt.silentRounds + 1;
      isMoving &&= debt.silentRounds === 0;
    }
    const debtors = slot.followers.filter(({ debt }) => debt !== undefined);
    if (isMoving && debtors.length > 0) group.noteProgress();
    return debtors;
  }
}
