/**
 * Notices missing log objects and base copies from the headers of those that exist, oldest first. Its only state is the last
 * header, so a scan can stop and continue anywhere. It says that something is missing; coverage.ts says what that costs.
 */

import type { BaseCopy, LogHeader } from "../objects.ts";
import { intersect, type Spans } from "./spans.ts";

/** The index after which the object's entries of each slot begin. */
export function startsOf({ slots, runs }: LogHeader): number[] {
  const starts = slots.map(({ position }) => position.index);
  for (const { slot, previous } of runs.toReversed()) starts[slot] = previous.index;
  return starts;
}

export class Continuity {
  readonly #copies: ReadonlyMap<number, readonly BaseCopy[]>;
  /** By slot, the highest index so far. The objects of two archivers alternate, and either may be ahead. */
  #indexes: readonly number[] = [];
  /** The objects so far cover the moments up to this time. */
  #untilMs = -1;

  /** @param copies all complete base copies of the table. */
  constructor(copies: readonly BaseCopy[]) {
    this.#copies = Map.groupBy(copies, ({ slot }) => slot);
  }

  /** Says what one of the `promised` moments lacks before this object. The holes that retention leaves are no problem. */
  visit(header: LogHeader, promised: Spans): string | undefined {
    const [next] = intersect(promised, [{ fromMs: this.#untilMs + 1, untilMs: Number.MAX_SAFE_INTEGER }]);
    const problem = next && (this.#findHole(header, next.fromMs) ?? this.#findAbsentCopy(header, next.fromMs));
    this.#indexes = header.slots.map(({ position }, slot) => Math.max(position.index, this.#indexes[slot] ?? 0));
    this.#untilMs = Math.max(this.#untilMs, header.windows.at(-1)?.untilMs ?? -1);
    return problem;
  }

  #findHole(header: LogHeader, nextMs: number): string | undefined {
    for (const [slot, start] of startsOf(header).entries()) {
      if (start <= (this.#indexes[slot] ?? 0)) continue;
      const copies = this.#copies.get(slot) ?? [];
      if (copies.some(({ timeMs, position }) => timeMs <= nextMs && position.index >= start)) continue;
      return `a log object or base copy before it is missing, which had entry ${start} of slot ${slot}`;
    }
    return undefined;
  }

  #findAbsentCopy({ slots, windows }: LogHeader, nextMs: number): string | undefined {
    if (nextMs > (windows.at(-1)?.untilMs ?? -1)) return undefined;
    const slot = slots.findIndex(
      ({ base }, at) => base.timeMs > 0 && !this.#copies.get(at)?.some(({ timeMs }) => timeMs === base.timeMs),
    );
    return slot < 0 ? undefined : `the base copy of slot ${slot} that it builds on is missing`;
  }
}
