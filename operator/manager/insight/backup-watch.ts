/** Adds backup events to the time line: finished base copies, archive damage, and a backup that starts to fail or recovers. */

import type { BackupStatus } from "../../../node/meta/api/backup-api.ts";
import type { TableId } from "../../../node/meta/ids.ts";
import type { Timeline } from "./timeline.ts";

/** Base copies that finish within this time of each other become one event, because a scheduled run copies the tables in sequence. */
const COPIES_MS = 10 * 60_000;

export class BackupWatch {
  readonly #timeline: Timeline;
  /** The time of each table's last base copy; 0 before its first. */
  #copiedMs = new Map<TableId, number>();
  /** For each table, when damage was last found in its archive. 0 if none was ever found. */
  #damagedMs = new Map<TableId, number>();
  #isFailing = false;

  constructor(timeline: Timeline) {
    this.#timeline = timeline;
  }

  watch(status: BackupStatus | undefined): void {
    if (status === undefined || status.health === "unknown") return;
    const isFailing = status.health === "failing";
    if (isFailing && !this.#isFailing)
      this.#timeline.note({
        kind: "Backup",
        severity: "error",
        text: `the backup is failing: ${status.problem?.message}`,
      });
    const isHealthy = status.health === "healthy";
    if (isHealthy && this.#isFailing) this.#timeline.note({ kind: "Backup", text: "the backup works again" });
    // Keep `#isFailing` set until the backup is healthy. A backup that is only starting again has not recovered yet.
    this.#isFailing = isFailing || (this.#isFailing && !isHealthy);
    this.#watchDamage(status);
    const known = this.#copiedMs;
    this.#copiedMs = new Map();
    for (const { id, name, lastBaseCopyMs = 0 } of status.tables) {
      const knownMs = known.get(id) ?? lastBaseCopyMs;
      this.#copiedMs.set(id, Math.max(knownMs, lastBaseCopyMs));
      if (lastBaseCopyMs <= knownMs) continue;
      this.#timeline.note({
        kind: "Backup",
        tables: [name],
        joins: { name: "base copy", withinMs: COPIES_MS },
        text: ({ tables }) => `archived a base copy of ${tables}`,
      });
    }
  }

  /**
   * Adds an event when an archiver finds new damage in the archive. Damage that is already listed when this manager first checks
   * gets no event.
   */
  #watchDamage({ tables }: BackupStatus): void {
    const known = this.#damagedMs;
    this.#damagedMs = new Map();
    for (const { id, name, damage } of tables) {
      const knownMs = known.get(id) ?? damage?.foundMs ?? 0;
      this.#damagedMs.set(id, damage?.foundMs ?? knownMs);
      if (damage === undefined || damage.foundMs === knownMs) continue;
      this.#timeline.note({
        kind: "Backup",
        severity: "error",
        tables: [name],
        joins: { name: "damage", withinMs: COPIES_MS },
        text: ({ tables }) => `the archive has lost objects of ${tables}: ${damage.message}`,
      });
    }
  }
}
