/** The exit code of a `pika restore` that has failed. It tells a supervisor whether to run the command again. */

import { codeOf } from "../../node/base/errors.ts";

const RETRY = 1;
const PERMANENT_FAILURE = 2;
/** A partial restore has finished, but some keys are missing. An import uses the same exit code. */
const KEYS_MISSING = 3;

const PERMANENT_CODES = new Set([
  ...["InvalidOption", "BadStoreUrl", "BadStoreEndpoint", "BadStoreRegion", "BadCaFile", "BadObjectKey"],
  ...["TableNotInArchive", "AmbiguousTable", "BackupNotFound", "TimeOutsideWindow", "NothingRestorable"],
  ...["ClockWrong", "MomentExpired", "ArchiveDamaged", "ArchiveTooNew", "LogEntryUnknown"],
  ...["TargetNotEmpty", "OtherRestore", "KeyRefused", "NothingToAccept"],
  ...["NoMatchingKeys", "TargetClosed", "CommandDenied"],
]);

export function restoreExitCodeOf(error: unknown): number {
  if (codeOf(error) === "KeysNotRestored" || codeOf(error) === "KeysEvicted") return KEYS_MISSING;
  return PERMANENT_CODES.has(codeOf(error) ?? "") ? PERMANENT_FAILURE : RETRY;
}
