/** Prints the helm that make's targets use: that of the test tools if it is installed, else the one on the PATH. */

import { missingPrograms, programPath } from "./tool-cache.ts";

process.stdout.write(missingPrograms(["helm"]).length === 0 ? programPath("helm") : "helm");
