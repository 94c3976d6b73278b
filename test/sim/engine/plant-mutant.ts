/** Patches in the bug that MUTANT names. find-mutants.ts preloads this file into the test's process. */

import { replaceSources } from "../../support/runner/source-patches.ts";
import { mutate } from "./mutants.ts";

replaceSources(mutate(process.env.MUTANT ?? ""));
