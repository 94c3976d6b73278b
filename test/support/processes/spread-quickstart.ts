/** A variant of the quickstart whose table `default` is Spread, for tests in which every node must lead some slots. */

import { readFileSync } from "node:fs";
import { join } from "node:path";

export function spreadQuickstart(): string {
  const text = readFileSync(join(import.meta.dirname, "../../../examples/quickstart.yaml"), "utf8");
  return text.replace("  tableName: default\n", "$&  leaders: Spread\n");
}
