/** Tests an installation from a git URL, for which npm also installs the dev dependencies and builds the program. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "vitest";
import { canRun } from "../support/not-run.ts";
import { ROOT } from "../support/processes/program.ts";
import { expectInstallable, INSTALL_MS, shell } from "./installed-program.ts";

const lacks = existsSync(join(ROOT, ".git")) ? "" : "the sources are no git repository";

test.runIf(canRun("an installation from git", lacks))(
  "installed from git, it runs a cluster",
  { timeout: 2 * INSTALL_MS },
  () => expectInstallable(`git+file://${ROOT}#${shell("git", ["rev-parse", "HEAD"], ROOT).trim()}`),
);
