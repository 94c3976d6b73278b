/**
 * Classifies error replies for the metrics, by who has to act on them.
 * For example, NOAUTH is "denied" (fix the client's login), and CLUSTERDOWN is "unavailable" (fix the cluster).
 */

import type { ErrorReason } from "../../calls/command-counts.ts";

const BY_NAME: ReadonlyMap<string, ErrorReason> = new Map([
  ["NOAUTH", "denied"],
  ["WRONGPASS", "denied"],
  ["NOPERM", "denied"],
  ["READONLY", "denied"],
  ["MOVED", "redirect"],
  ["OOM", "full"],
  ["CLUSTERDOWN", "unavailable"],
  ["TRYAGAIN", "unavailable"],
  ["NOREPLICAS", "unavailable"],
  ["MISCONF", "unavailable"],
  ["LOADING", "unavailable"],
  ["BUSY", "unavailable"],
]);
/** Matches the cluster failures that have only the generic prefix ERR. */
const UNNAMED_FAILURE = /^ERR (outcome unknown|internal error|the (disk of the )?database )/;

/**
 * Classifies an error reply.
 * @param name The error's first word, such as `BUSY`.
 * @param text The error's text, or at least its first 32 characters.
 */
export function reasonOfError(name: string, text: string): ErrorReason {
  return BY_NAME.get(name) ?? (UNNAMED_FAILURE.test(text) ? "unavailable" : "command");
}
