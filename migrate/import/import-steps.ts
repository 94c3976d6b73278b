/** The steps that an import from a server and an import from a file have in common, with the lines that they print. */

import { every } from "../../node/base/clock.ts";
import { andMore, listSome } from "../../node/base/text/list-some.ts";
import { describePlan } from "../../node/meta/safety/step-plan.ts";
import {
  type Check,
  type CopyVerdict,
  checkNone,
  describeVerdict,
  isComplete,
  notMade,
  PASSED,
} from "../../node/meta/safety/verdict.ts";
import type { Address, Side } from "../../operator/redis/address.ts";
import { isApproximate } from "../../operator/redis/approximate-counts.ts";
import { countKvrocksDatabases } from "../../operator/redis/kvrocks.ts";
import { interrupted } from "../../operator/redis/link.ts";
import type { ImportDeps, Printer } from "../../operator/redis/patience.ts";
import { type Server, unlessRefused } from "../../operator/redis/server.ts";
import { hasStaleCounts, readKeyCount, type ServerFacts } from "../../operator/redis/survey.ts";
import { formatKeys, formatNumber, Progress, quote } from "../../operator/redis/writer/progress.ts";
import type { RoomWatch } from "../../operator/redis/writer/target-room.ts";
import type { FunctionsOutcome } from "./functions.ts";
import type { Journal, Position } from "./journal.ts";
import { type PassDeps, Passes } from "./passes.ts";
import type { TargetSyncs } from "./target-syncs.ts";

/** The import of one database. */
export interface DatabaseImport extends Omit<PassDeps, "clock"> {
  readonly targetFacts: ServerFacts;
  readonly journal: Journal;
  readonly isReplacing: boolean;
  readonly from: Position;
  readonly totalKeys: number;
  /** How the summary describes keys that were gone before they could be copied, as in "3 expired or were deleted meanwhile". */
  readonly goneText: string;
  /** Closes all connections, so that the import fails with this reason. */
  readonly close: (reason: unknown) => void;
}

/** The results of the checks at the end of an import. The check `values` fails if any value was copied incompletely. */
export type ImportVerdict = CopyVerdict<"keys" | "values" | "functions" | "evictions" | "databases" | "durability">;

export interface DatabaseOutcome {
  readonly hasAllKeys: boolean;
  /** The number of keys that the check pass found missing, and copied. */
  readonly lateCount: number;
}

const SAVE_MS = 1000;

/** Returns the address of another database on the same server. The number 0 means the database that `address` already selects. */
export function inDatabase(address: Address, database: number): Address {
  return database === 0 ? address : { ...address, database, label: `${address.label}/${database}` };
}

/** Returns whether the server has this database. It sends SELECT, so `target` must be on database 0 and not otherwise in use. */
export async function hasDatabase(target: Server, facts: ServerFacts, database: number): Promise<boolean> {
  if (facts.product === "Kvrocks") return database < (await countKvrocksDatabases(target));
  if ((await unlessRefused(target.call(["SELECT", database]))) === undefined) return false;
  await target.call(["SELECT", 0]);
  return true;
}

/** Describes the databases in which the user may neither count nor look, for a line "not checked:". */
export function describeUnchecked(side: Side, databases: readonly number[]): string {
  const remedy = "allow SELECT and SCAN, or end the URL with /0 if only that database is wanted";
  return `whether the ${side} has keys in database ${listSome(databases)}; ${remedy}`;
}

/** KeyDB and Dragonfly let the elements of a collection expire, and only their RDB files show all those expiries. */
export function checkMemberExpiries({ info }: Pick<ServerFacts, "info">): Check {
  const isKeyDb = /keydb[^/]*$/i.test(info.get("executable") ?? "");
  if (!isKeyDb && !info.has("dragonfly_version")) return PASSED;
  const remedy = "import its RDB file if you use such expiries";
  return notMade(`whether elements of collections have expiries in ${isKeyDb ? "KeyDB" : "Dragonfly"}; ${remedy}`);
}

/** Prints the server's address, product, version and key count. Returns the key count, or 0 if it is unknown. */
export async function introduce(server: Server, facts: ServerFacts, output: Printer): Promise<number> {
  const known = await readKeyCount(server, facts);
  const count = known ?? 0;
  const product = `${facts.product}${facts.isSharded ? " Cluster" : ""} ${facts.version}`.trim();
  const bound = isApproximate(facts.info) && count > 0 ? "at most " : "";
  const isUncounted = known === undefined || (hasStaleCounts(facts) && count === 0);
  const size = isUncounted ? "keys not counted" : `${bound}${formatKeys(count)}`;
  const ranges = facts.distribution === undefined ? "" : ` in ${facts.distribution.ranges.all.length} ranges`;
  output.line(`${server.address.side}: ${server.address.label}, ${product}, ${size}${ranges}`);
  return count;
}

/** What an import without --follow is about to do with one database. */
export interface DatabasePlan {
  readonly source: string;
  readonly target: Server;
  /** The target's key count, from `introduce`. */
  readonly keyCount: number;
  readonly isReplacing: boolean;
  readonly isDryRun?: boolean | undefined;
}

/** Prints the plan if the import overwrites keys, or is a dry run. */
export function announce({ source, target, keyCount, isReplacing, isDryRun }: DatabasePlan, output: Printer): void {
  if (!isDryRun && !(isReplacing && keyCount > 0)) return;
  const effect = `copy all keys, and ${isReplacing ? "overwrite" : "keep"} those that the target already has`;
  const victim = { name: target.address.label, keyCount };
  for (const line of describePlan({ step: "overwrite", effect, victim, source: { name: source } })) output.line(line);
}

/** Prints how an import ended, and returns whether it is complete. */
export function report(verdict: ImportVerdict, output: Printer): boolean {
  for (const line of describeVerdict(verdict)) output.line(line);
  return isComplete(verdict);
}

/** Returns a callback that records in the state file that a part of a key's value could not be copied. */
export function noteLossesIn(journal: Journal, database: number): (key: Buffer, part: string) => void {
  const where = database === 0 ? "" : ` in database ${database}`;
  return (key, part) => journal.noteLoss(`part of ${quote(key)}${where}: ${part}`);
}

/** Imports one database: a first pass copies the keys, and a second checks that they have arrived. Then prints the result. */
export async function importDatabase(job: DatabaseImport, deps: ImportDeps): Promise<DatabaseOutcome> {
  const position = await runPasses(job, deps);
  for (const line of job.syncs.takeNotices()) deps.output.line(line);
  await conclude(job, position, deps.output);
  return { hasAllKeys: position.missing + position.stale + position.different === 0, lateCount: position.late };
}

/**
 * Checks that the target has evicted no keys during the import, normally by `evicted_keys` in INFO.
 * Without that counter, it relies on the check pass, which has looked up every key in the target.
 * Later writes could still have caused evictions. So if there were any, the result is then "not checked".
 */
export async function checkEvictions(room: RoomWatch, outcomes: readonly DatabaseOutcome[]): Promise<Check> {
  const losses = await room.findLosses();
  const hasLaterWrites = outcomes.length > 1 || outcomes.some(({ lateCount }) => lateCount > 0);
  if (losses.length > 0 || !room.isBlind || !hasLaterWrites) return checkNone(losses);
  return notMade(
    "whether the target has evicted keys: it hides or has reset evicted_keys of INFO stats; run pika compare",
  );
}

/**
 * Runs `load`, which loads function libraries into `target`, and makes them durable.
 * It rejects with `Interrupted` if the target may have lost them meanwhile.
 */
export async function loadDurably(
  load: () => Promise<FunctionsOutcome>,
  { target, syncs }: { readonly target: Server; readonly syncs: TargetSyncs },
): Promise<FunctionsOutcome> {
  const history = await syncs.readHistory();
  const outcome = await load();
  await syncs.syncWritesOf(target);
  if (outcome.copiedCount === 0 || (await syncs.readHistory()) === history) return outcome;
  throw interrupted("the target may have failed over while it got the function libraries");
}

/** Prints how many libraries were copied. Returns what was not copied. */
export function reportFunctions({ copiedCount, kept, failures }: FunctionsOutcome, output: Printer): readonly string[] {
  if (copiedCount > 0) output.line(`copied ${copiedCount} function ${copiedCount === 1 ? "library" : "libraries"}`);
  const why = "the target has other code under that name (--replace overwrites)";
  return [...failures, ...kept.map((name) => `function library ${JSON.stringify(name)}: ${why}`)];
}

async function runPasses(job: DatabaseImport, { clock, output }: ImportDeps): Promise<Position> {
  const { pages, copier, patience, target, syncs, journal, from, beforeFullCheck } = job;
  const passes = new Passes(from, job.isReplacing, { clock, pages, copier, patience, target, syncs, beforeFullCheck });
  journal.write(from);
  const hideProgress = new Progress(clock, () => ({
    phase: passes.position.pass === "copy" ? "copying" : "checking",
    unit: "keys",
    done: passes.position.seen + passes.doneOfPage,
    total: job.totalKeys,
    bytes: copier.sentBytes,
  })).show(output);
  const saving = every(clock, SAVE_MS, () => {
    try {
      journal.write(passes.safePosition);
    } catch (error) {
      job.close(error);
    }
  });
  try {
    await passes.run();
    const { position, gapCount } = passes;
    const unlistedCount = gapCount === 0 ? 0 : Math.max(0, job.totalKeys - position.seen - gapCount);
    return { ...position, missing: position.missing + unlistedCount };
  } catch (error) {
    journal.write(passes.safePosition);
    const { copied, late, database } = passes.position;
    output.line(
      `copied at least ${formatKeys(copied + late)}${database === 0 ? "" : ` of database ${database}`} so far`,
    );
    output.line(`not finished: run the same command again to resume from ${journal.path}`);
    throw error;
  } finally {
    saving.cancel();
    hideProgress();
  }
}

async function conclude(job: DatabaseImport, position: Position, output: Printer): Promise<void> {
  const { target, targetFacts, patience } = job;
  const { copied, late, kept, gone, present, missing, stale, different, failures } = position;
  const parts = [`copied ${formatKeys(copied + late)}`];
  if (late > 0) parts.push(`${formatNumber(late)} of them found missing by the check`);
  if (kept > 0) parts.push(`left ${formatNumber(kept)} as the target had them (--replace overwrites)`);
  if (gone > 0) parts.push(`${formatNumber(gone)} ${job.goneText}`);
  output.line(parts.join("; "));
  const isUncounted = hasStaleCounts(targetFacts) || isApproximate(targetFacts.info);
  const total = isUncounted ? undefined : await patience.insist(() => readKeyCount(target, targetFacts));
  const inAll = total === undefined ? "" : `, and ${formatNumber(total)} in all`;
  const inTarget = `the target has ${formatNumber(present)} of them${inAll}`;
  output.line(`the source has ${formatKeys(present + missing)}; ${inTarget}`);
  if (stale > 0) output.line(`not replaced: ${formatKeys(stale)}`);
  if (different > 0) output.line(`kept, and not found equal: ${formatKeys(different)}`);
  for (const failure of failures) output.line(`not copied: ${failure}`);
  for (const line of andMore(missing + stale + different - failures.length)) output.line(line);
}
