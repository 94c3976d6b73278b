/**
 * Decides whether a restore tries to send whole slots instead of single keys.
 * That requires the target to hash its keys as the source did,
 * so this module also asks an empty target to adopt the source's hash seed.
 */

import { codeOf } from "../../../node/base/errors.ts";
import type { SeedSource } from "../../../node/meta/api/backup-api.ts";
import type { ExpiryMode } from "../../../node/meta/tables/expiry-modes.ts";
import type { Patience } from "../../../operator/redis/patience.ts";
import type { Lane } from "../../../operator/redis/routed-server.ts";
import type { RestorePlan } from "../archive-reader.ts";
import { sizeOf } from "../sort-log.ts";

const MIB = 1024 * 1024;
/**
 * Below these sizes, writing key by key is faster than sending whole slots.
 * Sending slots has fixed costs: one change of the target's hash seed, and a disk sync for each slot.
 */
const MIN_TABLE_BYTES = 16 * MIB;
const MIN_MEAN_SLOT_BYTES = 2 * MIB;

export interface CopyOptions {
  /** Defaults to "keep". */
  readonly expiries?: ExpiryMode | undefined;
  readonly restoreToken?: string | undefined;
}

/** Whether the plan and the options allow sending whole slots as copies. The target checks its own settings later. */
export function suitsCopies({ moment, slots }: RestorePlan, { expiries = "keep", restoreToken }: CopyOptions): boolean {
  const sizeBytes = slots.reduce((sum, slot) => sum + sizeOf(slot), 0);
  const isLarge = sizeBytes >= Math.max(MIN_TABLE_BYTES, slots.length * MIN_MEAN_SLOT_BYTES);
  return Boolean(restoreToken) && isLarge && expiries === "keep" && moment.table.distribution === "Hash";
}

/**
 * Asks the empty target to adopt the source's hash seed, so that whole slots can be sent.
 * If it refuses, keys are written one by one.
 * Call this before writing the journal, because a change of the seed erases the table.
 */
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
    // Reconnect and look up the leaders again, because the new seed gives the table new replicas.
    lane.disconnect();
    lane.target.noteFailure();
  };
  // Retry the first interruption silently, because it is expected.
  // A new hash seed gives the table a new id, and the nodes then close the table's existing connections.
  await offer()
    .catch((error: unknown) => (codeOf(error) === "Interrupted" ? patience.insist(offer) : Promise.reject(error)))
    .catch((error: unknown) => {
      if (codeOf(error) !== "Refused" && codeOf(error) !== "GaveUp") throw error;
    });
}
