/** Compares each stub that a node uses with the node's database. This check runs in all stories. */

import { watchStubs } from "../../support/storage/stub-watch.ts";
import type { TestDataPlane } from "../../support/storage/test-data-plane.ts";
import type { SimulatedWorld } from "./world.ts";

export const USED_STUBS = "used stubs";

export function watchUsedStubs({ plane, disk }: Pick<TestDataPlane, "plane" | "disk">, world: SimulatedWorld): void {
  watchStubs(plane.engine, disk.store, (fault) => (fault === undefined ? world.count(USED_STUBS) : world.fail(fault)));
}
