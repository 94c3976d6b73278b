/** `pika import`: checks both ends, runs the passes with a journal and a line of progress, and says how it ended. */

import { every } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { Output } from "../output.ts";
import { type Address, type GivenEnd, readAddress } from "./address.ts";
import { copyFunctions } from "./functions.ts";
import { Journal, type Position, START } from "./journal.ts";
import { KeyCopier } from "./key-copier.ts";
import { KeyPages } from "./key-pages.ts";
import { countKvrocksDatabases, findNamespaces } from "./kvrocks.ts";
import { Passes } from "./passes.ts";
import { type ImportDeps, Patience } from "./patience.ts";
import { type Ends, type Plan, preflight } from "./preflight.ts";
import { formatNumber, Progress, quote } from "./progress.ts";
import { Server, unlessRefused } from "./server.ts";
import { countKeys, findDatabases, hasStaleCounts } from "./survey.ts";

export interface ImportOptions {
  readonly source: GivenEnd;
  readonly target: GivenEnd;
  readonly isReplacing: boolean;
  readonly skipsFunctions?: boolean;
  readonly stateFile: string | undefined;
  /** How long an end may be down. */
  readonly patienceSeconds: number;
}

interface Job extends Ends {
  readonly options: ImportOptions;
  readonly plan: Plan;
  readonly journal: Journal;
  readonly patience: Patience;
}

const TICK_MS = 1000;

/** The databases that an import copies, and the lines that name the others. */
interface Databases {
  readonly copied: readonly number[];
  readonly leftOut: readonly string[];
}

/**
 * Answers whether the target has all that the source has. Where neither URL names a database, each one goes to the
 * target's of the same number, one after the other.
 * @throws OperatingError where the import could not begin or go on, or the signal's reason.
 */
export async function runImport(options: ImportOptions, deps: ImportDeps): Promise<boolean> {
  const { clock, output, signal } = deps;
  signal.throwIfAborted();
  const addresses = { source: readAddress("source", options.source), target: readAddress("target", options.target) };
  const name = `${addresses.source.label} to ${addresses.target.label}${options.isReplacing ? ", replacing" : ""}`;
  const journal = new Journal(name, options.stateFile);
  const resumed = journal.read();
  const servers: Server[] = [];
  const close = (reason: unknown) => {
    for (const server of servers) server.close(reason);
  };
  const patience = new Patience(options.patienceSeconds, deps);
  const beginJob = async (database: number): Promise<Job> => {
    signal.throwIfAborted();
    const source = new Server(inDatabase(addresses.source, database), clock);
    const target = new Server(inDatabase(addresses.target, database), clock);
    servers.push(source, target);
    return { source, target, options, plan: await preflight({ source, target }), journal, patience };
  };
  const abort = () => close(signal.reason);
  signal.addEventListener("abort", abort);
  try {
    const first = await beginJob(0);
    const { copied, leftOut } = await chooseDatabases(first);
    let isIncomplete = resumed?.isIncomplete ?? false;
    for (const database of copied.filter((number) => number >= (resumed?.database ?? 0))) {
      const job = database === 0 ? first : await beginJob(database);
      const totalKeys = await introduce(job, output);
      if (database === 0) for (const line of leftOut) output.line(line);
      if (resumed?.database === database) output.line(`resuming from ${journal.path}`);
      const from: Position = resumed?.database === database ? resumed : { ...START, database, isIncomplete };
      const position = await runPasses(job, { from, totalKeys, close }, deps);
      await conclude(job, position, output);
      isIncomplete ||= position.missing + position.stale > 0;
    }
    const libraries = options.skipsFunctions ? [] : await importFunctions(first, output);
    const losses = [...journal.losses, ...libraries];
    for (const loss of losses) output.line(`not copied: ${loss}`);
    for (const line of leftOut) output.line(line);
    journal.remove();
    return !isIncomplete && losses.length === 0 && (leftOut.length === 0 || addresses.source.database !== undefined);
  } finally {
    signal.removeEventListener("abort", abort);
    close(new OperatingError("Stopped", "the import has ended"));
  }
}

/** For 0 the address as it was given, which may name a database itself. */
function inDatabase(address: Address, database: number): Address {
  return database === 0 ? address : { ...address, database, label: `${address.label}/${database}` };
}

/** Answers the number of the source's keys. */
async function introduce(job: Job, output: Output): Promise<number> {
  const counts = { source: 0, target: 0 };
  for (const side of ["source", "target"] as const) {
    const facts = job.plan[side];
    counts[side] = await countKeys(job[side], facts);
    const product = `${facts.product}${facts.isSharded ? " Cluster" : ""} ${facts.version}`.trim();
    const size = hasStaleCounts(facts) && counts[side] === 0 ? "keys not counted" : keys(counts[side]);
    output.line(`${side}: ${job[side].address.label}, ${product}, ${size}`);
  }
  if (job.plan.whyByType !== undefined) output.line(`copying by type: ${job.plan.whyByType}`);
  return counts.source;
}

async function chooseDatabases({ source, target, plan, patience }: Job): Promise<Databases> {
  const { database } = source.address;
  const others = [...(await findDatabases(source, plan.source))].filter(([number]) => number !== (database ?? 0));
  const isForAll = database === undefined && target.address.database === undefined;
  const copied = [0];
  const names: string[] = [];
  for (const [number, count] of others.sort(([one], [other]) => one - other)) {
    if (isForAll && (await patience.insist(() => hasDatabase(target, plan, number)))) copied.push(number);
    else names.push(`${number}${count > 0 ? ` (${keys(count)})` : ""}`);
  }
  const namespaces = plan.source.product === "Kvrocks" ? await describeNamespaces(source) : [];
  if (names.length === 0) return { copied, leftOut: namespaces };
  const why = isForAll ? ", which the target does not have" : "";
  const remedy = "end the source's URL with /N to copy database N, or with /0 if only that one is wanted";
  const line = `not copied: the source's database ${names.join(", ")}${why}`;
  return { copied, leftOut: [database === undefined ? `${line}; ${remedy}` : line, ...namespaces] };
}

async function describeNamespaces(source: Server): Promise<readonly string[]> {
  const names = (await findNamespaces(source)).map((name) => JSON.stringify(name));
  const remedy = "copy each with its token as the password, and end the source's URL with /0 to accept that";
  return names.length === 0 ? [] : [`not copied: the source's namespace ${names.join(", ")}; ${remedy}`];
}

/** Returns what was not copied. */
async function importFunctions(job: Job, output: Output): Promise<readonly string[]> {
  const { plan, options, patience } = job;
  const { copiedCount, kept, failures } = await patience.insist(() => copyFunctions(job, plan, options.isReplacing));
  if (copiedCount > 0) output.line(`copied ${copiedCount} function ${copiedCount === 1 ? "library" : "libraries"}`);
  const why = "the target has other code under that name (--replace overwrites)";
  return [...failures, ...kept.map((name) => `function library ${JSON.stringify(name)}: ${why}`)];
}

/** Nothing else may use `target` meanwhile, whose database is 0. */
async function hasDatabase(target: Server, plan: Plan, database: number): Promise<boolean> {
  if (plan.target.product === "Kvrocks") return database < (await countKvrocksDatabases(target));
  if ((await unlessRefused(target.call(["SELECT", database]))) === undefined) return false;
  await target.call(["SELECT", 0]);
  return true;
}

async function runPasses(
  { source, target, plan, options, journal, patience }: Job,
  run: { readonly from: Position; readonly totalKeys: number; readonly close: (reason: unknown) => void },
  { clock, output }: ImportDeps,
): Promise<Position> {
  const where = run.from.database === 0 ? "" : ` in database ${run.from.database}`;
  const onLoss = (key: Buffer, part: string) => journal.noteLoss(`part of ${quote(key)}${where}: ${part}`);
  const copier = new KeyCopier({ source, target }, plan, { clock, onLoss });
  const pages = new KeyPages(source, plan.source);
  const passes = new Passes(run.from, options.isReplacing, { clock, pages, copier, patience, target });
  const sample = () => {
    const { pass, seen } = passes.position;
    return { atMs: clock.monotonicMs(), pass, keys: seen + passes.doneOfPage, bytes: copier.sentBytes };
  };
  const progress = new Progress(run.totalKeys, sample());
  journal.write(run.from);
  const ticker = every(clock, TICK_MS, () => {
    output.status(progress.describe(sample()));
    try {
      journal.write(passes.safePosition);
    } catch (error) {
      run.close(error);
    }
  });
  try {
    await passes.run();
    return passes.position;
  } catch (error) {
    journal.write(passes.safePosition);
    output.line(`not finished: run the same command again to resume from ${journal.path}`);
    throw error;
  } finally {
    ticker.cancel();
    output.status("");
  }
}

async function conclude({ target, plan, patience }: Job, position: Position, output: Output): Promise<void> {
  const { copied, late, kept, gone, present, missing, stale, failures } = position;
  const parts = [`copied ${keys(copied + late)}`];
  if (late > 0) parts.push(`${formatNumber(late)} of them found missing by the check`);
  if (kept > 0) parts.push(`left ${formatNumber(kept)} as the target had them (--replace overwrites)`);
  if (gone > 0) parts.push(`${formatNumber(gone)} expired or were deleted meanwhile`);
  output.line(parts.join("; "));
  const total = hasStaleCounts(plan.target) ? undefined : await patience.insist(() => countKeys(target, plan.target));
  const inAll = total === undefined ? "" : `, and ${formatNumber(total)} in all`;
  output.line(`the source has ${keys(present + missing)}; the target has ${formatNumber(present)} of them${inAll}`);
  if (stale > 0) output.line(`not replaced: ${keys(stale)}`);
  for (const failure of failures) output.line(`not copied: ${failure}`);
  if (missing + stale > failures.length) output.line(`and ${formatNumber(missing + stale - failures.length)} more`);
}

function keys(count: number): string {
  return `${formatNumber(count)} key${count === 1 ? "" : "s"}`;
}
