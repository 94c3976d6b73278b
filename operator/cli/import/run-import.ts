/** `pika import`: checks both ends, runs the passes with a journal and a line of progress, and says how it ended. */

import { every } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { Output } from "../output.ts";
import { type GivenEnd, readAddress } from "./address.ts";
import { Journal, type Position, START } from "./journal.ts";
import { KeyCopier } from "./key-copier.ts";
import { KeyPages } from "./key-pages.ts";
import { Passes } from "./passes.ts";
import { type ImportDeps, Patience } from "./patience.ts";
import { type Ends, type Plan, preflight } from "./preflight.ts";
import { formatNumber, Progress } from "./progress.ts";
import { Server } from "./server.ts";
import { countKeys, findDatabases } from "./survey.ts";

export interface ImportOptions {
  readonly source: GivenEnd;
  readonly target: GivenEnd;
  readonly isReplacing: boolean;
  readonly stateFile: string | undefined;
  /** How long an end may be away. */
  readonly patienceSeconds: number;
}

interface Job extends Ends {
  readonly options: ImportOptions;
  readonly plan: Plan;
  readonly journal: Journal;
  readonly patience: Patience;
}

const TICK_MS = 1000;

/**
 * Answers whether the target has all that the source has.
 * @throws OperatingError where the import could not begin or go on, or the signal's reason.
 */
export async function runImport(options: ImportOptions, deps: ImportDeps): Promise<boolean> {
  const { clock, output, signal } = deps;
  signal.throwIfAborted();
  const source = new Server(readAddress("source", options.source), clock);
  const target = new Server(readAddress("target", options.target), clock);
  const name = `${source.address.label} to ${target.address.label}${options.isReplacing ? ", replacing" : ""}`;
  const journal = new Journal(name, options.stateFile);
  const resumed = journal.read();
  const close = (reason: unknown) => {
    for (const server of [source, target]) server.close(reason);
  };
  const abort = () => close(signal.reason);
  signal.addEventListener("abort", abort);
  try {
    const plan = await preflight({ source, target });
    const job = { source, target, options, plan, journal, patience: new Patience(options.patienceSeconds, deps) };
    const leftOut = await describeOtherDatabases(job);
    const totalKeys = await introduce(job, output);
    for (const line of leftOut) output.line(line);
    if (resumed) output.line(`resuming from ${journal.path}`);
    const position = await runPasses(job, { from: resumed ?? START, totalKeys, close }, deps);
    await conclude(job, position, output);
    for (const line of leftOut) output.line(line);
    journal.remove();
    return position.missing + position.stale === 0 && (leftOut.length === 0 || source.address.database !== undefined);
  } finally {
    signal.removeEventListener("abort", abort);
    close(new OperatingError("Stopped", "the import has ended"));
  }
}

/** Answers the number of the source's keys. */
async function introduce(job: Job, output: Output): Promise<number> {
  const counts = { source: 0, target: 0 };
  for (const side of ["source", "target"] as const) {
    const facts = job.plan[side];
    counts[side] = await countKeys(job[side], facts);
    const product = `${facts.product}${facts.isSharded ? " Cluster" : ""} ${facts.version}`.trim();
    const size = facts.product === "Pika" && counts[side] === 0 ? "keys not counted" : keys(counts[side]);
    output.line(`${side}: ${job[side].address.label}, ${product}, ${size}`);
  }
  if (job.plan.whyByType !== undefined) output.line(`copying by type: ${job.plan.whyByType}`);
  return counts.source;
}

async function describeOtherDatabases({ source, plan }: Job): Promise<readonly string[]> {
  const { database } = source.address;
  const others = [...(await findDatabases(source, plan.source))].filter(([number]) => number !== (database ?? 0));
  if (others.length === 0) return [];
  const names = others.map(([number, count]) => `${number}${count > 0 ? ` (${keys(count)})` : ""}`);
  const remedy = "end the source's URL with /N to copy database N, or with /0 if only that one is wanted";
  return [`not copied: the source's database ${names.join(", ")}${database === undefined ? `; ${remedy}` : ""}`];
}

async function runPasses(
  { source, target, plan, options, journal, patience }: Job,
  run: { readonly from: Position; readonly totalKeys: number; readonly close: (reason: unknown) => void },
  { clock, output }: ImportDeps,
): Promise<Position> {
  const copier = new KeyCopier({ source, target }, plan, clock);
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
    output.line(`not finished: the same command goes on from here, by ${journal.path}`);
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
  const total =
    plan.target.product === "Pika" ? undefined : await patience.insist(() => countKeys(target, plan.target));
  const inAll = total === undefined ? "" : `, and ${formatNumber(total)} in all`;
  output.line(`the source has ${keys(present + missing)}; the target has ${formatNumber(present)} of them${inAll}`);
  if (stale > 0) output.line(`not replaced: ${keys(stale)}`);
  for (const failure of failures) output.line(`not copied: ${failure}`);
  if (missing + stale > failures.length) output.line(`and ${formatNumber(missing + stale - failures.length)} more`);
}

function keys(count: number): string {
  return `${formatNumber(count)} key${count === 1 ? "" : "s"}`;
}
