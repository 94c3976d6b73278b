/** A restore to a time after a wrong clock: it may be refused, and must then be exact by the store's clock. */

import type { SwarmCluster } from "../cluster/swarm-cluster.ts";
import { type Spec, valueAt, withField } from "../plan/setup.ts";
import type { SeedVerdict } from "./verdict.ts";

/**
 * Call it while no client writes and the store has every write.
 * @returns the function that gives the spec with which the restore is to run.
 */
export async function markStoredMoment(
  { cluster, verdict }: { readonly cluster: SwarmCluster; readonly verdict: SeedVerdict },
  { spec, mayBeRefused }: { readonly spec: Spec; readonly mayBeRefused: boolean },
): Promise<() => Promise<Spec>> {
  // The store's times may be whole seconds.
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
