/**
 * Keeps a table's description in the archive current, even in a bucket whose lock refuses overwrites.
 * table.json is stored once, and each later description is a separate object.
 * Only a damaged table.json is overwritten. If a lock refuses that, archiving continues.
 */

import { OperatingError } from "../../node/base/errors.ts";
import type { ClusterId } from "../../node/meta/ids.ts";
import { listDynamic } from "../../node/meta/tables/table-users.ts";
import type { TopologyTable } from "../../node/meta/topology/topology.ts";
import { packDocument } from "../archive/container.ts";
import { isRefusedByLock } from "../archive/deleter.ts";
import { listSettings, orDamage, readDescription } from "../archive/documents.ts";
import { settingsKey, tableFolder, tableKey } from "../archive/names.ts";
import { type ArchivedTable, archivedTableSchema } from "../archive/objects.ts";
import { archiveLevel, type TableContext } from "./table-context.ts";

const LOCKED_WAIT_MS = 6 * 3_600_000;

function describeTable(clusterId: ClusterId, table: TopologyTable): ArchivedTable {
  const { id, name, slots, hashSeed, replicas, consistency, leaders = "Spread", firstKeys } = table;
  return {
    clusterId,
    id,
    name,
    slots,
    hashSeed,
    replicas,
    consistency,
    ...(table.synchrony === "on" && consistency !== "Consistent" && { replication: "Synchronous" }),
    leaders,
    distribution: firstKeys === undefined ? "Hash" : "Range",
    orderedKeys: table.orderedKeys === true,
    ...(firstKeys && { bounds: [{ fromMs: 0, firstKeys }] }),
    dynamicUsers: listDynamic(table.users).map((user) => user.name),
    ...(table.readOnly && { readOnly: true }),
    ...(table.keyCount && { keyCount: table.keyCount }),
  };
}

export class TableDescriber {
  readonly #context: TableContext;
  /**
   * The encoded description that `describe` last tried to store.
   * If the bucket's object lock refused it, `retryMs` is the monotonic time of the next attempt. Otherwise it is Infinity.
   */
  #handled: { readonly bytes: Buffer; readonly retryMs: number } | undefined;

  constructor(context: TableContext) {
    this.#context = context;
  }

  /** Makes the next `describe` read the store again. */
  forget(): void {
    this.#handled = undefined;
  }

  /**
   * Stores the table's description if it has changed, and otherwise makes no request.
   * A table that has left the topology keeps its last description.
   */
  async describe(signal: AbortSignal): Promise<void> {
    const { folder, table, topology, clock } = this.#context;
    const { clusterId, tables } = topology();
    const current = tables.get(table.id);
    const isSame = current !== undefined && tableFolder(clusterId, current) === folder;
    if (!isSame && this.#handled !== undefined) return;
    const level = archiveLevel(this.#context);
    const description = describeTable(clusterId, isSame ? current : table);
    const bytes = packDocument(description, level);
    if (this.#handled?.bytes.equals(bytes) && clock.monotonicMs() < this.#handled.retryMs) return;
    const isLocked = await this.#store(description, { level, signal });
    this.#handled = { bytes, retryMs: isLocked ? clock.monotonicMs() + LOCKED_WAIT_MS : Number.POSITIVE_INFINITY };
  }

  /** Stores the description. Returns true if a bucket's lock refused to replace table.json. */
  async #store(wanted: ArchivedTable, { level, signal }: { level: number; signal: AbortSignal }): Promise<boolean> {
    const { store, folder, run, log, logger, table } = this.#context;
    const put = (key: string) => store.put(key, packDocument(wanted, level), { signal });
    const read = (key: string) => orDamage(readDescription(store, { folder, key }, { signal }));
    // Parse `wanted` too, so that both JSON strings have their fields in the same order.
    const isWanted = (found: unknown) => JSON.stringify(found) === JSON.stringify(archivedTableSchema.parse(wanted));
    const first = await read(tableKey(folder));
    const isReplaced = first instanceof OperatingError;
    if (first === undefined) await put(tableKey(folder));
    else if (isReplaced && (await isRefusedByLock(put(tableKey(folder))))) {
      logger.info({ table: table.name }, "the bucket's lock keeps the table's earlier description; archiving goes on");
      return true;
    }
    const newest = (await listSettings(store, folder, { signal })).at(-1);
    const isCurrent = newest ? isWanted(await read(newest.key)) : first === undefined || isReplaced || isWanted(first);
    // Give the key a later time than the newest description has, even if a clock went back. Readers use the last key.
    if (!isCurrent) await put(settingsKey(folder, { timeMs: Math.max(log.sealedMs, (newest?.timeMs ?? 0) + 1), run }));
    return false;
  }
}
