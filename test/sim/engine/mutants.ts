/** Deliberate bugs in the engine. Each names the unit test that must find it. */

import { present } from "../../../node/base/assert.ts";
import { type Patch, patchSources } from "../../support/runner/source-patches.ts";
import { BULK_MUTANTS } from "./bulk-mutants.ts";
import { EXPIRY_MUTANTS } from "./expiry-mutants.ts";
import type { Mutant } from "./mutant.ts";
import { STUB_MUTANTS } from "./stub-mutants.ts";

export const MUTANTS: Readonly<Record<string, Mutant>> = { ...STUB_MUTANTS, ...BULK_MUTANTS, ...EXPIRY_MUTANTS };

/** Returns the patched source of a mutant, by URL. @throws unless each of its patterns occurs exactly once. */
export function mutate(name: string): ReadonlyMap<string, string> {
  return patchSources(name, [present<Patch>(MUTANTS[name], `a mutant named ${name}`)]);
}
