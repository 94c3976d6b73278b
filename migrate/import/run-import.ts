/**
 * `pika import` from a server. It checks the source and the target, copies and verifies the keys, and prints a summary.
 * Progress is shown, and saved in a state file from which a later run can resume.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { DRY_RUN_END } from "../../node/meta/safety/step-plan.ts";
import { checkNone, checkThat, notMade, PASSED } from "../../node/meta/safety/verdict.ts";
import type { ImportOptions } from "../../operator/cli/import-verb.ts";
import { readAddress } from "../../operator/redis/address.ts";
import { findNamespaces } from "../../operator/redis/kvrocks.ts";
import { labelWithLogin } from "../../operator/redis/login-label.ts";
import { type ImportDeps, Patience, type Printer } from "../../operator/redis/patience.ts";
import { Server } from "../../operator/redis/server.ts";
import { surveyDatabases } from "../../operator/redis/survey.ts";
import { formatKeys } from "../../operator/redis/writer/progress.ts";
import { RoomWatch } from "../../operator/redis/writer/target-room.ts";
import { copyFunctions } from "./functions.ts";
import {
  announce,
  checkEvictions,
  checkMemberExpiries,
  type DatabaseImport,
  type DatabaseOutcome,
  describeUnchecked,
  hasDatabase,
  importDatabase,
  inDatabase,
  introduce,
  loadDurably,
  noteLossesIn,
  report,
  reportFunctions,
} from "./import-steps.ts";
import { findStart, Journal } from "./journal.ts";
import { KeyCopier } from "./key-copier.ts";
import { KeyPages } from "./key-pages.ts";
import { type Ends, isSameServer, type Plan, preflight } from "./preflight.ts";
import { ScanPace } from "./scan-pace.ts";
import { SourceWatch } from "./source-watch.ts";
import { TargetSyncs } from "./target-syncs.ts";

interface Job extends Ends {
  readonly options: ImportOptions;
  readonly plan: Plan;
  readonly journal: Journal;
  readonly patience: Patience;
}

/** The databases that an import copies, and output lines about the databases that it leaves out. */
interface Databases {
  readonly copied: readonly number[];
  readonly leftOut: readonly string[];
  /** The source's databases that may have keys, but that its user may not examine. */
  readonly unchecked: readonly number[];
}

const REMEDIES = {
  written: "stop its writers, empty the target and import again, or use --follow, which copies the changes too",
  unknown: "run pika compare, or use --follow, which copies the changes too",
};

/**
 * Runs the import, and returns whether the target has all of the source's data.
 * If neither URL names a database, it copies all databases in turn, each under the same number.
 * @throws OperatingError if the import could not begin or continue, or the signal's reason.
 */
export async function runImport(options: ImportOptions, deps: ImportDeps): Promise<boolean> {
  const { clock, output, signal } = deps;
  signal.throwIfAborted();
  const addresses = {
    source: await labelWithLogin(readAddress("source", options.source), deps),
    target: await labelWithLogin(readAddress("target", options.target), deps),
  };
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
  const room = new RoomWatch(addresses.target, clock);
  const abort = () => {
    close(signal.reason);
    room.close(signal.reason);
  };
  signal.addEventListener("abort", abort);
  try {
    const first = await beginJob(0);
    const { watch, beforeFullCheck } = await watchSource(first, resumed !== undefined);
    const { copied, leftOut, unchecked } = await chooseDatabases(first);
    await patience.insist(() => room.begin(resumed !== undefined));
    const syncs = new TargetSyncs(room.server, first.plan.target, resumed !== undefined);
    let isIncomplete = resumed?.isIncomplete ?? false;
    const outcomes: DatabaseOutcome[] = [];
    for (const database of copied) {
      const job = database === 0 ? first : await beginJob(database);
      const totalKeys = await introduceEnds(job, output);
      if (database === 0) for (const line of leftOut) output.line(line);
      if (resumed?.database === database) output.line(`resuming from ${journal.path}`);
      const from = findStart(resumed, database, isIncomplete);
      if (!options.isDryRun)
        outcomes.push(await copyKeys(job, { from, totalKeys, close, syncs, beforeFullCheck }, deps));
      isIncomplete ||= outcomes.some(({ hasAllKeys }) => !hasAllKeys);
      // Close this database's connections now, because either server may limit connections.
      const done = new OperatingError("Stopped", "the database is copied");
      if (job !== first) for (const server of [job.source, job.target]) server.close(done);
    }
    if (options.isDryRun) {
      output.line(DRY_RUN_END);
      return true;
    }
    const verdict = {
      keys: checkThat(!isIncomplete),
      values: checkNone(journal.losses),
      memberExpiries: checkMemberExpiries(first.plan.source),
      functions: checkNone(options.skipsFunctions ? [] : await importFunctions(first, syncs, output)),
      durability: syncs.check,
      evictions: await patience.insist(() => checkEvictions(room, outcomes)),
      databases: checkThat(leftOut.length === 0 || addresses.source.database !== undefined),
      survey:
        unchecked.length === 0 || addresses.source.database !== undefined
          ? PASSED
          : notMade(describeUnchecked("source", unchecked)),
      writers: await patience.insist(() =>
        watch.conclude({ isWhole: leftOut.length + unchecked.length === 0, remedies: REMEDIES }),
      ),
    };
    for (const line of syncs.takeNotices()) output.line(line);
    const isComplete = report(verdict, output);
    for (const line of leftOut) output.line(line);
    journal.remove();
    return isComplete;
  } catch (error) {
    throw await room.explain(error);
  } finally {
    signal.removeEventListener("abort", abort);
    const ended = new OperatingError("Stopped", "the import has ended");
    close(ended);
    room.close(ended);
  }
}

/** Starts watching the source for writes. A resumed import continues the watch of its first run. */
async function watchSource(job: Job, isResumed: boolean) {
  const { source, plan, journal, patience } = job;
  const watch = new SourceWatch(source, plan.source);
  const begin = () => patience.insist(() => watch.begin());
  if (isResumed) watch.first = journal.sourceCounters;
  else await begin();
  journal.sourceCounters = watch.first;
  if (!isSameServer(job, plan)) return { watch };
  // Between two databases of one server, the counters include the import's own writes.
  // So the watch starts again after the copy, and the comparison of every key covers the time before that.
  await patience.insist(() => watch.beginCounting());
  return { watch, beforeFullCheck: begin };
}

/** Prints the source, the target and the plan. Returns the source's key count. */
async function introduceEnds({ source, target, plan, options }: Job, output: Printer): Promise<number> {
  const count = await introduce(source, plan.source, output);
  const keyCount = await introduce(target, plan.target, output);
  if (plan.whyByType !== undefined) output.line(`copying by type: ${plan.whyByType}`);
  announce({ ...options, source: source.address.label, target, keyCount }, output);
  return count;
}

async function chooseDatabases({ source, target, plan, patience }: Job): Promise<Databases> {
  const { database } = source.address;
  const { counts, unchecked } = await patience.insist(() => surveyDatabases(source, plan.source));
  const others = [...counts].filter(([number]) => number !== (database ?? 0));
  const isForAll = database === undefined && target.address.database === undefined;
  const copied = [0];
  const names: string[] = [];
  for (const [number, count] of others.sort(([one], [other]) => one - other)) {
    if (isForAll && (await patience.insist(() => hasDatabase(target, plan.target, number)))) copied.push(number);
    else names.push(`${number}${count > 0 ? ` (${formatKeys(count)})` : ""}`);
  }
  const namespaces = plan.source.product === "Kvrocks" ? await describeNamespaces(source) : [];
  if (names.length === 0) return { copied, unchecked, leftOut: namespaces };
  const why = isForAll ? ", which the target does not have" : "";
  const remedy = "end the source's URL with /N to copy database N, or with /0 if only that one is wanted";
  const line = `not copied: the source's database ${names.join(", ")}${why}`;
  return { copied, unchecked, leftOut: [database === undefined ? `${line}; ${remedy}` : line, ...namespaces] };
}

async function describeNamespaces(source: Server): Promise<readonly string[]> {
  const names = (await findNamespaces(source)).map((name) => JSON.stringify(name));
  const remedy = "copy each with its token as the password, and end the source's URL with /0 to accept that";
  return names.length === 0 ? [] : [`not copied: the source's namespace ${names.join(", ")}; ${remedy}`];
}

/** Copies the function libraries. Returns a message for each library that was not copied. */
async function importFunctions(job: Job, syncs: TargetSyncs, output: Printer): Promise<readonly string[]> {
  const { target, plan, options, patience } = job;
  const load = () => copyFunctions(job, plan, options.isReplacing);
  return reportFunctions(await patience.insist(() => loadDurably(load, { target, syncs })), output);
}

function copyKeys(
  { source, target, plan, options, journal, patience }: Job,
  run: Pick<DatabaseImport, "from" | "totalKeys" | "close" | "syncs" | "beforeFullCheck">,
  deps: ImportDeps,
): Promise<DatabaseOutcome> {
  const onLoss = noteLossesIn(journal, run.from.database);
  const copier = new KeyCopier({ source, target }, plan, { clock: deps.clock, onLoss });
  const pages = new KeyPages(source, plan.source, { pace: new ScanPace(options.maxKeysPerSecond, deps) });
  const goneText = "expired or were deleted meanwhile";
  const job = { target, targetFacts: plan.target, journal, patience, isReplacing: options.isReplacing };
  return importDatabase({ ...job, ...run, copier, pages, goneText }, deps);
}
