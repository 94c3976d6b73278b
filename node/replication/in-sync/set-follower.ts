/**
 * What a synchronous leader knows of one follower that its replies wait for. The record lasts as long as the follower's mark.
 *
 *   awaited ── fixJoinPoint ──► awaited, with a join point ── a topology shows the join ──► member
 *
 * A new mark or a new term voids the join point. In each standing, the follower may owe the entry that holds up its group's queue.
 */

import { assert } from "../../base/assert.ts";
import type { NodeId, ReplicaId } from "../../meta/ids.ts";
import type { Replica } from "../../meta/topology/topology.ts";
import { FLOWING_BYTES } from "../channel.ts";
import type { Follower } from "../streams/leader.ts";

/** The end of the slot's log in a term. An awaited follower must reach it to become a member. */
interface JoinPoint {
  readonly term: number;
  readonly index: number;
}

/** `epoch` is that of the topology in which the follower became awaited. */
type Standing =
  { readonly kind: "awaited"; readonly epoch: number; readonly joinPoint?: JoinPoint } | { readonly kind: "member" };

/** An entry that the follower has not acknowledged, and how things stood when it last made progress. */
interface Debt {
  readonly index: number;
  readonly follower: Readonly<Follower>;
  readonly appendedIndex: number;
  readonly carriedBytes: number;
  silentRounds: number;
}

export class SetFollower {
  readonly id: ReplicaId;
  readonly node: NodeId;
  standing: Standing = { kind: "member" };
  debt: Debt | undefined;
  readonly #find: (replica: ReplicaId) => Readonly<Follower> | undefined;

  /** @param find returns a replica's stream and track in the leader's present term. */
  constructor({ id, node }: Replica, find: (replica: ReplicaId) => Readonly<Follower> | undefined) {
    this.id = id;
    this.node = node;
    this.#find = find;
  }

  get track(): Follower["track"] | undefined {
    return this.#find(this.id)?.track;
  }

  /** Whether the follower has the log up to `index`, in the leader's present term. */
  has(index: number): boolean {
    const { track } = this;
    return track?.mode === "streaming" && track.appendedIndex >= index;
  }

  /** Takes the follower's mark from a topology. */
  mark({ awaitedEpoch: epoch }: Replica): void {
    if (epoch === undefined) this.standing = { kind: "member" };
    else if (this.standing.kind !== "awaited" || this.standing.epoch !== epoch)
      this.standing = { kind: "awaited", epoch };
  }

  fixJoinPoint(joinPoint: JoinPoint): void {
    assert(this.standing.kind === "awaited", "only an awaited follower has a join point");
    this.standing = { ...this.standing, joinPoint };
  }

  /**
   * Records in a heartbeat round that the group's queue waits for the entry at `index`.
   * Returns the debt if the follower owed that entry in the last round too, and has made no progress since.
   */
  owe(index: number): Debt | undefined {
    const { debt } = this;
    const follower = this.#find(this.id);
    this.debt = undefined;
    if (follower === undefined || this.has(index)) return undefined;
    const { appendedIndex, mode } = follower.track;
    const carriedBytes = follower.stream?.channel.carriedBytes ?? 0;
    const isSame = debt?.follower === follower && debt.index === index && debt.appendedIndex === appendedIndex;
    // Only a stream that is open can use the link. Other slots' bytes must not excuse one that never opens.
    const isSilent = isSame && !(mode === "streaming" && carriedBytes - debt.carriedBytes >= FLOWING_BYTES);
    this.debt = isSilent ? debt : { index, follower, appendedIndex, carriedBytes, silentRounds: 0 };
    return isSilent ? debt : undefined;
  }

  /** For logs. Example: `replica 7, member, streaming at 41, owes 42 for 3 silent rounds`. */
  toString(): string {
    const { id, standing, track, debt } = this;
    const joinPoint = standing.kind === "awaited" && standing.joinPoint ? ` until ${standing.joinPoint.index}` : "";
    const owed = debt ? `, owes ${debt.index} for ${debt.silentRounds} silent rounds` : "";
    return `replica ${id}, ${standing.kind}${joinPoint}, ${track?.mode ?? "disconnected"} at ${track?.appendedIndex ?? 0}${owed}`;
  }
}
