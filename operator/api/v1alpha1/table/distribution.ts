/**
 * Validates `distribution`, `splitKeys` and `orderedKeys`, and converts them for the managers' TableSpec. Pure.
 * The CRD, the operator, `pika up` and the managers all use the error messages in this file.
 */

import { isSameData } from "../../../../node/base/plain-data.ts";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import type { ClientRouting } from "../../../../node/meta/topology/topology.ts";

export interface DistributionSpec {
  readonly slots: number;
  /** Defaults to Range if there are `splitKeys`, and otherwise to Hash. */
  readonly distribution?: "Hash" | "Range" | undefined;
  readonly splitKeys?: readonly string[] | undefined;
  readonly orderedKeys?: boolean | undefined;
  readonly clientRouting?: ClientRouting | undefined;
}

export interface DistributionFault {
  readonly field: keyof DistributionSpec;
  /** The error text. The caller prefixes it with the field's name. */
  readonly message: string;
}

export type KeyLayout = Pick<TableSpec, "slots" | "orderedKeys" | "splitKeys">;

export const DEFAULT_SLOTS = 64;

export const RANGE_NEEDS_KEYS = "must be set with distribution Range: n keys make n + 1 ranges";
export const KEYS_NEED_RANGE = "has no meaning with distribution Hash: set distribution to Range, or leave it out";
export const RANGE_IS_ORDERED =
  "cannot be false with distribution Range, which always keeps keys in order: leave it out";
export const RANGE_CANNOT_REDIRECT =
  "cannot be Redirect with distribution Range, because cluster clients find a key's node by its hash: use Forward or Standalone";
export const NEEDS_NEW_TABLE =
  "cannot be changed: create a new table and copy the data with pika import, or restore a backup into it with spec.restore";

/** Returns an error if the distribution fields contradict each other. The split keys themselves are checked by their schema. */
export function findDistributionFault(spec: DistributionSpec): DistributionFault | undefined {
  const { splitKeys, distribution = splitKeys ? "Range" : "Hash" } = spec;
  if (distribution === "Hash") return splitKeys && { field: "splitKeys", message: KEYS_NEED_RANGE };
  if (splitKeys === undefined) return { field: "splitKeys", message: RANGE_NEEDS_KEYS };
  if (spec.orderedKeys === false) return { field: "orderedKeys", message: RANGE_IS_ORDERED };
  return spec.clientRouting === "Redirect" ? { field: "clientRouting", message: RANGE_CANNOT_REDIRECT } : undefined;
}

/**
 * Returns the fields `slots`, `orderedKeys` and `splitKeys` to send to the managers.
 * A Range table gets one slot per range, whatever `slots` says.
 * A field that the table does not use is omitted, as in the specs that the managers have stored.
 */
export function keyLayoutOf({ slots, splitKeys, orderedKeys }: DistributionSpec): KeyLayout {
  if (splitKeys !== undefined) return { slots: splitKeys.length + 1, orderedKeys: true, splitKeys: [...splitKeys] };
  return { slots, ...(orderedKeys && { orderedKeys }) };
}

export function distributionOf({ splitKeys }: Pick<KeyLayout, "splitKeys">): "Hash" | "Range" {
  return splitKeys === undefined ? "Hash" : "Range";
}

/**
 * Returns an error if the ranges of an existing table differ from the wanted ranges.
 * The caller prefixes the message with the table's name.
 */
export function findRangeChange(stored: KeyLayout, wanted: KeyLayout): DistributionFault | undefined {
  const [has, wants] = [stored.splitKeys, wanted.splitKeys];
  if (isSameData(has, wants)) return undefined;
  if (has === undefined || wants === undefined) {
    return { field: "distribution", message: `has distribution ${distributionOf(stored)}, which ${NEEDS_NEW_TABLE}` };
  }
  const index = has.findIndex((key, at) => key !== wants[at]);
  const difference =
    has.length === wants.length
      ? `another key at splitKeys[${index}]`
      : `${has.length + 1} ranges, not ${wants.length + 1}`;
  return { field: "splitKeys", message: `has ${difference}, and splitKeys ${NEEDS_NEW_TABLE}` };
}
