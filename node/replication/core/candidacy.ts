/**
 * Decides the next step of a candidate, which is a replica that is about to lead.
 * The input is what the other replicas have reported. Pure.
 *
 * Invariants
 * 1. The new leader continues the log with the highest {term, index}.
 *    Empty logs are ignored, and so are logs that a snapshot is replacing.
 * 2. A replica never leads in a term that is already used by an entry of any known log, or that is below its own log's term.
 * 3. A replica may choose its own term. It then leads only after every other replica has promised that term to it.
 * 4. With `minInSyncReplicas` = w, every acknowledged write is on w + 1 replicas.
 *    So the candidate may lack the answers of at most w.
 *    A suspect replica may have lost such writes, so it counts as not having answered. That includes the candidate itself.
 * 5. If the slot's in-sync set has members, these rules replace 1 and 4:
 *    - A member that is not suspect has every acknowledged write. It needs no answers, and only ever extends its log.
 *    - Any other candidate must hear such a member, or all members. Only a member's log may replace a part of its own.
 *    - After a user has accepted data loss, the set says nothing about who has which writes. Invariant 1 then holds again.
 * 6. A restored volume has lost synced entries too, so their last copy may be on any replica. If the candidate or a set member
 *    is restored, and no answer proves that the candidate can get every acknowledged write, it hears all replicas.
 *    Invariant 1 then holds. Only a user who accepts data loss ends that wait.
 */

import type { NodeId } from "../../meta/ids.ts";
import { MIN_TERM_LEAP } from "../../meta/topology/voters.ts";
import type { LogPosition } from "../../wire/replication/binlog-sync.ts";
import type { Standing } from "../../wire/replication/positions.ts";

/** Another replica of the slot, as the candidate sees it. */
export interface OtherReplica {
  readonly node: NodeId;
  /** The replica's reported state and log position. Undefined until it has answered. */
  readonly standing: Standing | undefined;
  /** Whether the candidate still waits for this replica's answer. If false, the candidate may lead without that answer. */
  readonly isAwaited: boolean;
  /** Whether the candidate has given up fetching from this replica. */
  readonly isGivenUp: boolean;
  /**
   * Whether the replica is a learner. A learner counts as unheard, because it may replace a lost replica whose entries it does
   * not have yet.
   */
  readonly isLearner: boolean;
  /** Whether the replica is the target of a move, and no reply has relied on its acknowledgement yet. */
  readonly isJoining?: boolean;
  readonly isSetMember?: boolean;
}

export interface CandidateView {
  /** The term in which the candidate wants to lead. */
  readonly term: number;
  /**
   * True if the candidate chose `term` itself, because no manager has assigned one.
   * Every other replica must then agree to that term.
   */
  readonly needsAll: boolean;
  /** The highest term that the candidate has seen. */
  readonly seenTerm: number;
  /** The position of the candidate's last log entry. */
  readonly last: LogPosition;
  readonly others: readonly OtherReplica[];
  /** The table's `minInSyncReplicas`, or 0 if an administrator has accepted data loss in this slot. */
  readonly minInSync: number;
  /** Whether the candidate's own log may have lost acknowledged writes in a power cut (replicas/suspect-replicas.ts). */
  readonly isSuspect?: boolean;
  /** Whether the candidate's volume was restored from a snapshot. Such a candidate is also suspect. */
  readonly isRestored?: boolean;
  readonly isSetMember?: boolean;
  /** Whether a user has accepted data loss in this slot. That makes the candidate the only member, whatever its log has. */
  readonly acceptsLoss?: boolean;
}

export type CandidateStep =
  | { readonly kind: "wait" }
  /** Fetch the newer entries from `node`, then decide again. */
  | { readonly kind: "fetch"; readonly node: NodeId }
  | { readonly kind: "lead" }
  /** Ask all others for a promise of this higher term. */
  | { readonly kind: "raise"; readonly term: number }
  /** The term is already used or outdated. Wait for a manager to assign a newer one. */
  | { readonly kind: "yield" };

const WAIT: CandidateStep = { kind: "wait" };

export function decideCandidacy(view: CandidateView): CandidateStep {
  const { term, needsAll, seenTerm, others } = view;
  const highestTerm = highestTermOf(seenTerm, others);
  if (needsAll) {
    const isRefused = others.some(({ standing }) => standing !== undefined && lastSeenTerm(standing) > term);
    if (isRefused || seenTerm >= term || others.some((other) => refusesTerm(other, term))) {
      return { kind: "raise", term: highestTerm + 1 };
    }
    if (!others.every(({ standing }) => hasLog(standing) || standing?.kind === "copying")) return WAIT;
  } else if (others.some(({ standing, isAwaited }) => isAwaited && !isFinal(standing))) return WAIT;
  const isEnough = hasHeardEnough(view);
  if (!isEnough && !awaitsOnlyCopies(view)) return WAIT;
  if ((findMore(view, () => true)?.last.term ?? 0) >= term) return { kind: "yield" };
  const best = findMore(view, (other, last) => mayFetch(view, other, last));
  if (best !== undefined) return { kind: "fetch", node: best.node };
  if (!isEnough) return WAIT;
  return seenTerm >= term ? { kind: "yield" } : { kind: "lead" };
}

/** The highest term that the candidate or any replica that answered has seen. */
export function highestTermOf(seenTerm: number, others: readonly Pick<OtherReplica, "standing">[]): number {
  return Math.max(seenTerm, ...others.map(({ standing }) => lastSeenTerm(standing)));
}

/** Whether the candidate is known to have every acknowledged write. */
export function isComplete({ isSetMember, isSuspect }: Pick<CandidateView, "isSetMember" | "isSuspect">): boolean {
  return isSetMember === true && !isSuspect;
}

/** Whether the candidate must hear all replicas, and may fetch from any of them, because a volume was restored. */
export function needsEveryLog(view: CandidateView): boolean {
  const isRestored = ({ isSetMember, standing }: OtherReplica) => isSetMember && standing?.kind === "restored";
  if (view.acceptsLoss || !(view.isRestored || view.others.some(isRestored))) return false;
  return !(hasSet(view) ? hasWholeMember(view) : view.minInSync > 0 && countUnheard(view) <= view.minInSync);
}

/** Whether the replica has said where its log ends, or that it has none. */
export function isHeard({ standing }: Pick<OtherReplica, "standing">): boolean {
  return hasLog(standing) || standing?.kind === "absent";
}

/**
 * Whether the candidate should fetch from the replicas that it has heard, although it must still hear others.
 * A torn replica answers `copying` for as long as the candidate is so far behind that it would need a snapshot.
 */
function awaitsOnlyCopies(view: CandidateView): boolean {
  return needsEveryLog(view) && view.others.every((other) => isHeard(other) || other.standing?.kind === "copying");
}

function hasSet({ isSetMember, others }: CandidateView): boolean {
  return isSetMember === true || others.some((other) => other.isSetMember);
}

function hasWholeMember(view: CandidateView): boolean {
  // A term opens with an entry, so a member whose log is empty proves nothing.
  const isWhole = ({ standing }: OtherReplica) => standing?.kind === "standing" && standing.last.index > 0;
  return isComplete(view) || view.others.some((other) => other.isSetMember && isWhole(other));
}

/**
 * Whether the candidate may fetch from `other`, whose log ends at `last`. A log of the same term only extends the candidate's.
 * One of a later term may make it cut a slot's entries, and so a part of a transaction.
 */
function mayFetch(view: CandidateView, other: OtherReplica, last: LogPosition): boolean {
  if (!hasSet(view) || view.acceptsLoss || needsEveryLog(view)) return true;
  if (other.isSetMember) return last.term === view.last.term || !isComplete(view);
  // After a restore of metadata, two leaders may have used one term. The manager then leaps the term, and drops one of them.
  return last.term === view.last.term && view.term - last.term < MIN_TERM_LEAP;
}

function hasHeardEnough(view: CandidateView): boolean {
  const { minInSync, others } = view;
  if (needsEveryLog(view)) return others.every(isHeard);
  if (hasSet(view)) return hasWholeMember(view) || others.filter(({ isSetMember }) => isSetMember).every(isHeard);
  if (minInSync === 0 || others.every(({ standing, isJoining }) => isJoining || isFinal(standing))) return true;
  return countUnheard(view) <= minInSync;
}

/** Counts the replicas that prove nothing about the acknowledged writes. That can include the candidate. */
function countUnheard({ others, isSuspect }: CandidateView): number {
  const counted = others.filter(({ isJoining }) => !isJoining);
  const unheard = counted.filter(({ standing, isLearner }) => isLearner || standing?.kind !== "standing");
  return unheard.length + (isSuspect ? 1 : 0);
}

/** Whether the replica's log can be fetched. */
function hasLog(standing: Standing | undefined): boolean {
  return standing?.kind === "standing" || standing?.kind === "suspect" || standing?.kind === "restored";
}

/** Whether a log that ends at `a` is more up to date than a log that ends at `b`. */
function isMore(a: LogPosition, b: LogPosition): boolean {
  return a.term > b.term || (a.term === b.term && a.index > b.index);
}

function lastSeenTerm(standing: Standing | undefined): number {
  return standing === undefined ? 0 : Math.max(standing.term, standing.last.term);
}

/** Whether the replica refuses `term` because it has given that term to another replica. */
function refusesTerm({ standing }: OtherReplica, term: number): boolean {
  return standing?.kind === "refusing" && standing.term >= term;
}

/** Whether the replica has reported a final log position. A replica that still leads an older term may append more entries. */
function isFinal(standing: Standing | undefined): boolean {
  return standing !== undefined && standing.kind !== "leading";
}

function findMore(
  { last, others }: CandidateView,
  accepts: (other: OtherReplica, last: LogPosition) => boolean,
): { node: NodeId; last: LogPosition } | undefined {
  let best: { node: NodeId; last: LogPosition } | undefined;
  for (const other of others) {
    const { node, standing, isGivenUp } = other;
    if (isGivenUp || standing === undefined || !hasLog(standing) || standing.last.index === 0) continue;
    if (!accepts(other, standing.last)) continue;
    if (isMore(standing.last, best?.last ?? last)) best = { node, last: standing.last };
  }
  return best;
}
