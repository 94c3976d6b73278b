/**
 * Handles a restore to a time after a node's clock was skewed. The product may refuse that restore. A restore by the object
 * store's clock (`clock: Store`) must then be exact.
 */

import type { SwarmCluster } from "../cluster/swarm-cluster.ts";
import { type Spec, valueAt, withField } from "../plan/setup.ts";
import type { SeedVerdict } from "./verdict.ts";

/**
 * Takes a restore point by the object store's clock. Call it while no client writes and the archive has every write.
 * @returns a function that returns the spec for the restore, with `clock: Store` if the original spec is refused.
 */
export async function markStoredMoment(
  { cluster, verdict }: { readonly cluster: SwarmCluster; readonly verdict: SeedVerdict },
  { spec, mayBeRefused }: { readonly spec: Spec; readonly mayBeRefused: boolean },
): Promise<() => Promise<Spec>> {
  // Add a second, because the object store's timestamps may be rounded to whole seconds.
  const storedMs = Date.now() + 1000;
  await verdict.demand("archive", () => (Date.now() > storedMs ? [] : ["the second has not ended"]));
  const isRefused = async (): Promise<boolean> => {
    const choice = ["table", "time"].flatMap((field) => [`--${field}`, `${valueAt(spec, `restore.${field}`)}`]);
    const { code, stderr } = await cluster.pika("restore", "--dry-run", ...choice);
    if (code !== 0) verdict.print(stderr.trim());
    return code === 2 && stderr.includes("--clock store");
  };
  return async () => {
    if (valueAt(spec, "restore.clock") !== "Store" && !(mayBeRefused && (await isRefused()))) return spec;
    return withField(withField(spec, "restore.clock", "Store"), "restore.time", new Date(storedMs).toISOString());
  };
}
