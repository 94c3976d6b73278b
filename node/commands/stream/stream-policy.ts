/** Parses KEEPREF, DELREF and ACKED, which control the deletion of stream entries that consumer groups still refer to. */

import type { Argv } from "../../base/argv.ts";
import { isWord, optionWord } from "../argument-reader.ts";

/**
 * `keepref` leaves a deleted entry in the groups' pending lists, and `delref` removes it there too.
 * `acked` deletes only entries that no group refers to.
 */
export type DeletionPolicy = "keepref" | "delref" | "acked";

const POLICIES = (["keepref", "delref", "acked"] as const).map((policy) => ({ policy, word: optionWord(policy) }));

export function readPolicy(argv: Argv, index: number): DeletionPolicy | undefined {
  for (const { policy, word } of POLICIES) if (isWord(argv, index, word)) return policy;
  return undefined;
}
