/**
 * Detects missing log objects and base copies from the headers of the existing log objects, read oldest first.
 * The only state comes from the last header, so a scan can stop and resume anywhere.
 * coverage.ts works out which moments a missing object makes unrestorable.
 */

import type { BaseCopy, LogHeader } from "../objects.ts";
import { covers, intersect, type Spans } from "./spans.ts";

/** Returns, by slot, the log index after which the object's entries begin. */
export function startsOf({ slots, runs }: LogHeader): number[] {
  const starts = slots.map(({ position }) => position.index);
  for (const { slot, previous } of runs.toReversed()) starts[slot] = previous.index;
  return starts;
}

/**
 * If a slot's log broke after `nextMs`, only an earlier object can restore that moment.
 * That object may have had no entries, so its loss leaves no hole in the indexes.
 */
function findLostWindowEnd({ slots, windows }: LogHeader, nextMs: number): string | undefined {
  if (!covers(windows, nextMs)) return undefined;
  const slot = slots.findIndex(({ sinceMs }) => sinceMs === 0 || sinceMs > nextMs);
  return slot < 0 ? undefined : `a log object before it is missing, which was the last before a gap in slot ${slot}`;
}

export class Continuity {
  readonly #copies: ReadonlyMap<number, readonly BaseCopy[]>;
  /**
   * Each slot's highest log index in any header so far. The last header alone is not enough, because it may be from a second
   * archiver that lags.
   */
  #indexes: readonly number[] = [];
  /** The latest restorable time in the log headers visited so far. */
  #untilMs = -1;

  /** @param copies all complete base copies of the table. */
  constructor(copies: readonly BaseCopy[]) {
    this.#copies = Map.groupBy(copies, ({ slot }) => slot);
  }

  /**
   * Checks the next log header, and returns a message if a log object or base copy before it is missing.
   * Only objects that are needed for the times in `promised` count, so deletions by retention are not reported.
   */
  visit(header: LogHeader, promised: Spans): string | undefined {
    const [next] = intersect(promised, [{ fromMs: this.#untilMs + 1, untilMs: Number.MAX_SAFE_INTEGER }]);
    const problem =
      next &&
      (this.#findHole(header, next.fromMs) ??
        this.#findAbsentCopy(header, next.fromMs) ??
        findLostWindowEnd(header, next.fromMs));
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
