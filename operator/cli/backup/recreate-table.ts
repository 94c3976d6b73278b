/**
 * `pika apply --recreate TABLE`: deletes a table of a local cluster.
 * The apply then creates the table again, and fills it according to its `spec.restore` or `spec.replicaOf`.
 * Nothing is deleted unless the requested point in time can be restored, and the safety checks in recreation-plan.ts pass.
 */

import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { makeDirectory } from "../../../node/base/files/directories.ts";
import { readProxies } from "../../../node/base/network/proxy-choice.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import { describePlan, refuseMistake } from "../../../node/meta/safety/step-plan.ts";
import { countMarkOf } from "../../../node/meta/tables/key-count.ts";
import type { ManagerClient } from "../../manager/api/client.ts";
import type { ManagerAccess } from "../cluster-flags.ts";
import type { LocalPlan } from "../local/plan.ts";
import { managerUrls } from "../local/processes.ts";
import type { StateDirectory } from "../local/state-directory.ts";
import { checkNewTables } from "../local/table-access.ts";
import { specOfTable } from "../local/tables.ts";
import { declareLocalStandby } from "../standby/standby-declaration.ts";
import type { StepDeps } from "../steps/at-epoch.ts";
import type { ArchiveDeps, ArchiveLocation } from "./archive-flags.ts";
import { findArchiveGap } from "./archive-gap.ts";
import type { ArchiveQueries, RestorePreview } from "./archive-queries.ts";
import type { LocalRestore, LocalStandby, LocalStore } from "./backup-plan.ts";
import { caFileOf, restoreProcessOf } from "./backup-processes.ts";
import { findLocalArchive } from "./local-archive.ts";
import { type ObservedRecreation, planRecreation, promisesArchive, type VictimArchive } from "./recreation-plan.ts";
import { DEFAULT_PATIENCE_SECONDS } from "./restore-verb.ts";

export interface RecreateDeps extends StepDeps, ArchiveDeps, ArchiveQueries {
  readonly connectManagers: (access: ManagerAccess) => ManagerClient;
  readonly hashPassword: (password: string) => string;
}

interface Recreation {
  readonly name: string;
  readonly plan: LocalPlan;
  readonly dataDir: string;
  readonly state: StateDirectory;
  readonly isDryRun: boolean;
  /** The value of `--overwrite`. The user sets it to the table's name to delete the table although a safety check objects. */
  readonly overwritten: string | undefined;
}

type StoreAccess = LocalStore & { readonly caFile: string };

interface Source extends Pick<ObservedRecreation, "restore" | "wanted" | "preview"> {
  readonly store: StoreAccess;
}

/**
 * How long to wait for the table's latest writes to reach the archive.
 * The time covers a restart of the archiver, plus the interval at which it uploads an idle table's log.
 */
const ARCHIVING_WAIT_MS = 60_000;
/** How long to wait for the archiver to store the last log entries of a table that was just removed from the backup. */
const LEAVING_WAIT_MS = 3000;

/**
 * Prints the plan of the recreation, and deletes the table if the safety checks pass. Errors of the managers are passed on.
 * @throws OperatingError `InvalidOption`, `InvalidManifest`, `NotRestorable` or `Unfit` if a check fails. The table is then unchanged.
 */
export async function deleteForRestore(recreation: Recreation, deps: RecreateDeps): Promise<void> {
  const { name, plan, state } = recreation;
  const source = await checkSource(recreation, deps);
  const manager = deps.connectManagers({ urls: managerUrls(plan), secretFile: state.secretFile });
  try {
    const [tables, { clusterId }] = await Promise.all([manager.tables(), manager.status()]);
    const table = tables.find((one) => one.name === name);
    // There is nothing to delete, for example because an earlier `--recreate` was interrupted after it deleted the table.
    if (table === undefined) return;
    const observed = { ...source, table, clusterId };
    const step = planRecreation(observed, await observeArchive(recreation, observed, { ...deps, manager }));
    for (const line of describePlan(step)) deps.output.line(line);
    refuseMistake(step, recreation.overwritten);
    if (recreation.isDryRun) return;
    deps.signal.throwIfAborted();
    await manager.deleteTable(name, { owner: table.owner, generation: table.generation }).catch((error: unknown) => {
      // Treat NotFound as success. If the reply to the deletion was lost, the client has retried,
      // and found the table already deleted.
      if (codeOf(error) !== "NotFound") throw error;
    });
    deps.output.line(
      `deleted table ${name} with ${countMarkOf(table)}${countOf(table.keys, "key")}; it is created again and filled from the archive`,
    );
  } finally {
    manager.close();
  }
}

/**
 * Describes a standby as if it were a restore of its source table to the latest point in time.
 * `--recreate` can then run the same checks for standbys as for restores.
 */
function asRestore(name: string, { store, table = name, clusterID }: LocalStandby): LocalRestore {
  const moment = { time: undefined, clock: undefined, expiries: undefined, backup: undefined };
  return { store, table, clusterId: clusterID, hasOwnUrl: true, ...moment };
}

async function checkSource({ name, plan, state }: Recreation, deps: RecreateDeps): Promise<Source> {
  const table = plan.tables.find((one) => one.name === name);
  const refuse = (problem: string): OperatingError =>
    new OperatingError("InvalidOption", `--recreate ${name}: ${problem}`);
  if (table === undefined) throw refuse("the manifests have no such table");
  checkNewTables([table]);
  const restore = table.standby ? asRestore(name, table.standby) : table.restore;
  if (restore === undefined || (table.standby ?? restore.time ?? restore.backup) === undefined)
    throw refuse(
      "give its PikaTable spec.restore with a time or a backup, since the latest moment includes the damage",
    );
  const wanted = declareLocalStandby(specOfTable(table, deps.hashPassword), table, undefined);
  const owner = restoreProcessOf(name);
  const scratchDir = state.dataOf(owner);
  const store = { ...restore.store, caFile: restore.store.ca && caFileOf(owner, state) };
  makeDirectory(scratchDir);
  if (store.ca !== "") state.replace(store.caFile, `${store.ca}\n`);
  const { clusterId = "", time = "", backup = "", clock, expiries } = restore;
  const choice = { table: restore.table, clusterId, time, backup, clock, expiries, patience: DEFAULT_PATIENCE_SECONDS };
  const ask = (location: ArchiveLocation): Promise<RestorePreview> =>
    deps.previewRestore({ ...location, ...choice, scratchDir, measuresSize: wanted.quota?.maxBytes !== undefined });
  try {
    return { restore, wanted, store, preview: await withStore(store, deps, ask) };
  } catch (error) {
    deps.signal.throwIfAborted();
    const problem = `table ${name} was left as it is, because it could not be filled from the archive`;
    throw new OperatingError("NotRestorable", `${problem}:\n${messageOf(error)}`, { cause: error });
  }
}

async function observeArchive(
  { name, plan, dataDir, overwritten }: Recreation,
  observed: ObservedRecreation & Source,
  deps: RecreateDeps & { readonly manager: ManagerClient },
): Promise<VictimArchive> {
  const { manager } = deps;
  const { clusterId } = observed;
  const table = (await manager.topology()).tables.get(observed.table.id);
  // A standby that waits for its source is not in the topology, and has no data.
  if (table === undefined) return { isArchived: false, wasArchived: false, gap: undefined };
  const isArchived = table.isArchived === true;
  const readLogEnds = async () => (await manager.logEnds(name)).ends;
  try {
    // While the table is being archived, its latest writes are in the archive of the manifests that were last applied.
    // Check that archive, and not `observed.store`, because the new manifests may name a different one.
    const store = isArchived ? findLocalArchive(dataDir, plan.cluster) : observed.store;
    return await withStore(store, deps, async (location) => {
      const readArchivedEnd = () => deps.readArchivedEnd({ ...location, clusterId, table });
      const wasArchived = isArchived || (await readArchivedEnd()) !== undefined;
      const waits = overwritten === undefined && promisesArchive(observed, wasArchived);
      const waitMs = isArchived ? ARCHIVING_WAIT_MS : LEAVING_WAIT_MS;
      const gap = await findArchiveGap({ readLogEnds, readArchivedEnd }, waits ? waitMs : 0, deps);
      return { isArchived, wasArchived, gap };
    });
  } catch (error) {
    deps.signal.throwIfAborted();
    if (!(error instanceof OperatingError)) throw error;
    return { isArchived, wasArchived: true, gap: `the check failed: ${error.message}` };
  }
}

/**
 * Puts an object store's credentials into environment variables, where the S3 client reads them, and runs `work`.
 * It then restores the variables, so that the credentials are never sent to a different object store.
 */
async function withStore<Result>(
  { variables, url, endpoint, region, caFile, addressingStyle }: StoreAccess,
  { environment, setVariables }: ArchiveDeps,
  work: (location: ArchiveLocation) => Promise<Result>,
): Promise<Result> {
  const before = Object.fromEntries(Object.keys(variables).map((name) => [name, environment[name]]));
  setVariables(variables);
  try {
    return await work({ url, endpoint, region, caFile, addressingStyle, proxies: readProxies(environment) });
  } finally {
    setVariables(before);
  }
}
