/**
 * Implements WAIT for the slots that this node leads. The target in each slot is the log's last entry when the wait began.
 * A follower counts if its stream is open and it has acknowledged that entry. It need not have synced the entry to disk.
 * Invariant: a wait ends when its count is reached, it times out, its signal aborts, or this node stops leading one of its slots.
 */

import type { Clock } from "../../base/clock.ts";
import type { TableId } from "../../meta/ids.ts";

/** The last index of a slot's log when the wait began. */
export interface WaitTarget {
  readonly table: TableId;
  readonly slot: number;
  readonly index: number;
  /** A follower counts only once it has reported the entry as synced to its disk. */
  readonly isSynced?: boolean;
}

export interface WaitOptions {
  /** The number of followers to wait for. With 0 or less, the wait ends at once. */
  readonly count: number;
  /** 0 means no timeout. */
  readonly timeoutMs: number;
  /** Ends the wait early when the client or peer has left. */
  readonly signal: AbortSignal;
}

export interface FollowerProgressSource {
  /** Returns how many of the slot's followers have the entry at `target.index`, or undefined if this node does not lead the slot. */
  countFollowersAt(target: WaitTarget): number | undefined;
  /** Asks the slot's streaming followers to sync their logs up to `target.index` at once. Absent if there are never any. */
  askFsyncs?(target: WaitTarget): void;
  /** Calls `changed` whenever a result of `countFollowersAt` may have changed. Returns a function that unsubscribes. */
  onProgress(changed: () => void): () => void;
}

/**
 * Waits for followers, and resolves with the lowest follower count among `targets`.
 * The result is 0 if `targets` is empty, or if this node does not lead one of them.
 */
export async function waitForFollowers(
  targets: readonly WaitTarget[],
  options: WaitOptions,
  deps: { readonly source: FollowerProgressSource; readonly clock: Clock },
): Promise<number> {
  const { source } = deps;
  const counts = () => targets.map((target) => source.countFollowersAt(target));
  const isOver = () => {
    const now = counts();
    return now.includes(undefined) || smallest(now) >= options.count;
  };
  await waitForProgress(isOver, options, deps);
  return smallest(counts());
}

/**
 * Waits until `isOver` returns true, checking it whenever `source` reports progress.
 * It also resolves when the signal aborts, or after `timeoutMs`. A `timeoutMs` of 0 means no timeout.
 */
export async function waitForProgress(
  isOver: () => boolean,
  options: { readonly timeoutMs: number; readonly signal?: AbortSignal },
  { source, clock }: { readonly source: Pick<FollowerProgressSource, "onProgress">; readonly clock: Clock },
): Promise<void> {
  if (options.signal?.aborted || isOver()) return;
  const { promise, resolve } = Promise.withResolvers<void>();
  const end = () => resolve();
  const forget = source.onProgress(() => {
    if (isOver()) end();
  });
  const timer = options.timeoutMs > 0 ? clock.after(options.timeoutMs, end) : undefined;
  options.signal?.addEventListener("abort", end, { once: true });
  await promise;
  forget();
  timer?.cancel();
  options.signal?.removeEventListener("abort", end);
}

function smallest(counts: readonly (number | undefined)[]): number {
  return counts.length === 0 ? 0 : Math.min(...counts.map((count) => count ?? 0));
}
