/**
 * Stores the id and the point in time of each PikaBackup of a local cluster, in held-backups.json.
 * On Kubernetes, the PikaBackup's UID and status serve this purpose.
 *
 * Invariants:
 * 1. A PikaBackup that is removed from the manifests and added again gets a new id, so it is never mistaken for the old backup.
 * 2. A backup's point in time never changes. It is resent with every request, in case the manager's metadata was restored.
 */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { sha256 } from "../../../node/base/auth/mac.ts";
import { decodeJson } from "../../../node/base/decode.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { BackupRequest, HeldBackup, NamedBackup } from "../../../node/meta/api/backup-api.ts";
import { countSchema } from "../../../node/meta/schemas.ts";
import type { StateDirectory } from "../local/state-directory.ts";

/** The schema of held-backups.json. Each key is a backup id, derived from a PikaBackup's name and tables. */
const fileSchema = z.record(
  z.string(),
  z.object({ isHeld: z.boolean(), releaseCount: countSchema, timeMs: countSchema.optional() }),
);
type Entries = z.infer<typeof fileSchema>;

function idOf(plannedId: string, releaseCount: number): string {
  if (releaseCount === 0) return plannedId;
  return sha256(`${plannedId} ${releaseCount}`).slice(0, 32);
}

export class HeldBackups {
  readonly #state: StateDirectory;
  readonly #file: string;

  constructor(state: StateDirectory) {
    this.#state = state;
    this.#file = join(state.path, "held-backups.json");
  }

  /**
   * Updates held-backups.json to match `planned`, the PikaBackups in the current manifests.
   * Returns them as they must be sent to the manager, each with its id and, if known, its point in time.
   */
  declare(planned: readonly BackupRequest[]): HeldBackup[] {
    const entries = this.#update((all) => {
      for (const [id, { isHeld, releaseCount }] of Object.entries(all)) {
        if (isHeld && !planned.some((one) => one.id === id))
          all[id] = { isHeld: false, releaseCount: releaseCount + 1 };
      }
      for (const { id } of planned) all[id] = { releaseCount: 0, ...all[id], isHeld: true };
    });
    return planned.map((one) => {
      const { releaseCount = 0, timeMs } = entries[one.id] ?? {};
      return { ...one, id: idOf(one.id, releaseCount), ...(timeMs !== undefined && { timeMs }) };
    });
  }

  noteMoments(backups: readonly NamedBackup[]): void {
    const times = new Map(backups.map(({ id, timeMs }) => [id, timeMs]));
    this.#update((all) => {
      for (const [id, entry] of Object.entries(all)) entry.timeMs ??= times.get(idOf(id, entry.releaseCount));
    });
  }

  #update(change: (entries: Entries) => void): Entries {
    const before = existsSync(this.#file) ? readFileSync(this.#file, "utf8") : "{}";
    const entries = decodeJson(fileSchema, before);
    if (!entries.ok)
      throw new OperatingError("InvalidState", `${this.#file} is damaged: delete it; the backups are kept`);
    change(entries.value);
    const after = JSON.stringify(entries.value);
    if (after !== before) this.#state.replace(this.#file, after);
    return entries.value;
  }
}
