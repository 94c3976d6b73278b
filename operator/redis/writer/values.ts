/** The shapes in which the readers of servers, files and archives hand values to the writer. */

import type { ServerFacts } from "../survey.ts";

/** The command that returns the length of each of Redis's own types, by the reply to TYPE. */
export const LENGTH_COMMANDS = {
  string: "STRLEN",
  list: "LLEN",
  set: "SCARD",
  hash: "HLEN",
  zset: "ZCARD",
  stream: "XLEN",
} as const;

export type CoreType = keyof typeof LENGTH_COMMANDS;

/**
 * The type of a copied value. A JSON document has a single element, its text.
 * A Bloom filter has no elements, and is copied in chunks (filter-chunks.ts).
 */
export type ValueType = CoreType | "document" | "filter";

export function isCoreType(type: string): type is CoreType {
  return Object.hasOwn(LENGTH_COMMANDS, type);
}

/** Elements in the order of the type's replies: a field before its value, a member before its score. */
export interface Elements extends ReadonlyArray<Buffer> {
  /** Each hash field's expiry in ms since 1970, or 0 for never. Absent if no field has one. */
  readonly expiries?: readonly number[];
}

/**
 * When a key expires; undefined for never.
 * `monotonicMs` is on this process's clock. It is sent as a TTL, so the clocks of source and target need not agree.
 * `wallMs` is a Unix time. It is sent as an absolute time if the target supports that.
 */
export type Expiry = { readonly monotonicMs: number } | { readonly wallMs: number } | undefined;

/** What the writer knows about its target. */
export interface TargetPlan {
  readonly target: ServerFacts;
  readonly canRestore: boolean;
  readonly canRename: boolean;
  /**
   * If true, large values are built under their final key, without a work key.
   * Set it only if no client can read the target, and if resuming the copy overwrites every partial key.
   */
  readonly isClosed?: boolean;
  /** The temporary key in which a large value is built, if the caller chooses it. */
  readonly workKey?: Buffer;
}

/**
 * Whether a value of this type may be sent with RESTORE. Module types are sent that way only to a table, because an old Redis
 * exits if it gets the payload of a module that it lacks.
 */
export function takesPayload({ target, canRestore }: TargetPlan, type: ValueType): boolean {
  return canRestore && (isCoreType(type) || target.product === "Pika cluster");
}
