/** The state file of `pika import --follow` (docs/formats/import-state.md). It holds no password, key or value. */

import { readFileSync } from "node:fs";
import { z } from "zod";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { logReadingSchema } from "../../../operator/redis/table-logs.ts";
import { writeStateFile } from "../journal.ts";
import { sourceHistorySchema } from "./core/source-history.ts";

export const DEFAULT_STATE_FILE = "pika-import-follow.json";

/**
 * The schema of the state file. The file is written after the startup checks, and before the first key is copied.
 * So its existence shows that the import was allowed to delete the keys that only the target has.
 */
const stateSchema = z.object({
  kind: z.literal("follow"),
  version: z.literal(1),
  /** Identifies the import, as `SOURCE_URL to TARGET_URL`. The URLs have no passwords. */
  job: z.string(),
  /**
   * Identifies the source's master processes at the start of the last run. It decides in a file without `sourceHistory`.
   * Empty if the source has no reliable identity.
   */
  sourceIdentity: z.string(),
  /** See `KnownHistory`. The next run checks that the source still has these writes. */
  sourceHistory: sourceHistorySchema.optional(),
  isHistoryComplete: z.boolean().optional(),
  /**
   * Makes the names of this import's marker keys unique (target-markers.ts).
   * It is the source's URL in the first run, and stays the same if that URL changes. It defaults to the source's URL in `job`.
   */
  markerSalt: z.string().optional(),
  /** The id of the last run, which that run wrote into its claim keys in the target (target-claim.ts). */
  runId: z.string().optional(),
  /** The target's log positions when the last run stopped. The next run uses them to detect other clients' writes. */
  targetLogs: logReadingSchema.optional(),
  isFinished: z.boolean(),
  /** The import has stopped because of a sign of lost data that `sourceHistory` does not show. */
  isSourceLost: z.boolean().optional(),
  /** True if the import stopped because another import had taken over its target. */
  isTakenOver: z.boolean().optional(),
});

export type FollowState = Omit<z.infer<typeof stateSchema>, "kind" | "version">;

/** Reads the state file. Returns undefined if it does not exist. @throws OperatingError `StateFile` */
export function readState(path: string): FollowState | undefined {
  try {
    return stateSchema.parse(JSON.parse(readFileSync(path, "utf8")));
  } catch (error) {
    const code = codeOf(error);
    if (code === "ENOENT") return undefined;
    const why = code === undefined ? "is not the state of an import with --follow" : `cannot be read (${code})`;
    throw new OperatingError("StateFile", `${path} ${why}: pass another --state-file`);
  }
}

/** Replaces the state file atomically. @throws OperatingError `StateFile` */
export function writeState(path: string, state: FollowState): void {
  writeStateFile(path, { kind: "follow", version: 1, ...state });
}
