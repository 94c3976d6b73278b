/**
 * Reads a table's base copies and log objects in the order of their keys, and checks each as `pika backup verify` does.
 * A later scan can resume after any yielded key. Objects that retention deletes during the scan are not reported.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import type { ObjectStore, StoreCall } from "../../store/object-store.ts";
import type { CatalogTable } from "../catalog.ts";
import type { StoredBase } from "../core/chain.ts";
import { Continuity } from "../core/continuity.ts";
import type { Spans } from "../core/spans.ts";
import { listBases, orDamage, readBase, readObject, SMALL_READS } from "../documents.ts";
import { type ListedLog, listLogs, readLogHeader } from "../log-reader.ts";
import { baseDoneKey, basePartKey, logFolder } from "../names.ts";
import { checkLog, checkPart } from "../object-checks.ts";
import { unpackLogHeader } from "../objects.ts";
import { readAhead } from "../read-ahead.ts";
import { problemOf } from "../verify-table.ts";
import { skipIdleLogs } from "./idle-logs.ts";
import type { Suspicion } from "./spot-check.ts";

/** How many objects are checked at once. Each can take 8 MiB of memory, plus its decompressed size. */
const PARALLEL_READS = 3;

export interface ScanOptions extends CatalogTable, StoreCall {
  /** The last key that an earlier scan has yielded, or "". */
  readonly after: string;
  /** The last log object to read. */
  readonly lastKey: string;
  /** Returns the time spans that the archive currently claims to be restorable. Gaps in the log outside them are not reported. */
  readonly promised: () => Spans;
}

export interface ScanStep {
  readonly key: string;
  readonly suspicion: Suspicion | undefined;
}

function damageOf(result: unknown): Suspicion | undefined {
  return result instanceof OperatingError ? { ...problemOf(result), isCertain: true } : undefined;
}

export async function* scanObjects(store: ObjectStore, options: ScanOptions): AsyncGenerator<ScanStep> {
  const { folder, after, signal } = options;
  const listed = [...(await listBases(store, folder, { signal })).values()].flat();
  const read = async (one: (typeof listed)[number]) => ({
    key: baseDoneKey(one.folder),
    base: await orDamage(readBase(store, one, { signal })),
  });
  const found = await Array.fromAsync(readAhead(listed, SMALL_READS, read));
  const complete: StoredBase[] = [];
  for (const { key, base } of found.sort((a, b) => (a.key < b.key ? -1 : 1))) {
    if (base === undefined) continue;
    if (!(base instanceof OperatingError)) complete.push(base);
    if (key <= after) continue;
    if (!(base instanceof OperatingError)) yield* scanParts(store, base, options);
    yield { key, suspicion: damageOf(base) };
  }
  yield* scanLogs(store, new Continuity(complete.map(({ copy }) => copy)), options);
}

async function* scanParts(
  store: ObjectStore,
  { folder, copy }: StoredBase,
  { after, signal }: ScanOptions,
): AsyncGenerator<ScanStep> {
  const parts = [...Array(copy.partCount).keys()].filter((part) => basePartKey(folder, part) > after);
  const check = async (part: number): Promise<ScanStep> => {
    const key = basePartKey(folder, part);
    const checking = readObject(store, key, { signal }).then((object) => checkPart(object, copy, part));
    return { key, suspicion: damageOf(await orDamage(checking)) };
  };
  for await (const step of readAhead(parts, PARALLEL_READS, check)) {
    // Retention deletes done.json before the parts. If done.json is gone, the copy is being deleted and is not damaged.
    if (step.suspicion && (await store.get(baseDoneKey(folder), { signal })) === undefined) return;
    yield step;
  }
}

async function* scanLogs(store: ObjectStore, continuity: Continuity, options: ScanOptions): AsyncGenerator<ScanStep> {
  const { folder, table, after, lastKey, promised, signal } = options;
  if (after.startsWith(logFolder(folder))) {
    const header = await orDamage(readLogHeader(store, after, { signal }));
    if (header !== undefined && !(header instanceof OperatingError)) continuity.visit(header, []);
  }
  async function* list(): AsyncGenerator<ListedLog> {
    for await (const log of listLogs(store, folder, { ...(after > logFolder(folder) && { after }), signal })) {
      if (log.key > lastKey) return;
      yield log;
    }
  }
  const read = async ({ key }: ListedLog) => {
    const bytes = await store.get(key, { signal });
    if (bytes === undefined) return { key };
    const damage = damageOf(await orDamage(checkLog({ key, bytes }, table)));
    const header = await orDamage(unpackLogHeader({ key, bytes }));
    return { key, damage, header: header instanceof OperatingError ? undefined : header };
  };
  for await (const { key, damage, header } of readAhead(
    skipIdleLogs(store, list(), { signal }),
    PARALLEL_READS,
    read,
  )) {
    const problem = header && continuity.visit(header, promised());
    yield { key, suspicion: damage ?? (problem === undefined ? undefined : { key, problem, isCertain: false }) };
  }
}
