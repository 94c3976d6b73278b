/** Decides whether a restore tries to send copies of slots, and offers the source's hash seed to a target that has no keys yet. */

import { codeOf } from "../../../node/base/errors.ts";
import type { SeedSource } from "../../../node/meta/api/backup-api.ts";
import type { ExpiryMode } from "../../../node/meta/tables/expiry-modes.ts";
import type { Patience } from "../../../operator/redis/patience.ts";
import type { Lane } from "../../../operator/redis/routed-server.ts";
import type { RestorePlan } from "../archive-reader.ts";
import { sizeOf } from "../sort-log.ts";

const MIB = 1024 * 1024;
/** Below these sizes, a new seed and the syncs of each slot's switch take longer than they save. */
const MIN_TABLE_BYTES = 16 * MIB;
const MIN_MEAN_SLOT_BYTES = 2 * MIB;

export interface CopyOptions {
  /** Absent: keep. */
  readonly expiries?: ExpiryMode | undefined;
  readonly restoreToken?: string | undefined;
}

/** What the restore knows by itself. The target judges its own settings. */
export function suitsCopies({ moment, slots }: RestorePlan, { expiries = "keep", restoreToken }: CopyOptions): boolean {
  const sizeBytes = slots.reduce((sum, slot) => sum + sizeOf(slot), 0);
  const isLarge = sizeBytes >= Math.max(MIN_TABLE_BYTES, slots.length * MIN_MEAN_SLOT_BYTES);
  return Boolean(restoreToken) && isLarge && expiries === "keep" && moment.table.distribution === "Hash";
}

/** It must precede the journal, because a target that takes the seed is emptied. A target that declines gets no copies. */
export async function offerSeed(
  lane: Lane,
  { moment, token }: Pick<RestorePlan, "moment"> & { readonly token: string | undefined },
  patience: Patience,
): Promise<void> {
  const { clusterId, id, slots, hashSeed } = moment.table;
  const source: SeedSource = { clusterId, id, slots, hashSeed };
  const offer = async (): Promise<void> => {
    await lane.attempt(() =>
      lane.call(lane.target.entry, ["PKRESTORE", "COPY", "SEED", JSON.stringify({ ...source, token })]),
    );
    // The table has new replicas.
    lane.disconnect();
    lane.target.noteFailure();
  };
  // Nodes close the connections that gave a password for the table's former id, so a first interruption is no news.
  await offer()
    .catch((error: unknown) => (codeOf(error) === "Interrupted" ? patience.insist(offer) : Promise.reject(error)))
    .catch((error: unknown) => {
      if (codeOf(error) !== "Refused" && codeOf(error) !== "GaveUp") throw error;
    });
}
