/** One command of the model's client, with what it must do to the model or find in it. */

import type { Decoded } from "../clients/reply-decoder.ts";
import type { Span, TableModel } from "./table-model.ts";
import type { World } from "./testbed.ts";

export interface Step {
  readonly command: readonly string[];
  /** Checks the reply, and applies a write to the model. @throws Error that begins with the name of the check. */
  judge(reply: Decoded, span: Span): void;
  /** Of a write whose outcome is unknown: puts all that it may have changed in doubt. */
  doubt?(): void;
}

/** What a step is chosen from. */
export interface Scope {
  readonly world: World;
  readonly epochMs: number;
  readonly model: TableModel;
  readonly database: number;
  /** In a transaction on a Spread table: the prefix of all its keys, which have one slot. */
  readonly home: string | undefined;
  readonly isInTransaction: boolean;
  /** Whether KEYS must answer in order. */
  readonly isOrdered: boolean;
  pickKey(): string;
  pickPrefix(): string;
  /** Whether one command may use both keys. */
  canJoin(one: string, other: string): boolean;
}

/** The text of an error reply. */
export function errorOf(reply: Decoded | undefined): string | undefined {
  return typeof reply === "object" && reply !== null && "error" in reply ? reply.error : undefined;
}
