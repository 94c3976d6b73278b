/** Tracks the progress of copies and moves, and when they last advanced, from the nodes' heartbeats. In memory only. */

import type { Clock } from "../../../node/base/clock.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import { type HeartbeatRequest, REPLICA_IN_SYNC } from "../../../node/meta/api/manager-api.ts";
import type { Blocker, CopyReport } from "../../../node/meta/api/moves-api.ts";
import type { NodeId, ReplicaId } from "../../../node/meta/ids.ts";
import { joiningOf } from "../../../node/meta/topology/slot-moves.ts";
import type { Replica } from "../../../node/meta/topology/topology.ts";
import { type ClusterState, type Observations, usableNodes } from "../core/cluster-state.ts";
import type { PlacedSlot } from "../core/slot-changes.ts";
import type { HeartbeatBook } from "../heartbeats.ts";
import { addedTo, findChanging } from "./core/move-marks.ts";
import { MAX_FAILURES } from "./failed-moves.ts";
import type { SlotLoadBook } from "./slot-load-book.ts";

export interface MoveProgressDeps {
  readonly clock: Clock;
  readonly heartbeats: HeartbeatBook;
  readonly loads: SlotLoadBook;
}

/** The progress of the replicas that are moving or being added. */
interface Measure {
  readonly count: number;
  readonly missingBytes: number;
  /** The sum, over all copies, of the fraction (0 to 1) that remains to be copied. */
  readonly missingShare: number;
}

export class MoveProgress {
  /** When any copy or warming last made progress, in ms since 1970. */
  progressedMs: number | undefined;
  readonly #deps: MoveProgressDeps;
  readonly #copies = new Map<NodeId, ReadonlyMap<ReplicaId, CopyReport>>();
  /** The new replicas of running moves that were not in sync at the last check. `note` watches the heartbeats for them. */
  #awaited = new Set<ReplicaId>();
  /** A checksum that changes whenever any copy or move makes progress, and the time of its last change. */
  #activity = { sum: 0, atMs: 0 };

  constructor(deps: MoveProgressDeps) {
    this.#deps = deps;
  }

  /** Records a heartbeat. Returns true if a move's copy has finished, so that the next move could start. */
  note({ nodeId, copies = [], positions }: HeartbeatRequest): boolean {
    const before = this.#copies.get(nodeId);
    const isFurther = (copy: CopyReport) =>
      !keepsFailing(copy) && copy.copiedBytes > (before?.get(copy.replica)?.copiedBytes ?? 0);
    if (copies.some(isFurther)) this.progressedMs = Math.round(this.#deps.clock.wallMs());
    this.#copies.set(nodeId, new Map(copies.map((copy) => [copy.replica, copy])));
    return positions.filter(([id, , , state]) => state === REPLICA_IN_SYNC && this.#awaited.delete(id)).length > 0;
  }

  /**
   * Resets the idle time if any copy or move has made progress.
   * @param state the committed state.
   */
  watch(state: ClusterState, observed: Observations): void {
    let sum = 0;
    for (const replica of findChanging(state).flatMap(({ slot }) => slot.replicas)) {
      if (!observed.isAlive(replica.node)) continue;
      sum++;
      if (replica.isLearner)
        sum += (this.#copyOf(replica)?.copiedBytes ?? 0) + (observed.positionOf(replica.id)?.index ?? 0);
    }
    if (sum !== this.#activity.sum) this.#activity = { sum, atMs: this.#deps.clock.monotonicMs() };
  }

  /** Resets the idle time when a move has finished or was rolled back. */
  noteStep(): void {
    this.#activity.atMs = this.#deps.clock.monotonicMs();
  }

  /** Counts a move's warming as progress, so that its time trips no deadline, here or in the operator. */
  noteWarming(): void {
    this.noteStep();
    this.progressedMs = Math.round(this.#deps.clock.wallMs());
  }

  /**
   * The time since any copy or move in the cluster made progress.
   * A timer for each copy would raise false alarms, because a healthy copy may be queued behind others for a long time.
   */
  get idleMs(): number {
    return this.#deps.clock.monotonicMs() - this.#activity.atMs;
  }

  bytesOf({ table, index }: PlacedSlot): number {
    return this.#deps.loads.of(table)?.bytes[index] ?? 0;
  }

  /** How many bytes of the slot the replica still has to copy. 0 unless it is a learner. */
  missingBytesOf(placed: PlacedSlot, replica: ReplicaId | undefined): number {
    const learner = placed.slot.replicas.find(({ id, isLearner }) => isLearner && id === replica);
    if (learner === undefined || this.#isInSync(learner.id)) return 0;
    return Math.max(0, this.bytesOf(placed) - (this.#copyOf(learner)?.copiedBytes ?? 0));
  }

  /** Returns the reason why copying the replica keeps failing, or undefined if it does not keep failing. */
  failureOf(replica: Replica): string | undefined {
    const copy = this.#copyOf(replica);
    return copy && keepsFailing(copy) ? `${copy.failure?.count} times: ${copy.failure?.reason}` : undefined;
  }

  lastFailureOf(replica: Replica): string | undefined {
    return this.#copyOf(replica)?.failure?.reason;
  }

  measure(state: ClusterState): Measure {
    const measure = { count: 0, missingBytes: 0, missingShare: 0 };
    this.#awaited = new Set();
    for (const placed of findChanging(state)) {
      const added = addedTo(placed.slot).map(({ id }) => id);
      const joining = joiningOf(placed.slot);
      measure.count += added.length + Number(placed.slot.move !== undefined);
      if (joining !== undefined && !this.#isInSync(joining)) this.#awaited.add(joining);
      for (const learner of added.concat(joining ?? [])) {
        const missingBytes = this.missingBytesOf(placed, learner);
        measure.missingBytes += missingBytes;
        measure.missingShare += (missingBytes + 1) / (this.bytesOf(placed) + 1);
      }
    }
    return measure;
  }

  /**
   * Returns a blocker for each node that keeps failing to copy slots, so that the user can fix the cause.
   * A failing move is abandoned after a while, but a copy that adds a missing replica is retried forever.
   */
  explainFailures(state: ClusterState): Blocker[] {
    return usableNodes(state).flatMap(({ id, name }) => {
      const failing = [...(this.#copies.get(id)?.values() ?? [])].filter(keepsFailing);
      const text = `${name} keeps failing to copy ${countOf(failing.length, "slot")} (${failing[0]?.failure?.reason}): fix the cause, or run \`pika drain ${name}\``;
      return failing.length === 0 ? [] : [{ reason: "MoveFailed", text, nodes: [] }];
    });
  }

  #copyOf({ id, node }: Replica): CopyReport | undefined {
    return this.#copies.get(node)?.get(id);
  }

  #isInSync(replica: ReplicaId): boolean {
    return this.#deps.heartbeats.positionOf(replica)?.state === REPLICA_IN_SYNC;
  }
}

function keepsFailing({ failure }: CopyReport): boolean {
  return (failure?.count ?? 0) >= MAX_FAILURES;
}
