/**
 * Where a new leader of several slots must cut their logs. Its logs may come from different voters, so an entry may be there
 * without one that it links to: another part of its transaction, or the entry that came before it in the table. Such an entry
 * was never committed. It goes with all behind it, and that may break further links. Pure.
 */

import type { GroupLink } from "../../../binlog/group-link.ts";

/** The entries of one slot behind its commit index. */
export interface UncommittedTail {
  readonly commitIndex: number;
  /** The term of each entry. */
  readonly terms: readonly number[];
  readonly links: readonly { readonly index: number; readonly to: GroupLink }[];
}

/** @param tails by slot. @returns the last index that each slot keeps. */
export function findLastWhole(tails: readonly UncommittedTail[]): number[] {
  const ends = tails.map(({ commitIndex, terms }) => commitIndex + terms.length);
  const dependents = tails.map((): { slot: number; index: number; needs: number }[] => []);
  const broken: { slot: number; index: number }[] = [];
  for (const [slot, { links }] of tails.entries()) {
    for (const { index, to } of links) {
      const target = tails[to.slot];
      if (target !== undefined && to.index <= target.commitIndex) continue;
      if (target?.terms[to.index - target.commitIndex - 1] !== to.term) broken.push({ slot, index });
      else dependents[to.slot]?.push({ slot, index, needs: to.index });
    }
  }
  for (const list of dependents) list.sort((a, b) => a.needs - b.needs);
  for (let next = broken.pop(); next !== undefined; next = broken.pop()) {
    const { slot, index } = next;
    ends[slot] = Math.min(ends[slot] ?? 0, index - 1);
    const list = dependents[slot] ?? [];
    while ((list.at(-1)?.needs ?? 0) >= index) broken.push(...list.splice(-1));
  }
  return ends;
}
