/** Prints the Helm command for the Makefile: the path of the test tools' Helm if that is installed, and otherwise `helm`. */

import { missingPrograms, programPath } from "./tool-cache.ts";

process.stdout.write(missingPrograms(["helm"]).length === 0 ? programPath("helm") : "helm");
