/**
 * Validates `keyCount`, and converts it for the managers' TableSpec. Pure.
 * The CRD, the operator, `pika up` and the managers all use the error messages in this file.
 */

import type { KeyCount, StoredKeyCount } from "../../../../node/meta/tables/key-count.ts";
import { NEEDS_NEW_TABLE } from "./distribution.ts";

interface KeyCountSpec {
  readonly keyCount?: KeyCount | undefined;
  readonly quota?: { readonly maxBytes?: unknown } | undefined;
  readonly splitKeys?: readonly string[] | undefined;
  readonly orderedKeys?: boolean | undefined;
}

export interface KeyCountFault {
  /** The path of the field, below `spec`. */
  readonly field: "quota.maxBytes" | "distribution" | "orderedKeys" | "keyCount";
  /** The error text. */
  readonly message: string;
}

const USE_EXACT = "or use a table with keyCount Exact";
export const APPROXIMATE_HAS_NO_SIZE_LIMIT = `cannot be set with keyCount Approximate, because the table's size can be too high: leave it out, ${USE_EXACT}`;
export const APPROXIMATE_HAS_NO_ORDER = `cannot be true with keyCount Approximate, because the ordered index must know which keys are new: leave it out, ${USE_EXACT}`;
export const APPROXIMATE_HAS_NO_RANGES = `cannot be Range with keyCount Approximate, because a Range table has ordered keys: use Hash, ${USE_EXACT}`;

export function storedKeyCount({ keyCount }: KeyCountSpec): StoredKeyCount | undefined {
  return keyCount === "Approximate" ? keyCount : undefined;
}

/** Returns an error if a field cannot work with approximate counts. The caller prefixes the message with the field's name. */
export function findKeyCountFault(spec: KeyCountSpec): KeyCountFault | undefined {
  if (spec.keyCount !== "Approximate") return undefined;
  if (spec.splitKeys !== undefined) return { field: "distribution", message: APPROXIMATE_HAS_NO_RANGES };
  if (spec.orderedKeys) return { field: "orderedKeys", message: APPROXIMATE_HAS_NO_ORDER };
  if (spec.quota?.maxBytes !== undefined) return { field: "quota.maxBytes", message: APPROXIMATE_HAS_NO_SIZE_LIMIT };
  return undefined;
}

/** Returns an error if an existing table has another `keyCount` than wanted. The caller prefixes the message with the table's name. */
export function findKeyCountChange(stored: KeyCountSpec, wanted: KeyCountSpec): KeyCountFault | undefined {
  if (storedKeyCount(stored) === storedKeyCount(wanted)) return undefined;
  return { field: "keyCount", message: `has keyCount ${stored.keyCount ?? "Exact"}, which ${NEEDS_NEW_TABLE}` };
}
