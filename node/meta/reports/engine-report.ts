/** The report on a node's database in its heartbeat. */

import { z } from "zod";
import type { StorageReport } from "../storage-engine.ts";
import { indexReportSchema } from "./index-report.ts";

const MAX_TEXT_LENGTH = 1024;

export const engineReportSchema = z.object({
  /** Always RocksDB, because a node converts a LevelDB database before it registers. */
  engine: z.string().max(32).optional(),
  damage: z.string().max(MAX_TEXT_LENGTH).optional(),
  indexes: indexReportSchema.optional(),
  largeReadAheadKib: z.number().nonnegative().optional(),
});
export type EngineReport = z.infer<typeof engineReportSchema>;

/** Builds the report. A long text is truncated, because a manager would otherwise refuse the whole heartbeat. */
export function makeEngineReport(storage: StorageReport | undefined): EngineReport {
  return { ...storage, engine: "RocksDB", damage: storage?.damage?.slice(0, MAX_TEXT_LENGTH) };
}

/** Returns a node's storage engine, from the `load` of its last heartbeat. */
export function engineOf(load: { readonly storage?: EngineReport | undefined } | null | undefined): string | undefined {
  return load?.storage?.engine;
}
