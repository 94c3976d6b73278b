/** The shapes in which the readers of servers, files and archives hand values to the writer. */

import type { ServerFacts } from "../../operator/redis/survey.ts";

/** The command that returns the length of each type. */
export const LENGTH_COMMANDS = {
  string: "STRLEN",
  list: "LLEN",
  set: "SCARD",
  hash: "HLEN",
  zset: "ZCARD",
  stream: "XLEN",
} as const;

export type ValueType = keyof typeof LENGTH_COMMANDS;

/** Elements in the order of the type's replies: a field before its value, a member before its score. */
export interface Elements extends ReadonlyArray<Buffer> {
  /** Each hash field's expiry in ms since 1970, or 0 for never. Absent if no field has one. */
  readonly expiries?: readonly number[];
}

/**
 * When a key expires; undefined for never. A time on this process's monotonic clock is sent as the remaining time, so the
 * clocks of source and target need not agree. A time since 1970 is sent as it is, if the target supports that.
 */
export type Expiry = { readonly monotonicMs: number } | { readonly wallMs: number } | undefined;

/** What the writer knows about its target. */
export interface TargetPlan {
  readonly target: ServerFacts;
  readonly canRestore: boolean;
  readonly canRename: boolean;
  /** No client reads the target, and a resumed run replaces every unfinished key. Large values then need no work key. */
  readonly isClosed?: boolean;
  /** The key under which a large value grows, if the caller chooses it. */
  readonly workKey?: Buffer;
}
