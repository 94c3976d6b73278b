/** Tests the program as users install it, from a tarball made by `npm pack`. */

import { readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "vitest";
import { expectInstallable, INSTALL_MS, makeFolder, shell } from "../packaging/installed-program.ts";
import { ROOT } from "../support/processes/program.ts";

test("the package installs from an npm tarball and runs a cluster", { timeout: 2 * INSTALL_MS }, async () => {
  const folder = makeFolder();
  shell("npm", ["pack", "--silent", "--pack-destination", folder], ROOT);
  await expectInstallable(join(folder, readdirSync(folder).find((name) => name.endsWith(".tgz")) ?? ""));
});
