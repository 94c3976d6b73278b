/** The exit code of a `pika restore` that has failed. It tells a supervisor whether to run the command again. */

import { codeOf } from "../../node/base/errors.ts";

const RETRY = 1;
const PERMANENT_FAILURE = 2;

const PERMANENT_CODES = new Set([
  ...["InvalidOption", "BadStoreUrl", "BadStoreEndpoint", "BadStoreRegion", "BadCaFile", "BadObjectKey"],
  ...["TableNotInArchive", "AmbiguousTable", "BackupNotFound", "TimeOutsideWindow", "NothingRestorable"],
  ...["ArchiveDamaged", "ArchiveTooNew", "LogEntryUnknown"],
  ...["TargetNotEmpty", "OtherRestore", "KeyRefused"],
]);

export function restoreExitCodeOf(error: unknown): number {
  return PERMANENT_CODES.has(codeOf(error) ?? "") ? PERMANENT_FAILURE : RETRY;
}
