/** A step is one command of the model's client, together with the code that checks its reply and updates the model. */

import type { Decoded } from "../clients/reply-decoder.ts";
import type { Span, TableModel } from "./table-model.ts";
import type { World } from "./testbed.ts";

export interface Step {
  readonly command: readonly string[];
  /** Runs after the reply has arrived, and before `judge`. */
  beforeJudging?: () => Promise<void>;
  /** Checks the reply, and applies a write to the model. @throws Error whose message begins with the name of the failed check. */
  judge(reply: Decoded, span: Span): void;
  /** Marks every key that the write may have changed as unknown. Called if the write's outcome is unknown. Absent for reads. */
  doubt?(): void;
}

/** The context in which a random step is generated. */
export interface Scope {
  readonly world: World;
  readonly epochMs: number;
  readonly model: TableModel;
  readonly database: number;
  /** For a transaction on a Spread table, the prefix that all its keys must have in order to be in one slot. */
  readonly home: string | undefined;
  readonly isInTransaction: boolean;
  /** Whether KEYS must return its keys in sorted order. */
  readonly isOrdered: boolean;
  pickKey(): string;
  pickPrefix(): string;
  /** Whether one command may use both keys without a CROSSSLOT error. */
  canJoin(one: string, other: string): boolean;
}

/** Returns the text of an error reply, or undefined for any other reply. */
export function errorOf(reply: Decoded | undefined): string | undefined {
  return typeof reply === "object" && reply !== null && "error" in reply ? reply.error : undefined;
}
