/**
 * Implements `pika failover` for consistent tables. Their replicas elect leaders by themselves, so the command can only:
 * - ask a live leader to hand over;
 * - replace a lost majority, if the caller accepts data loss;
 * - unblock a table that is being made consistent, whose first election is waiting for the vote of a failed leader.
 */

import { present } from "../../../node/base/assert.ts";
import { delay } from "../../../node/base/clock.ts";
import type { FailoverReply } from "../../../node/meta/api/leadership-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { describeFinding } from "../../diagnosis/finding.ts";
import { explainStuck } from "../consensus/core/consensus-findings.ts";
import { cannotElect, replaceMajorities } from "../consensus/core/lost-majority.ts";
import { hasElectedLeader, TERM_LEAP } from "../consensus/core/majorities.ts";
import type { ClusterState, Observations } from "../core/cluster-state.ts";
import { findSlots, leaderNodeOf, type PlacedSlot } from "../core/slot-changes.ts";
import { replicaOn } from "../core/together.ts";
import { canReplaceFormerLeader, type FailoverView, isMeant, type Replacement } from "../failover/core/failover.ts";
import { nameSuccessors } from "../failover/core/hand-overs.ts";
import { isUnresponsive } from "../failover/core/witnesses.ts";
import type { LeaderSession } from "../leader-session.ts";

export type FailoverOutcome = Pick<FailoverReply, "moved" | "left" | "reason" | "majorities">;

const POLL_MS = 25;

export class ElectedFailover {
  /**
   * The slots that the failover request affects, as they were when it arrived:
   * - the slots that the node must stop leading;
   * - the slots that have a replica on the node and cannot elect a leader.
   */
  readonly slots: readonly PlacedSlot[];
  /**
   * True if some slot has lost its majority and cannot elect a leader, and the request accepts data loss to recover it.
   * If the node named in the request is reachable, a recovery leaves its other slots alone.
   */
  readonly isRecovery: boolean;
  readonly #stuck: readonly PlacedSlot[];
  readonly #session: LeaderSession;
  readonly #replacement: Replacement;

  constructor(session: LeaderSession, state: ClusterState, replacement: Replacement) {
    this.#session = session;
    this.#replacement = replacement;
    const view = session.leadership.viewOf(state);
    const { node, to } = replacement;
    const meant = findSlots(state, (slot) => {
      if (slot.consensus === undefined || replicaOn(slot, node) === undefined) return false;
      return cannotElect(slot, view) || (leaderNodeOf(slot) === node && to !== node);
    }).filter((placed) => isMeant(state, replacement, placed));
    this.#stuck = meant.filter(({ slot }) => cannotElect(slot, view));
    this.isRecovery = replacement.acceptsLoss === true && this.#stuck.length > 0;
    this.slots = this.isRecovery && view.isAlive(node) && !view.isAbsent(node) ? this.#stuck : meant;
  }

  /** Applies the immediate part of the request: names successors, and replaces lost majorities if data loss is accepted. */
  begin(state: ClusterState): ClusterState {
    if (this.slots.length === 0) return state;
    const { acceptsLoss, to } = this.#replacement;
    const asked = this.#ask(state);
    if (!acceptsLoss) return asked;
    const view = this.#session.leadership.viewOf(state);
    return replaceMajorities(asked, { slots: this.#listLeft(asked), to }, withPeerLiveness(state, view));
  }

  /** Waits until every affected slot has failed over, and returns the outcome. Gives up at `untilMs` on the monotonic clock. */
  async finish(untilMs: number): Promise<FailoverOutcome> {
    const { requested } = this.#session.leadership;
    try {
      return await this.#wait(untilMs);
    } finally {
      requested.delete(this.#replacement);
    }
  }

  async #wait(untilMs: number): Promise<FailoverOutcome> {
    const session = this.#session;
    const { node } = this.#replacement;
    for (;;) {
      const state = present(session.state, "the state of a session that answers");
      const left = this.#listLeft(state);
      const view = session.leadership.viewOf(state);
      const isFailingOver =
        (!view.isAlive(node) || view.isAbsent(node)) && canReplaceFormerLeader(state, this.#replacement, view);
      if (isFailingOver) {
        session.leadership.requested.add(this.#replacement);
        session.leadership.scheduleCheck();
      }
      const isHopeless = !isFailingOver && left.every(({ slot }) => cannotElect(slot, view));
      if (isHopeless || session.clock.monotonicMs() >= untilMs) {
        const reason = left.length === 0 ? undefined : this.#explain(state, left);
        const majorities = this.isRecovery ? this.#countMajorities(state) : undefined;
        return { moved: this.slots.length - left.length, left: left.length, reason, majorities };
      }
      // Retry the hand-overs on each poll, because the first attempt may have found no successor.
      // Just after a leader change, no follower qualifies until it reports that it is in sync with the new leader.
      if (this.#ask(state) !== state) await session.step((current) => ({ ok: true, state: this.#ask(current) }));
      await delay(session.clock, POLL_MS);
    }
  }

  /**
   * Of the slots that had lost their majority, counts those that got new voters (`replaced`)
   * and those that are still stuck (`left`).
   * A slot whose voters came back and elected a leader is in neither count.
   */
  #countMajorities(state: ClusterState): FailoverOutcome["majorities"] {
    const replaced = this.#stuck.filter(
      ({ table, index, slot }) => (state.assignments.get(table)?.[index]?.term ?? 0) >= slot.term + TERM_LEAP,
    );
    return { replaced: replaced.length, left: this.#listLeft(state, this.#stuck).length };
  }

  #ask(state: ClusterState): ClusterState {
    const { node, to } = this.#replacement;
    const slots = this.#listLeft(state).filter(({ slot }) => leaderNodeOf(slot) === node);
    return nameSuccessors(state, { slots, to }, this.#session.leadership.viewOf(state));
  }

  /** The current assignments of those `slots` that have not failed over yet. */
  #listLeft(state: ClusterState, slots = this.slots): PlacedSlot[] {
    return slots.flatMap(({ table, index, slot: before }) => {
      const slot = state.assignments.get(table)?.[index];
      if (slot === undefined) return [];
      const wasReplaced = slot.acceptsLoss === true || slot.replicas !== before.replicas;
      const isNew = slot.term > before.term && (wasReplaced || leaderNodeOf(slot) !== this.#replacement.node);
      return isNew ? [] : [{ table, index, slot }];
    });
  }

  #explain(state: ClusterState, left: readonly PlacedSlot[]): string {
    const { acceptsLoss, to } = this.#replacement;
    const view = this.#session.leadership.viewOf(state);
    const slots = left.map(({ slot }) => slot);
    const stuck = slots.filter((slot) => cannotElect(slot, view));
    if (stuck.length > 0 && !acceptsLoss) {
      const cause = explainStuck(state, stuck, view);
      return cause ? describeFinding(cause) : "no replica with their data is left: see `pika status`";
    }
    if (stuck.some((slot) => !cannotElect(slot, withPeerLiveness(state, view))))
      return "other nodes still reach the voters that the manager does not hear: stop those, and try again";
    if (stuck.length > 0) return `no surviving replica${to ? " on that node" : ""} could lead: see \`pika status\``;
    if (slots.every((slot) => slot.successor !== undefined))
      return "their followers are catching up, and will then take over";
    if (slots.some((slot) => slot.consensus !== "on")) return "their table is changing its consistency: try again";
    return slots.every((slot) => hasElectedLeader(slot, view))
      ? `no voter${to ? " on that node" : ""} is in sync and ready to lead`
      : "a majority of their voters is alive, and elects a leader by itself; if this lasts, check the links between them";
  }
}

/**
 * Returns a copy of `view` in which a node also counts as alive if any of its peers reaches it.
 * A voter that is cut off from the manager, but not from its peers, can still be part of a majority.
 */
function withPeerLiveness(state: ClusterState, view: FailoverView): Observations {
  const peers = [...state.nodes.keys()].filter(view.isAlive).flatMap((node) => view.reportOf(node)?.peers ?? []);
  const reached = new Set<NodeId>(peers.filter((peer) => !isUnresponsive(peer)).map(({ node }) => node));
  return { ...view, isAlive: (node) => view.isAlive(node) || reached.has(node) };
}
