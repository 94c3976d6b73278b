/**
 * Computes where a new leader of several slots must truncate their logs. An entry can link to an entry of another slot: another
 * part of its transaction, or the table's preceding entry. The logs may come from different voters, so a link's target may be
 * missing. An entry with such a broken link was never committed. It is removed with all later entries of its slot, which may
 * break further links. Pure.
 */

import type { GroupLink } from "../../../binlog/group-link.ts";

/** The entries of one slot after its commit index. */
export interface UncommittedTail {
  readonly commitIndex: number;
  /** The term of each entry. */
  readonly terms: readonly number[];
  readonly links: readonly { readonly index: number; readonly to: GroupLink }[];
}

/**
 * Returns the index after which each slot's log must be truncated, so that no remaining entry depends on a missing one.
 * `tails` and the result are indexed by slot.
 */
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
