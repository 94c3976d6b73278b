/** The state file of a following import (docs/formats/import-state.md). It holds no password, key or value. */

import { readFileSync } from "node:fs";
import { z } from "zod";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { logReadingSchema } from "../../../operator/redis/table-logs.ts";
import { writeStateFile } from "../journal.ts";

export const DEFAULT_STATE_FILE = "pika-import-follow.json";

/** The file is written before the first key, and only if the import may delete the keys that only the target has. */
const stateSchema = z.object({
  kind: z.literal("follow"),
  version: z.literal(1),
  /** Both URLs, without passwords. */
  job: z.string(),
  /** The processes of the source's masters at the last start. Empty if they cannot be distinguished from others. */
  sourceIdentity: z.string(),
  /** Part of the names of the target's markers. It is the source's first URL, which is also the default. */
  markerSalt: z.string().optional(),
  /** Names the last run in its claims. */
  runId: z.string().optional(),
  /** The target's logs after the last write of a run that has stopped. */
  targetLogs: logReadingSchema.optional(),
  isFinished: z.boolean(),
  /** The import has stopped because the source lost its data. */
  isSourceLost: z.boolean().optional(),
  /** The import has stopped because it found another import's claim. */
  isTakenOver: z.boolean().optional(),
});

export type FollowState = Omit<z.infer<typeof stateSchema>, "kind" | "version">;

/** Undefined if there is no file. @throws OperatingError `StateFile` */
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

/** A crash leaves the old file or the new one. @throws OperatingError `StateFile` */
export function writeState(path: string, state: FollowState): void {
  writeStateFile(path, { kind: "follow", version: 1, ...state });
}
