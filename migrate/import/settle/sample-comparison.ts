/**
 * Compares a sample of keys within a small time budget: first random keys of the source, then the most recently written keys.
 * The sample can prove that source and target differ, but never that they are equal.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { type Server, unlessRefused } from "../../../operator/redis/server.ts";
import { findMasters, type ServerFacts } from "../../../operator/redis/survey.ts";
import { quote } from "../../../operator/redis/writer/progress.ts";
import { isWorkKey } from "../../../operator/redis/writer/work-keys.ts";
import { KeyComparer } from "../../compare/key-comparer.ts";
import { START_OF_PASS } from "../journal.ts";
import { KeyPages } from "../key-pages.ts";
import type { Ends, Plan } from "../preflight.ts";
import { type SourceValue, ValueReader } from "../value-reader.ts";
import { idOf, type KeyName, type RecentNames } from "./recent-names.ts";
import { settleAll } from "./target-markers.ts";

export interface SampleFindings {
  readonly differing: KeyName[];
  readonly losses: string[];
}

interface ComparedEnds {
  readonly ends: ReadonlyMap<number, Ends>;
  readonly plan: Plan;
}

/** The time budget for comparing the sample. Once it is used up, no further batch of keys is started. */
const BUDGET_MS = 200;
const MAX_KEYS = 2000;
const BATCH_KEYS = 100;
/** The number of random keys per database. If 5% of the keys differ, the sample finds one with 99% probability. */
const RANDOM_KEYS = 100;
/** For a value above these limits, only type, length and expiry are compared. Reading it could take the whole time budget. */
const MAX_ELEMENTS = 1000;
const MAX_BYTES = 256 * 1024;
const EXPIRY_TOLERANCE_MS = 1000;
const NAMED_LOSSES = 20;

export async function compareSample(names: RecentNames, job: ComparedEnds, clock: Clock): Promise<SampleFindings> {
  const endMs = clock.monotonicMs() + BUDGET_MS;
  const findings: SampleFindings = { differing: [], losses: [] };
  const checks = new Map([...job.ends].map(([database, ends]) => [database, createCheck(ends, job.plan, findings)]));
  const checkRandom = async ([database, ends]: [number, Ends]) => {
    // Do not report unreadable keys from the random sample (`losses`). They were already reported when their copy failed.
    const check = createCheck(ends, job.plan, { ...findings, losses: [] });
    const drawn = (await drawKeys(ends.source, job.plan.source)).map((key) => ({ key, database }));
    // Skip streams. StreamSettler checks every stream, without reading its entries.
    const checkUnlessStream = async (name: KeyName) => {
      if (String(await unlessRefused(ends.source.call(["TYPE", name.key]))) !== "stream") await check(name);
    };
    await settleAll([...new Map(drawn.map((name) => [idOf(name), name])).values()].map(checkUnlessStream));
  };
  await settleAll([...job.ends].map(checkRandom));
  const newest = names.listNewest(MAX_KEYS);
  do {
    await settleAll(newest.splice(0, BATCH_KEYS).map(async (name) => await checks.get(name.database)?.(name)));
  } while (newest.length > 0 && clock.monotonicMs() < endMs);
  return findings;
}

/** Returns random keys of the source. If the user may not run RANDOMKEY, returns the first keys of a scan. */
async function drawKeys(source: Server, facts: ServerFacts): Promise<readonly Buffer[]> {
  const masters = await findMasters(source, facts);
  const length = Math.ceil(RANDOM_KEYS / masters.length);
  const asked = masters.flatMap(({ node }) => Array.from({ length }, () => source.callAt(node, ["RANDOMKEY"])));
  // Ignore failed RANDOMKEY calls. That hides no outage, because the commands that follow would fail too.
  const replies = (await Promise.allSettled(asked)).flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
  if (replies.length > 0)
    return replies.filter((key) => Buffer.isBuffer(key)).filter((key) => !isWorkKey(key.toString("latin1")));
  return (await new KeyPages(source, facts, { pageKeys: RANDOM_KEYS }).read(START_OF_PASS))?.keys ?? [];
}

function createCheck({ source, target }: Ends, plan: Plan, findings: SampleFindings): (name: KeyName) => Promise<void> {
  const reader = new ValueReader(source, plan.source);
  const comparer = new KeyComparer(
    { source: { server: source, facts: plan.source }, target: { server: target, facts: plan.target } },
    { expiryToleranceMs: EXPIRY_TOLERANCE_MS, skipsGroups: true },
  );
  return async (name) => {
    const { key } = name;
    const value = await unlessRefused(reader.describe(key));
    const verdict = await (value !== undefined && isLarge(value)
      ? comparer.compareOutline(key)
      : comparer.compare(key));
    if (verdict.kind === "equal" || verdict.kind === "absent") return;
    if (verdict.kind === "unreadable") {
      if (findings.losses.length < NAMED_LOSSES) findings.losses.push(`perhaps ${quote(key)}: ${verdict.text}`);
    } else if ((await settleAll([source, target].map((server) => isEnding(server, key)))).includes(false)) {
      findings.differing.push(name);
    }
  };
}

function isLarge({ type, length }: SourceValue): boolean {
  return length > (type === "string" || type === "document" || type === "filter" ? MAX_BYTES : MAX_ELEMENTS);
}

/** Whether the key is gone or about to expire. */
async function isEnding(server: Server, key: Buffer): Promise<boolean> {
  const leftMs = Number(await server.call(["PTTL", key]));
  return leftMs !== -1 && leftMs <= EXPIRY_TOLERANCE_MS;
}
