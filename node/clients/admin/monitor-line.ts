/** Formats a command for MONITOR. Arguments are quoted as in Redis, and passwords are redacted. */

import type { Argv } from "../../base/argv.ts";
import { quoteBytes } from "../../base/text/quote-bytes.ts";
import type { MonitorLine } from "../../wire/bus/monitor.ts";
import { REDACTED, secretsOf } from "../auth/secret-arguments.ts";

/**
 * MONITOR truncates a command's arguments after this many bytes in total.
 * Each argument counts 3 extra bytes, for its quotes and a space.
 */
export const MAX_SHOWN_BYTES = 256 * 1024;

export function quoteCommand(argv: Argv): string {
  const isSecret = secretsOf(argv);
  const words: string[] = [];
  let roomBytes = MAX_SHOWN_BYTES;
  for (let i = 0; i < argv.count && roomBytes > 0; i++) {
    const cutBytes = Math.max(0, argv.lengthOf(i) - roomBytes);
    const text = argv.buf.toString("latin1", argv.start(i), argv.end(i) - cutBytes);
    words.push(
      isSecret(i) ? quoteBytes(REDACTED) : quoteBytes(cutBytes === 0 ? text : `${text}... (${cutBytes} more bytes)`),
    );
    roomBytes -= text.length + 3;
  }
  if (words.length < argv.count) words.push(`"... (${argv.count - words.length} more arguments)"`);
  return words.join(" ");
}

/**
 * Formats one line of MONITOR output.
 * @param tableName The table in which the command ran, if that is not the monitor's own table. It is printed before `source`.
 */
export function formatLine({ micros, database, source, command }: MonitorLine, tableName: string | undefined): string {
  const time = `${Math.floor(micros / 1e6)}.${String(micros % 1e6).padStart(6, "0")}`;
  return `+${time} [${database} ${tableName === undefined ? "" : `${tableName}:`}${source}] ${command}\r\n`;
}
