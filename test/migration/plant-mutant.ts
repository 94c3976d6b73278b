/** Plants the bug that the variable MUTANT names. `withMutant` makes Node.js preload this file before the program. */

import { replaceSources } from "../support/runner/source-patches.ts";
import { mutate } from "./mutants.ts";

replaceSources(mutate(process.env.MUTANT ?? ""));
