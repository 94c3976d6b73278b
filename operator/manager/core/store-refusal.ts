/**
 * The errors with which a manager refuses to start, because the store's metadata is lost, belongs to another cluster,
 * or is held at an old feature level. Pure.
 * The manager logs the error's code before it exits, and the operator reads that line from the container's termination message.
 */

import parseVersion from "semver/functions/valid.js";
import { z } from "zod";
import { decodeJson } from "../../../node/base/decode.ts";
import { messageOf, OperatingError } from "../../../node/base/errors.ts";

/** The cluster that a store holds instead of the expected one. `tlsMode` is the nodes' option, such as `required`. */
const foundSchema = z.object({
  id: z.string().regex(/^[0-9a-f]{32}$/),
  version: z
    .string()
    .max(64)
    .refine((text) => parseVersion(text) !== null)
    .optional(),
  tlsMode: z.string().optional(),
});
export type FoundCluster = z.infer<typeof foundSchema>;

const refusalSchema = z.object({
  refusal: z.enum(["WrongCluster", "MetadataLost", "LevelHeld"]),
  message: z.string(),
  found: foundSchema.optional(),
});
export type StoreRefusal = z.infer<typeof refusalSchema>;

/** Converts a manager's fatal error into the fields of its last log line. Undefined if the error is not a `StoreRefusal`. */
export function refusalOfError(error: unknown): StoreRefusal | undefined {
  if (!(error instanceof OperatingError)) return undefined;
  const found = foundSchema.safeParse(error.data).data;
  return refusalSchema.safeParse({ refusal: error.code, message: messageOf(error), ...(found && { found }) }).data;
}

export function wrongCluster(prefix: string, found: FoundCluster, expected: string): OperatingError {
  const remedy = `to continue that cluster, start with --cluster-id ${found.id}; to run another one, give another prefix or another store`;
  const message = `the metadata under ${prefix} are of cluster ${found.id}, expected is ${expected}; ${remedy}`;
  return new OperatingError("WrongCluster", message, { data: found });
}

export function metadataLostText(prefix: string, expected: string): string {
  return `the metadata under ${prefix} are gone, but cluster ${expected} is expected there; restore the store from a backup, name the one that has them, or rebuild them from the nodes (docs/operations/metadata.md#all-metadata-is-lost)`;
}

/**
 * Searches the tail of a manager's log for the last error with which it refused to use its metadata store.
 * Returns undefined if there is none.
 */
export function findRefusal(log: string): StoreRefusal | undefined {
  const lines = log.trimEnd().split("\n").toReversed();
  for (const line of lines) {
    const decoded = decodeJson(refusalSchema, line);
    if (decoded.ok) return decoded.value;
  }
  return undefined;
}
