/**
 * Checks during `finish` that source and target have the same keys: quickly by key counts, or exactly by key names.
 * If other clients may have written to the target, it compares the values too.
 * It only reads.
 */

import { present } from "../../../node/base/assert.ts";
import { delay } from "../../../node/base/clock.ts";
import { type Check, checkNone, notMade, PASSED } from "../../../node/meta/safety/verdict.ts";
import type { Side } from "../../../operator/redis/address.ts";
import { awaitExactCounts } from "../../../operator/redis/approximate-counts.ts";
import { unlessRefused } from "../../../operator/redis/server.ts";
import { formatKeys, formatNumber } from "../../../operator/redis/writer/progress.ts";
import { askBoth, SIDES } from "../../compare/sides.ts";
import { START_OF_PASS } from "../journal.ts";
import type { ScanPosition } from "../key-pages.ts";
import type { KeyFailures } from "./core/key-failures.ts";
import { describeName, fromName, type KeyName, toName } from "./core/key-name.ts";
import type { FollowerDeps } from "./follower.ts";

export interface CensusDeps extends Pick<FollowerDeps, "clock" | "keyspaces" | "patience" | "signal"> {
  /** The keys whose copy failed. They are reported elsewhere, so this check ignores them. */
  readonly failures: KeyFailures;
}

interface LookupDeps extends CensusDeps {
  readonly comparesValues: boolean;
}

/**
 * If the key counts differ, they are read again up to this many times, because the difference may be temporary.
 * For example, a hash whose last field has expired still counts until the server removes it.
 */
const RECOUNTS = 3;
const RECOUNT_MS = 100;

/**
 * A problem found by comparing key counts. Each field is a message for the user.
 * `mismatch` is set if the counts differ. `missingCount` is set if the source or the target reports no exact count.
 */
export interface CountFinding {
  readonly mismatch?: string;
  readonly missingCount?: string;
}

export const HIDDEN_EVICTIONS = "the target does not show whether it evicts keys";

/** Returns a message for the user if the source or the target reports no key count. An approximate table may have one later. */
export async function findMissingCount({
  keyspaces,
  patience,
}: Pick<CensusDeps, "keyspaces" | "patience">): Promise<string | undefined> {
  const counts = await patience.insist(() => askBoth((side) => keyspaces.at(0).countLasting(side)));
  const approximate = await patience.insist(() => askBoth((side) => keyspaces.readApproximateCounts(side)));
  const side = SIDES.find((one) => counts[one] === undefined && approximate[one] === undefined);
  return side && describeMissingCount(side);
}

function describeMissingCount(side: Side): string {
  return `the ${side} shows no count of its keys`;
}

/**
 * Waits until the counts of approximate tables are exact, but no longer than looking up each key would take.
 * So a small table does not lengthen the pause of the application's writes.
 */
export async function awaitCounts(deps: CensusDeps, report: (text: string) => void): Promise<void> {
  const { keyspaces, patience } = deps;
  for (const side of SIDES) {
    const read = () => patience.insist(() => keyspaces.readApproximateCounts(side));
    if ((await read())?.isExact !== false) continue;
    const readAgain = async () => present(await read(), "the counts of an approximate table");
    await awaitExactCounts(`the ${side}`, readAgain, { ...deps, leastMs: 0, report });
  }
}

/** Compares the counts of the keys without an expiry. Returns undefined if they agree. */
export async function compareCounts(deps: CensusDeps): Promise<CountFinding | undefined> {
  const { clock, keyspaces, signal } = deps;
  for (let recounts = 0; ; recounts++) {
    const findings = await Promise.all(keyspaces.numbers.map((database) => compareIn(database, deps)));
    const finding = findings.find((one) => one?.mismatch !== undefined) ?? findings.find(Boolean);
    if (finding === undefined || recounts === RECOUNTS) return finding;
    await delay(clock, RECOUNT_MS, signal);
  }
}

async function compareIn(
  database: number,
  { keyspaces, patience, failures }: CensusDeps,
): Promise<CountFinding | undefined> {
  const { source, target } = await patience.insist(() => askBoth((side) => keyspaces.at(database).countLasting(side)));
  if (source === undefined || target === undefined) {
    const side = source === undefined ? "source" : "target";
    const approximate = await patience.insist(() => keyspaces.readApproximateCounts(side));
    return {
      missingCount: approximate ? `the ${side}'s key counts are still approximate` : describeMissingCount(side),
    };
  }
  const failed = [...failures.reasons.keys()].filter((name) => fromName(name).database === database);
  if (Math.abs(source - target) <= failed.length + failures.unnamedCount) return undefined;
  const where = database === 0 ? "" : ` in database ${database}`;
  return {
    mismatch: `the source has ${formatKeys(source)} without an expiry${where}, and the target has ${formatNumber(target)}`,
  };
}

/** Looks up every key of each side in the other side. Stops at the first key that only one side has, or that differs. */
export async function compareNames(deps: LookupDeps): Promise<Check> {
  for (const side of SIDES) {
    for (const database of deps.keyspaces.numbers) {
      const check = await unlessRefused(checkSide(side, database, deps));
      if (check !== PASSED)
        return check ?? notMade("whether both ends have the same keys: the user may not list or read all of them");
    }
  }
  return PASSED;
}

async function checkSide(side: Side, database: number, deps: LookupDeps): Promise<Check> {
  const { keyspaces, patience, failures, signal } = deps;
  const keyspace = keyspaces.at(database);
  for (let position: ScanPosition = START_OF_PASS; ;) {
    signal.throwIfAborted();
    const page = await patience.insist(() => keyspace.readPage(side, position));
    if (page === undefined) return PASSED;
    if (page.gap !== undefined) return notMade(`in the ${side}, ${page.gap}`);
    position = page.next;
    const keys = page.keys.filter((key) => !failures.reasons.has(toName(key, database)));
    const answers = await Promise.all(keys.map((key) => patience.insist(() => keyspace.isOnlyIn(side, key))));
    const lone = keys[answers.indexOf(true)];
    if (lone !== undefined) return checkNone([describeLone(side, toName(lone, database))]);
    if (side === "target" || !deps.comparesValues) continue;
    const verdicts = await Promise.all(keys.map((key) => patience.insist(() => keyspace.hasOtherValue(key))));
    const changed = keys[verdicts.indexOf(true)];
    if (changed === undefined) continue;
    const name = describeName(toName(changed, database));
    return checkNone([`${name}, and perhaps other keys: another client overwrites them in the target`]);
  }
}

function describeLone(side: Side, name: KeyName): string {
  const keys = `${describeName(name)}, and perhaps other keys`;
  return side === "source"
    ? `${keys}: the target has lost them, so it evicts keys or another client deletes them`
    : `the absence of ${keys}: only the target has them, so another client writes to it`;
}
