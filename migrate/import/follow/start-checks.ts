/**
 * Checks whether `pika import --follow` may start, and builds its plan.
 * Such an import deletes every key that exists only in the target. To prevent data loss, the checks refuse:
 * - a target whose keys may belong to somebody else;
 * - an empty source for a target that is not empty. For a resumed import, loss-check.ts checks the source instead.
 *
 * A refusal is an OperatingError `Unfit` or `StateFile`.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import { pluralize } from "../../../node/base/text/count-of.ts";
import { judgePlan, refuseMistake, type StepPlan } from "../../../node/meta/safety/step-plan.ts";
import type { Side } from "../../../operator/redis/address.ts";
import { unlessRefused } from "../../../operator/redis/server.ts";
import { findMasters } from "../../../operator/redis/survey.ts";
import { compareLogs } from "../../../operator/redis/table-logs.ts";
import { formatKeys, formatNumber } from "../../../operator/redis/writer/progress.ts";
import { readFirstKeys } from "../key-pages.ts";
import { unfit } from "../preflight.ts";
import { hasMarker } from "../settle/target-markers.ts";
import type { FollowState } from "./follow-state.ts";
import type { ServerKeyspace } from "./server-keyspace.ts";
import type { ServerKeyspaces } from "./server-keyspaces.ts";
import { findRival } from "./target-claim.ts";
import { findTargetWrites, type TargetUse, type TargetWritesDeps } from "./target-writes.ts";

export interface StartRequest {
  readonly job: string;
  readonly stateFile: string;
  readonly saved: FollowState | undefined;
  readonly runId: string;
  readonly markerSalt: string;
  readonly deletesExtra: boolean;
  /** The value of `--overwrite`. */
  readonly overwritten: string | undefined;
}

export interface Start {
  readonly state: FollowState;
  readonly plan: StepPlan;
  readonly isTargetEmpty: boolean;
}

interface Sample {
  /** `targetCount` is the number of keys sampled from the target. `sharedCount` is how many of those also exist in the source. */
  readonly targetCount: number;
  readonly sharedCount: number;
  readonly isSourceEmpty: boolean;
  /** Whether a target database has keys, but not the marker key that this import writes to each database (target-markers.ts). */
  readonly lacksMarker: boolean;
}

const SAMPLE_KEYS = 500;

export async function checkStart(
  request: StartRequest,
  keyspaces: ServerKeyspaces,
  deps: TargetWritesDeps,
): Promise<Start> {
  const { job, stateFile, saved, runId, markerSalt } = request;
  const isResumed = saved !== undefined && !saved.isFinished;
  // Check that the state file belongs to this import.
  // Only the target's URL must match, because a failover may have changed the source's address.
  if (isResumed && splitJob(saved.job).target !== splitJob(job).target) {
    const remedy = "delete it, or pass another --state-file";
    throw new OperatingError("StateFile", `${stateFile} belongs to another import (${saved.job}): ${remedy}`);
  }
  const state = { job, sourceIdentity: await identifySource(keyspaces.at(0)), markerSalt, runId, isFinished: false };
  const sample = await sampleEnds(keyspaces, markerSalt);
  const isTargetEmpty = sample.targetCount === 0;
  if (!isTargetEmpty) refuseEndedImport(request);
  if (!isTargetEmpty && isResumed) refuseOtherDatabase(saved.job, request);
  const { source, target } = splitJob(job);
  // If the target reports fewer keys than were just sampled from it, treat its key count as unknown.
  // Some servers do not count their keys, and some users may not read the count.
  const counted = await keyspaces.countTargetKeys();
  const keyCount = isTargetEmpty ? 0 : counted < sample.targetCount ? undefined : counted;
  const rival = await findRival(saved?.runId, { ...deps, keyspaces });
  const use: TargetUse =
    rival !== undefined || isTargetEmpty ? { writes: rival } : await findTargetWrites(keyspaces, deps);
  const laterWrites = isResumed && !isTargetEmpty && (await findWritesSinceStop(saved, keyspaces));
  const lostMarker = isResumed && sample.lacksMarker && "it has keys, and the import's marker is gone";
  // When resuming, do not suspect another writer if the target's only changes may be expiring hash fields.
  // The fields that the earlier run copied keep expiring, and a restarted import must continue without the user's help.
  const doubt = isResumed && use.mayBeExpiry ? undefined : use.doubt;
  const victim = {
    name: target,
    keyCount,
    writes: use.writes,
    doubt,
    replacement: lostMarker || laterWrites || undefined,
  };
  const problems: string[] = [];
  if (!isTargetEmpty && use.writes === undefined) {
    problems.push(use.doubt ?? "the target announces no changes to this user, so other writers would go unnoticed");
  }
  if (laterWrites === undefined) problems.push("use of the target since the import stopped was not checked");
  const plan: StepPlan = {
    step: "mirror",
    effect: describeEffect(sample, keyCount),
    victim,
    source: { name: source },
    problems,
  };
  if (!isTargetEmpty && !isResumed && !request.deletesExtra) throw refuseExtraKeys(plan, sample);
  refuseMistake(plan, request.overwritten);
  if (!isTargetEmpty && !isResumed && sample.isSourceEmpty) {
    throw unfit("the source is empty and the target is not: the source may have lost its data, so nothing was deleted");
  }
  return { state, plan, isTargetEmpty };
}

/** Splits a job's name, `SOURCE to TARGET`. Both parts are URLs, which have no spaces. */
export function splitJob(job: string): Readonly<Record<Side, string>> {
  const [source = "", , target = ""] = job.split(" ");
  return { source, target };
}

/**
 * Checks whether anybody has written to the target since the previous run of the import stopped.
 * Returns a message if so, false if certainly not, and undefined if that is unknown.
 */
async function findWritesSinceStop(
  { targetLogs }: FollowState,
  keyspaces: ServerKeyspaces,
): Promise<string | false | undefined> {
  const change = targetLogs && compareLogs(targetLogs, await keyspaces.readLogs("target"));
  if (!change?.writeCount) return change?.isComplete ? false : undefined;
  // The logs count writes to all databases. If the target also uses a database that is not imported, they prove nothing.
  if (!(await keyspaces.surveyTarget()).isWhole) return undefined;
  const writes = `${formatNumber(change.writeCount)} ${pluralize(change.writeCount, "write")}`;
  return `it has logged ${writes} since the import stopped`;
}

/** Refuses to resume from another source database. A failover can change the source's address, but never its database number. */
function refuseOtherDatabase(savedJob: string, { job, stateFile }: StartRequest): void {
  const [before, now] = [savedJob, job].map((one) => Number(URL.parse(splitJob(one).source)?.pathname.slice(1) ?? 0));
  if (before === now) return;
  const finding = `${stateFile} belongs to an import of the source's database ${before}, not ${now}`;
  const remedy = `Correct the source's URL. To replace the target's keys on purpose, ${describeStartOver(stateFile)}`;
  throw new OperatingError("StateFile", `${finding}. Nothing was changed. ${remedy}`);
}

function describeEffect({ targetCount, sharedCount }: Sample, keyCount: number | undefined): string {
  if (targetCount === 0) return "copy all keys into the empty target";
  const extraCount = ((targetCount - sharedCount) * (keyCount ?? targetCount)) / targetCount;
  const extra = `${keyCount === undefined ? "at least" : "about"} ${formatKeys(Math.ceil(extraCount))}`;
  return `overwrite the target's keys, and delete those that the source lacks (${extra})`;
}

function refuseEndedImport({ job, stateFile, saved }: StartRequest): void {
  if (saved?.isFinished && saved.job === job) {
    throw unfit(
      `this import has finished, and the target may be in use: to overwrite it, ${describeStartOver(stateFile)}`,
    );
  }
  if (saved?.isTakenOver) {
    const finding = "another import has taken over the target, which now has that import's data";
    throw unfit(`${finding}: to overwrite it, ${describeStartOver(stateFile)}`);
  }
}

/**
 * Returns the error for a target that is not empty.
 * It suggests `--delete-extra` only if the target looks like an old copy of the source.
 */
function refuseExtraKeys(plan: StepPlan, { targetCount, sharedCount }: Sample): OperatingError {
  const writes = judgePlan(plan)?.evidence;
  const remedy =
    writes === undefined && 2 * sharedCount > targetCount
      ? "If it is an old copy of the source, empty it or pass --delete-extra"
      : "Check that the URLs are not swapped, and import into an empty target";
  return unfit([`the target is not empty, and --follow would ${plan.effect}`, writes ?? [], remedy].flat().join(". "));
}

function describeStartOver(stateFile: string): string {
  return `delete ${stateFile} and pass --delete-extra`;
}

/**
 * Returns a string that changes when one of the source's masters restarts or fails over, and so may have lost data.
 * Returns "" for a table, because a table keeps its identity even if it loses data.
 */
async function identifySource({ ends, plan }: ServerKeyspace): Promise<string> {
  if (plan.source.product === "Pika cluster" || !plan.source.info.has("run_id")) return "";
  const identities = (await findMasters(ends.source, plan.source)).map(({ identity }) => identity.trim());
  return identities.sort().join();
}

async function sampleEnds(keyspaces: ServerKeyspaces, markerSalt: string): Promise<Sample> {
  const sample = { targetCount: 0, sharedCount: 0, isSourceEmpty: true, lacksMarker: false };
  for (const database of keyspaces.numbers) {
    const keyspace = keyspaces.at(database);
    const keys = (await readFirstKeys((position) => keyspace.readPage("target", position))).slice(0, SAMPLE_KEYS);
    const shared = await Promise.all(keys.map((key) => unlessRefused(keyspace.isInSource(key))));
    sample.targetCount += keys.length;
    sample.sharedCount += shared.filter(Boolean).length;
    sample.isSourceEmpty &&= (await readFirstKeys((position) => keyspace.readPage("source", position))).length === 0;
    sample.lacksMarker ||= keys.length > 0 && !(await hasMarker(keyspace.ends.target, markerSalt));
  }
  return sample;
}
