/**
 * The findings and progress of the archive checks.
 * They are stored in the archive, so that the next archiver can resume (docs/formats/archive.md).
 * Each save uses a new key, because a locked bucket refuses overwrites.
 */

import { z } from "zod";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { countSchema } from "../../../node/meta/schemas.ts";
import { Gate } from "../../../node/replication/gate.ts";
import { packDocument, unpackDocument } from "../../archive/container.ts";
import { orDamage } from "../../archive/documents.ts";
import { checkRecordKey, checksFolder, parseStamp } from "../../archive/names.ts";
import { type ArchiverContext, archiveLevel } from "../table-context.ts";

const tableDamageSchema = z.object({
  foundMs: countSchema,
  message: z.string(),
  /** The time spans that were removed from the windows. They are added back if their objects reappear. */
  withdrawn: z.array(z.object({ fromMs: countSchema, untilMs: countSchema })),
  /** The keys of the objects that exist but are corrupt. */
  damagedKeys: z.array(z.string()),
  /** The ids of the named backups that cannot be restored. */
  lostBackups: z.array(z.string()),
});
export type TableDamage = z.infer<typeof tableDamageSchema>;

/**
 * A named backup that can no longer be restored,
 * because it has lost its document or objects of a table that is no longer archived.
 * Losses in a table that is still archived are recorded in TableDamage instead.
 */
const lostBackupSchema = z.object({
  reason: z.string(),
  /** The folder of the table that has lost objects. */
  folder: z.string().optional(),
});
export type LostBackup = z.infer<typeof lostBackupSchema>;

const passSchema = z.object({
  startedMs: countSchema,
  /**
   * The progress of each table, by folder. `after` is the last key that was checked.
   * `lastKey` was the newest log object when the check began.
   */
  tables: z.record(
    z.string(),
    z.object({ costBytes: countSchema, lastKey: z.string(), after: z.string(), isDone: z.boolean() }),
  ),
});
export type CheckPass = z.infer<typeof passSchema>;

const contentSchema = z.object({
  /** Keyed by the table's folder. */
  damage: z.record(z.string(), tableDamageSchema),
  lostBackups: z.array(lostBackupSchema.extend({ id: z.string() })).default([]),
  /** Absent while the periodic check is off. */
  check: z
    .object({
      enabledMs: countSchema,
      last: z.object({ startedMs: countSchema, finishedMs: countSchema, isIntact: z.boolean() }).optional(),
      running: passSchema.optional(),
    })
    .optional(),
});
type Content = z.infer<typeof contentSchema>;

type RecordContext = Pick<ArchiverContext, "store" | "topology" | "run" | "logger">;

export class CheckRecord {
  /** The checks' findings and progress. Callers modify this object in place, and then call `save`. */
  content: Content = { damage: {}, lostBackups: [] };
  isLoaded = false;
  readonly #context: RecordContext;
  readonly #saves = new Gate(1);
  /** The object keys of the saved records, oldest first. Each `save` deletes all but the newest. */
  #keys: string[] = [];

  constructor(context: RecordContext) {
    this.#context = context;
  }

  /** Loads the newest saved state of the archive checks. If that is damaged, it is ignored and the checks start over. */
  async load(signal: AbortSignal): Promise<void> {
    const { store, topology, logger } = this.#context;
    const listed = await Array.fromAsync(store.list(checksFolder(topology().clusterId), { signal }));
    this.#keys = listed.map(({ key }) => key).filter((key) => parseStamp(key) !== undefined);
    const key = this.#keys.at(-1);
    const bytes = key === undefined ? undefined : await store.get(key, { signal });
    if (key !== undefined && bytes !== undefined) {
      const content = await orDamage(Promise.try(() => unpackDocument(contentSchema, { key, bytes })));
      if (content instanceof OperatingError) logger.warn({ error: content }, "ignoring the record of earlier checks");
      else this.content = content;
    }
    this.isLoaded = true;
  }

  save(signal: AbortSignal): Promise<void> {
    const { store, topology, run } = this.#context;
    return this.#saves.run(async () => {
      // Use a sequence number as the stamp's time, so that a wrong clock cannot reorder the records.
      const timeMs = (parseStamp(this.#keys.at(-1) ?? "")?.timeMs ?? 0) + 1;
      const key = checkRecordKey(topology().clusterId, { timeMs, run });
      this.#keys.push(key);
      await store.put(key, packDocument(this.content, archiveLevel(this.#context)), { signal });
      try {
        for (; this.#keys.length > 1; this.#keys.shift()) await store.delete(this.#keys[0] as string, { signal });
      } catch (error) {
        // A locked bucket may refuse to delete the old records. The next save tries again.
        if (codeOf(error) === undefined) throw error;
      }
    });
  }
}
