/**
 * What a replica that is to lead does next, from what the other replicas said of themselves. Pure.
 *
 * Invariants
 * 1. The log with the highest {term, index} is the one that is led on; an empty log and one that is being replaced by a
 *    copy never count as more.
 * 2. Nobody leads in a term that an entry of a known log has already, or that its own log has passed.
 * 3. A term of a replica's own making is led only when every other replica has promised it.
 * 4. Where replies wait for w followers, w + 1 replicas have each acknowledged write, so at most w may be left unheard.
 *    A suspect replica, the candidate included, counts as unheard: it may have lost what it acknowledged.
 */

import type { NodeId } from "../../meta/ids.ts";
import type { LogPosition } from "../../wire/replication/binlog-sync.ts";
import type { Standing } from "../../wire/replication/positions.ts";

/** Another replica of the slot, as the candidate sees it. */
export interface OtherReplica {
  readonly node: NodeId;
  /** Undefined: it has not answered. */
  readonly standing: Standing | undefined;
  /** Whether an answer is still waited for; without it the candidate leads all the same. */
  readonly isAwaited: boolean;
  /** It could not be fetched from. */
  readonly isGivenUp: boolean;
  /** It may stand in for a lost replica whose entries it does not have yet. */
  readonly isLearner: boolean;
  /** It is the target of a move, and no reply has counted on it yet. */
  readonly isJoining?: boolean;
}

export interface CandidateView {
  /** The term that is to be led in. */
  readonly term: number;
  /** No manager gave that term: all others must promise it. */
  readonly needsAll: boolean;
  /** The highest term that the own replica has seen. */
  readonly seenTerm: number;
  /** The own last entry. */
  readonly last: LogPosition;
  readonly others: readonly OtherReplica[];
  /** See WantedReplica. */
  readonly minInSync: number;
  /** See suspect-replicas.ts. */
  readonly isSuspect?: boolean;
}

export type CandidateStep =
  | { readonly kind: "wait" }
  /** Have what that node has more, then decide again. */
  | { readonly kind: "fetch"; readonly node: NodeId }
  | { readonly kind: "lead" }
  /** Ask all others for a promise of this higher term. */
  | { readonly kind: "raise"; readonly term: number }
  /** The term is used or passed: only a newer one, from a manager, helps. */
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
  if (!hasHeardEnough(view)) return WAIT;
  const best = findMore(view);
  if (best !== undefined && best.last.term >= term) return { kind: "yield" };
  if (best !== undefined) return { kind: "fetch", node: best.node };
  return seenTerm >= term ? { kind: "yield" } : { kind: "lead" };
}

/** The highest term that the candidate or any replica that answered has seen. */
export function highestTermOf(seenTerm: number, others: readonly Pick<OtherReplica, "standing">[]): number {
  return Math.max(seenTerm, ...others.map(({ standing }) => lastSeenTerm(standing)));
}

function hasHeardEnough(view: CandidateView): boolean {
  const { minInSync } = view;
  const others = view.others.filter(({ isJoining }) => !isJoining);
  if (minInSync === 0 || others.every(({ standing }) => isFinal(standing))) return true;
  const unheard = others.filter(({ standing, isLearner }) => isLearner || standing?.kind !== "standing");
  return unheard.length + (view.isSuspect ? 1 : 0) <= minInSync;
}

/** Whether the replica's log can be fetched. */
function hasLog(standing: Standing | undefined): boolean {
  return standing?.kind === "standing" || standing?.kind === "suspect";
}

/** Whether `a` is the log that wins over `b`. */
function isMore(a: LogPosition, b: LogPosition): boolean {
  return a.term > b.term || (a.term === b.term && a.index > b.index);
}

function lastSeenTerm(standing: Standing | undefined): number {
  return standing === undefined ? 0 : Math.max(standing.term, standing.last.term);
}

/** It has given the very term to another. */
function refusesTerm({ standing }: OtherReplica, term: number): boolean {
  return standing?.kind === "refusing" && standing.term >= term;
}

/** A leader of an older term may still take entries. */
function isFinal(standing: Standing | undefined): boolean {
  return standing !== undefined && standing.kind !== "leading";
}

function findMore({ last, others }: CandidateView): { node: NodeId; last: LogPosition } | undefined {
  let best: { node: NodeId; last: LogPosition } | undefined;
  for (const { node, standing, isGivenUp } of others) {
    if (isGivenUp || standing === undefined || !hasLog(standing) || standing.last.index === 0) continue;
    if (isMore(standing.last, best?.last ?? last)) best = { node, last: standing.last };
  }
  return best;
}
