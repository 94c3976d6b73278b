/**
 * The types in which values are passed to the key writer.
 * They are the same for every source: a server, an RDB file or an archive.
 */

import type { ServerFacts } from "../survey.ts";

/** Maps each core Redis type, as named by TYPE, to the command that returns a value's length. */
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
 * The type of a copied value: a core Redis type, "document" for JSON, or "filter" for a Bloom filter.
 * A JSON document is copied as a single element that holds its text. A Bloom filter is copied in chunks (filter-chunks.ts).
 */
export type ValueType = CoreType | "document" | "filter";

export function isCoreType(type: string): type is CoreType {
  return Object.hasOwn(LENGTH_COMMANDS, type);
}

/**
 * A flat list of a value's elements, as Redis replies with them. A hash alternates fields and values, and a sorted set alternates
 * members and scores.
 */
export interface Elements extends ReadonlyArray<Buffer> {
  /** Each hash field's expiry in ms since 1970, or 0 for never. Absent if no field has one. */
  readonly expiries?: readonly number[];
}

/**
 * When a key expires, or undefined if it never does. There are two forms:
 * - `monotonicMs` is a time on this process's monotonic clock. The target gets it as a TTL, so the clocks of source and target
 *   need not agree.
 * - `wallMs` is a Unix time. The target gets it as an absolute time, if it supports that.
 */
export type Expiry = { readonly monotonicMs: number } | { readonly wallMs: number } | undefined;

/** What the writer knows about its target. */
export interface TargetPlan {
  readonly target: ServerFacts;
  readonly canRestore: boolean;
  readonly canRename: boolean;
  /**
   * If true, the pieces of a large value are written directly to its final key, without a work key.
   * That is safe only if both of these hold:
   * - No client can read the target, and so see a partial value.
   * - A resumed copy overwrites every key that was left partial.
   */
  readonly isClosed?: boolean;
  /** Overrides the name of the temporary key in which a large value is built. By default, `workKeyOf` chooses the name. */
  readonly workKey?: Buffer;
}

/**
 * Whether a value of this type may be written to the target with RESTORE. Types from Redis modules, such as JSON, are sent this
 * way only to a Pika cluster. An old Redis would exit on such a payload if it lacked the module.
 */
export function takesPayload({ target, canRestore }: TargetPlan, type: ValueType): boolean {
  return canRestore && (isCoreType(type) || target.product === "Pika cluster");
}
