/**
 * The storage engine report in a node's heartbeat. It was added in 0.3.0: older nodes do not send it,
 * and older managers ignore it.
 */

import { z } from "zod";
import { STORAGE_ENGINES, type StorageReport } from "../storage-engine.ts";
import { indexReportSchema } from "./index-report.ts";

const MAX_TEXT_LENGTH = 1024;

export const engineReportSchema = z.object({
  /** A StorageEngine; later versions may add others. Absent while the database is not open, or is empty and has no engine yet. */
  engine: z.string().max(32).optional(),
  /** The engine that `--engine` names. Absent for `auto`. */
  requested: z.string().max(32).optional(),
  blocker: z.string().max(MAX_TEXT_LENGTH).optional(),
  damage: z.string().max(MAX_TEXT_LENGTH).optional(),
  indexes: indexReportSchema.optional(),
});
export type EngineReport = z.infer<typeof engineReportSchema>;

/**
 * Builds the report. Long texts are truncated, because a manager would otherwise refuse the whole heartbeat.
 * @param option the value of `--engine`.
 */
export function makeEngineReport(storage: StorageReport | undefined, option: string): EngineReport {
  return {
    engine: storage?.engine,
    requested: STORAGE_ENGINES.find((engine) => engine.toLowerCase() === option),
    blocker: storage?.blocker?.slice(0, MAX_TEXT_LENGTH),
    damage: storage?.damage?.slice(0, MAX_TEXT_LENGTH),
    indexes: storage?.indexes,
  };
}

/**
 * Returns a node's storage engine, from the `load` of its last heartbeat.
 * A heartbeat without `storage` comes from an old release that supports only LevelDB.
 */
export function engineOf(load: { readonly storage?: EngineReport | undefined } | null | undefined): string | undefined {
  if (!load) return undefined;
  return load.storage === undefined ? "LevelDB" : load.storage.engine;
}
