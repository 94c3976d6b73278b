/** The quickstart with the leaders of `default` on all nodes, for tests in which every node must lead some of its keys. */

import { readFileSync } from "node:fs";
import { join } from "node:path";

export function spreadQuickstart(): string {
  const text = readFileSync(join(import.meta.dirname, "../../../examples/quickstart.yaml"), "utf8");
  return text.replace("leaders: Together", "leaders: Spread");
}
