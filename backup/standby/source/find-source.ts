/** Finds the archived table that `replicaOf` names, and notices when another table has replaced it. */

import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { IDLE_SEAL_MS } from "../../../node/meta/api/backup-api.ts";
import type { StandbyReply, StandbySource } from "../../../node/meta/api/standby-api.ts";
import { type CatalogTable, nameSome, readCatalog, readNewestLog, unknownTable } from "../../archive/catalog.ts";
import { listClusters, listTableFolders, readTable } from "../../archive/documents.ts";
import { parseStamp } from "../../archive/names.ts";
import { sortNamesakes } from "../../changes/select-table.ts";
import type { ObjectStore, StoreCall } from "../../store/object-store.ts";
import type { Waiting } from "./goal-places.ts";

/**
 * After this long without a new log object, the standby checks whether its source was replaced.
 * A running archiver stores objects more often than this, even for an idle table.
 */
const QUIET_MS = IDLE_SEAL_MS + 10_000;
const CHECK_MS = 10_000;
const START_OVER = "delete the standby and create it again";

export interface SourceName {
  readonly table: string;
  /** Absent or "" means any cluster. */
  readonly clusterId?: string | undefined;
}

export function describeSource({ folder, table }: CatalogTable): StandbySource {
  const { clusterId, slots, hashSeed, keyCount } = table;
  const firstKeys = table.bounds?.at(-1)?.firstKeys;
  const leaders = table.leaders === "Together" && { leaders: "Together" as const };
  const order = firstKeys ? { firstKeys: [...firstKeys] } : table.orderedKeys && { orderedKeys: true as const };
  return { clusterId, folder, slots, hashSeed, ...order, ...leaders, ...(keyCount && { keyCount }) };
}

function missingSource(store: ObjectStore, what: string): string {
  const problem = `the archive ${store.label} does not have the table that this standby follows (${what})`;
  return `${problem}; check replicaOf.url. To follow another table, ${START_OVER}`;
}

/** @throws OperatingError TableNotInArchive, AmbiguousTable, ArchiveDamaged, ArchiveTooNew, or an error of the store. */
export async function findSource(
  store: ObjectStore,
  { table: name, clusterId: asked, known = {} }: SourceName & { readonly known: StandbyReply["source"] },
  call: StoreCall,
): Promise<CatalogTable> {
  const { folder, hashSeed } = known;
  if (folder !== undefined) {
    const table = await readTable(store, folder, call);
    if (table === undefined) throw new OperatingError("TableNotInArchive", missingSource(store, `folder ${folder}`));
    return { folder, table };
  }
  const catalog = await readCatalog(store, { ...call, clusterId: known.clusterId ?? (asked || undefined) });
  const named = catalog.tables.filter(({ table }) => table.name === name);
  if (named.length === 0) throw unknownTable(store, catalog, name);
  const fitting = named.filter(({ table }) => table.hashSeed === (hashSeed ?? table.hashSeed));
  const byCluster = [...Map.groupBy(fitting, ({ table }) => table.clusterId).values()];
  const newest = await Array.fromAsync(
    byCluster,
    async (tables) => (await sortNamesakes(store, tables, call))[0] as CatalogTable,
  );
  const [chosen, ...others] = newest.length > 1 ? await preferRestorable(store, newest, call) : newest;
  if (chosen === undefined)
    throw new OperatingError("TableNotInArchive", missingSource(store, `hash seed ${hashSeed}`));
  if (others.length === 0) return chosen;
  const clusterIds = nameSome([chosen, ...others].map(({ table }) => table.clusterId));
  const remedy = "choose one with replicaOf.clusterID (for pika replicate, --source-cluster-id)";
  throw new OperatingError("AmbiguousTable", `several clusters have a table ${name}: ${clusterIds}; ${remedy}`);
}

/**
 * Returns the tables that have a restorable moment, or all tables if none has.
 * As in a restore, an expired table of the same name then does not make the choice ambiguous.
 */
async function preferRestorable(
  store: ObjectStore,
  tables: readonly CatalogTable[],
  call: StoreCall,
): Promise<readonly CatalogTable[]> {
  const logs = await Array.fromAsync(tables, ({ folder }) => readNewestLog(store, folder, call));
  const restorable = tables.filter((_, at) => (logs[at]?.log?.header.windows.length ?? 0) > 0);
  return restorable.length > 0 ? restorable : tables;
}

/**
 * Detects that the source table was replaced or has left the archive.
 * To save requests, it checks only during a promotion, or when no new log objects have arrived for a while.
 * It reads the tables' descriptions only if the list of folders has changed.
 */
export class SourceWatch {
  readonly #source: CatalogTable;
  readonly #store: ObjectStore;
  readonly #clock: Clock;
  #checkedMs = Number.NEGATIVE_INFINITY;
  #folders: string | undefined;
  #namesakes: readonly CatalogTable[] = [];
  #isMissing = false;
  #replacement: string | undefined;

  constructor(source: CatalogTable, { store, clock }: { readonly store: ObjectStore; readonly clock: Clock }) {
    this.#source = source;
    this.#store = store;
    this.#clock = clock;
  }

  /**
   * Explains a silent source: returns a `waiting` result if its table was replaced
   * or has left the archive, and otherwise undefined.
   * @param quietMs the time since the last new log object.
   */
  async findProblem(quietMs: number, call: StoreCall): Promise<Waiting | undefined> {
    if (quietMs < QUIET_MS) return undefined;
    if (this.#clock.monotonicMs() - this.#checkedMs >= CHECK_MS) await this.#check(call);
    if (this.#isMissing) {
      const message = missingSource(this.#store, `folder ${this.#source.folder}`);
      return { kind: "waiting", reason: "TableNotInArchive", message };
    }
    if (this.#replacement === undefined) return undefined;
    const remedy = `promote it to keep the old table's data, or ${START_OVER} to follow the new table`;
    const message = `${this.#replacement}, so this standby gets no more writes; ${remedy}`;
    return { kind: "waiting", reason: "SourceReplaced", message };
  }

  /** Returns a message that says which table has replaced the source, or undefined. */
  async findReplacement(call: StoreCall): Promise<string | undefined> {
    await this.#check(call);
    return this.#replacement;
  }

  async #check(call: StoreCall): Promise<void> {
    const [store, { folder, table }] = [this.#store, this.#source];
    const clusterIds = await listClusters(store, call);
    const folders = (await Array.fromAsync(clusterIds, (id) => listTableFolders(store, id, call))).flat();
    if (folders.join() !== this.#folders) {
      const { tables } = await readCatalog(store, call);
      this.#namesakes = tables.filter((one) => one.table.name === table.name);
      // Leave out folders that have no table.json yet, so that the next check reads the catalog again.
      // An archiver may be about to store that file.
      this.#folders = tables.map((one) => one.folder).join();
    }
    this.#isMissing = !folders.includes(folder);
    this.#replacement = this.#isMissing ? undefined : await this.#describeReplacement(call);
    this.#checkedMs = this.#clock.monotonicMs();
  }

  /**
   * Returns a message if a new table of the same name has replaced the source.
   * A table of another cluster counts only if its log began after the source's log ended.
   * If the logs overlap, the two clusters merely share the archive.
   */
  async #describeReplacement(call: StoreCall): Promise<string | undefined> {
    const [store, { folder, table }] = [this.#store, this.#source];
    const isOwn = (one: CatalogTable) => one.table.clusterId === table.clusterId;
    const [newest] = await sortNamesakes(store, this.#namesakes.filter(isOwn), call);
    if (newest !== undefined && newest.folder !== folder) {
      return `the source cluster has deleted table ${table.name} and created it again`;
    }
    const others = this.#namesakes.filter((one) => !isOwn(one));
    const last = others.length === 0 ? undefined : (await readNewestLog(store, folder, call)).log;
    const endMs = parseStamp(last?.key ?? "")?.timeMs ?? Number.POSITIVE_INFINITY;
    for (const other of others) {
      const windows = (await readNewestLog(store, other.folder, call)).log?.header.windows ?? [];
      const isLater = (windows[0]?.fromMs ?? 0) > endMs && (windows.at(-1)?.untilMs ?? 0) > endMs + QUIET_MS;
      if (isLater)
        return `the source's log has ended, and cluster ${other.table.clusterId} has begun a new table ${table.name}`;
    }
    return undefined;
  }
}
