/**
 * The errors with which a manager refuses to start, because the store's metadata is lost, belongs to another cluster,
 * or is held at an old feature level. Pure.
 * The manager logs the error's code before it exits, and the operator reads that line from the container's termination message.
 */

import { z } from "zod";
import { decodeJson } from "../../../node/base/decode.ts";
import { codeOf, messageOf } from "../../../node/base/errors.ts";

const refusalSchema = z.object({ refusal: z.enum(["WrongCluster", "MetadataLost", "LevelHeld"]), message: z.string() });
export type StoreRefusal = z.infer<typeof refusalSchema>;

/** Converts a manager's fatal error into the fields of its last log line. Undefined if the error is not a `StoreRefusal`. */
export function refusalOfError(error: unknown): StoreRefusal | undefined {
  return refusalSchema.safeParse({ refusal: codeOf(error), message: messageOf(error) }).data;
}

export function wrongClusterText(prefix: string, found: string, expected: string): string {
  return `the metadata under ${prefix} are of cluster ${found}, expected is ${expected}; give another prefix or another store, or delete what is under it if that cluster is no more`;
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
