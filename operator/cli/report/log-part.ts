/** Turns one process's log into a file of `pika report`. */

import { countOf } from "../../../node/base/text/count-of.ts";
import type { RawLine } from "../logs/log-source.ts";
import { redactLogLine } from "./redaction.ts";
import type { ReportPart } from "./report-part.ts";

/** The newest lines of a log are kept, up to this many characters. */
export const MAX_LOG_CHARS = 4 * 1024 * 1024;

export function logPart(name: string, read: (signal: AbortSignal) => AsyncIterable<RawLine>): ReportPart {
  return {
    path: `logs/${name.replaceAll("/", ".")}.log`,
    read: async (signal) => {
      let lines: string[] = [];
      let first = 0;
      let size = 0;
      let droppedCount = 0;
      for await (const { text } of read(signal)) {
        signal.throwIfAborted();
        lines.push(text);
        for (size += text.length + 1; size > MAX_LOG_CHARS; droppedCount++) size -= (lines[first++]?.length ?? 0) + 1;
        if (2 * first > lines.length) [lines, first] = [lines.slice(first), 0];
      }
      const kept = lines.slice(first).map((line) => `${redactLogLine(line)}\n`);
      return (
        (droppedCount > 0 ? `(${countOf(droppedCount, "older line is", "older lines are")} left out)\n` : "") +
        kept.join("")
      );
    },
  };
}
