/** Parses KEEPREF, DELREF and ACKED, which control the deletion of stream entries that consumer groups still refer to. */

import type { Argv } from "../../base/argv.ts";
import { isWord, optionWord } from "../argument-reader.ts";

/**
 * What happens when a stream entry is deleted while consumer groups still refer to it:
 * - `keepref`: the entry is deleted, and its id stays in the groups' pending lists.
 * - `delref`: the entry is deleted, and its id is removed from those lists.
 * - `acked`: the entry is not deleted.
 */
export type DeletionPolicy = "keepref" | "delref" | "acked";

const POLICIES = (["keepref", "delref", "acked"] as const).map((policy) => ({ policy, word: optionWord(policy) }));

export function readPolicy(argv: Argv, index: number): DeletionPolicy | undefined {
  for (const { policy, word } of POLICIES) if (isWord(argv, index, word)) return policy;
  return undefined;
}
