/**
 * Set operations on time spans. Times are whole milliseconds, and a span includes both its ends.
 * The spans in a list are sorted, and neither overlap nor adjoin.
 */

import { formatTime } from "../../../node/base/text/format-time.ts";
import type { RestorableWindow } from "../../../node/meta/api/backup-api.ts";

export type Spans = readonly RestorableWindow[];

export function covers(spans: Spans, timeMs: number): boolean {
  return spans.some(({ fromMs, untilMs }) => fromMs <= timeMs && timeMs <= untilMs);
}

export function unite(a: Spans, b: Spans): Spans {
  const united: RestorableWindow[] = [];
  for (const { fromMs, untilMs } of [...a, ...b].sort((x, y) => x.fromMs - y.fromMs)) {
    const last = united.at(-1);
    if (last !== undefined && fromMs <= last.untilMs + 1) last.untilMs = Math.max(last.untilMs, untilMs);
    else united.push({ fromMs, untilMs });
  }
  return united;
}

export function subtract(from: Spans, taken: Spans): Spans {
  return taken.reduce<Spans>(
    (left, cut) =>
      left
        .flatMap(({ fromMs, untilMs }) => [
          { fromMs, untilMs: Math.min(untilMs, cut.fromMs - 1) },
          { fromMs: Math.max(fromMs, cut.untilMs + 1), untilMs },
        ])
        .filter(({ fromMs, untilMs }) => fromMs <= untilMs),
    from,
  );
}

export function intersect(a: Spans, b: Spans): Spans {
  return subtract(a, subtract(a, b));
}

export function formatSpans(spans: Spans): string {
  return spans.map(({ fromMs, untilMs }) => `${formatTime(fromMs)} to ${formatTime(untilMs)}`).join(", ");
}
