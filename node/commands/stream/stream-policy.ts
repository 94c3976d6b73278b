/** The option that says what a deletion of entries does about the groups that still refer to them. */

import type { Argv } from "../../base/argv.ts";
import { isWord, optionWord } from "../argument-reader.ts";

/** `keepref` leaves their pending entries, `delref` removes these too, and `acked` spares every entry that a group refers to. */
export type DeletionPolicy = "keepref" | "delref" | "acked";

const POLICIES = (["keepref", "delref", "acked"] as const).map((policy) => ({ policy, word: optionWord(policy) }));

export function readPolicy(argv: Argv, index: number): DeletionPolicy | undefined {
  for (const { policy, word } of POLICIES) if (isWord(argv, index, word)) return policy;
  return undefined;
}
