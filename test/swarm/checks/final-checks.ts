/** The checks after the last step: the replicas are equal, and a restore equals its source. */

import { readSequences } from "../clients/read-sequence.ts";
import type { SwarmCluster } from "../cluster/swarm-cluster.ts";
import { type Plan, RESTORED_TABLE, type RestorePlan } from "../plan/plan.ts";
import { allTableSettings, type Spec, tableSettings, valueAt, withField, withSpec } from "../plan/setup.ts";
import { compareRestored } from "./checks.ts";
import { backUpAndDestroy, compareDoomedKeys } from "./doomed-keys.ts";
import type { Contents } from "./episode.ts";
import { checkNamedChanges } from "./named-changes.ts";
import { checkProbeExpiry, checkProbeHistory, writeProbe } from "./probe-key.ts";
import { markStoredMoment } from "./restore-clock.ts";
import type { SeedVerdict } from "./verdict.ts";

export interface Ground {
  readonly plan: Plan;
  readonly cluster: SwarmCluster;
  readonly verdict: SeedVerdict;
}

export async function compareReplicas({ cluster, verdict }: Ground): Promise<void> {
  verdict.stage = "end";
  await verdict.demand("healing", () => cluster.listUnrest());
  const names = [...allTableSettings(cluster.setup).map(({ name }) => name), ...Object.keys(cluster.otherTables)];
  for (const name of names) {
    const { code, stdout, stderr } = await cluster.pika("verify", name);
    if (code !== 0) verdict.fail("equal replicas", `pika verify exits with ${code}: ${stdout}${stderr}`);
  }
}

/**
 * Checks that crashes, failovers and the retention have not damaged the archive. Unless the periodic check is off, its first
 * run starts immediately and must finish.
 */
async function checkArchive({ plan, cluster, verdict }: Ground): Promise<void> {
  const { backup } = await cluster.manager.status();
  if (!plan.steps.some(({ fault }) => fault === "lose-archive"))
    verdict.fail("archive", ...(backup?.tables.flatMap(({ damage }) => damage?.message ?? []) ?? []));
  if (valueAt(cluster.setup.cluster, "backup.verifyPeriodHours") === 0 || !backup?.tables.length) return;
  await verdict.expect("check of the archive", async () => {
    const check = (await cluster.manager.status()).backup?.check;
    return check?.last ? [] : [`the check is ${JSON.stringify(check)}`];
  });
}

/**
 * Takes the current time as a restore point, and waits until the archive covers it. Call it while no client writes.
 * @returns a function that restores this point and compares the result with `contents`.
 */
export async function markMoment(
  ground: Ground,
  { source, spec, mayBeRefused }: RestorePlan,
  contents: Contents,
): Promise<() => Promise<void>> {
  const { cluster, verdict } = ground;
  const { name } = tableSettings(cluster.setup, source);
  const values = { time: "", clusterID: "" };
  await verdict.demand("archive", async () => {
    const { backup, clusterId } = await cluster.manager.status();
    if (!backup?.tables.find((table) => table.name === name)?.windows.length) return [`${name} has no window`];
    await writeProbe(cluster, source);
    Object.assign(values, { time: new Date().toISOString(), clusterID: clusterId });
    return [];
  });
  // A named backup also advances the archive to the current time. For an idle table, that otherwise happens only every 30 s.
  await backUpAndDestroy(cluster, tableSettings(cluster.setup, source), verdict);
  const filled = Object.entries(values).reduce<Spec>(
    (all, [field, value]) => (valueAt(all, `restore.${field}`) ? withField(all, `restore.${field}`, value) : all),
    spec,
  );
  const chooseSpec = await markStoredMoment(ground, { spec: filled, mayBeRefused });
  return async () => {
    await checkArchive(ground);
    await restore(ground, { source, spec: await chooseSpec() }, contents);
  };
}

async function restore(
  { plan, cluster, verdict }: Ground,
  { source, spec }: Pick<RestorePlan, "source" | "spec">,
  wanted: Contents,
): Promise<void> {
  verdict.stage = "restore";
  verdict.print(`restoring ${source}`);
  const { code, stderr } = await cluster.apply(withSpec(cluster.setup, RESTORED_TABLE, spec));
  if (code !== 0) return verdict.fail("restore", `pika apply exits with ${code}: ${stderr}`);
  const sequences = plan.sequences
    .filter(({ table }) => table === source)
    .map((one) => ({ ...one, table: RESTORED_TABLE, isRestored: true as const }));
  for (const [key, numbers] of await readSequences(sequences, cluster.setup, verdict))
    verdict.fail("restore", ...compareRestored(key, wanted.get(key) ?? [], numbers));
  await verdict.expect("expiries", () => checkProbeExpiry(cluster, RESTORED_TABLE, valueAt(spec, "restore.expiries")));
  await verdict.expect("history", () => checkProbeHistory(cluster, source));
  const keys = sequences.flatMap(({ key }) => (wanted.get(key)?.length ? key : []));
  const mayBeginLate =
    !valueAt(plan.setup.cluster, "backup") || plan.steps.some(({ fault }) => fault === "lose-archive");
  await verdict.expect("changes", () => checkNamedChanges(cluster, { table: source, keys, mayBeginLate }));
  if (valueAt(spec, "restore.backup")) await compareDoomedKeys(tableSettings(cluster.setup, RESTORED_TABLE), verdict);
}
