/** Compares the keys that were written last, as far as a small budget of time goes. It is a check of the copy, not a part of it. */

import type { Clock } from "../../../node/base/clock.ts";
import { type Server, unlessRefused } from "../../../operator/redis/server.ts";
import { quote } from "../../../operator/redis/writer/progress.ts";
import { KeyComparer } from "../../compare/key-comparer.ts";
import type { Ends, Plan } from "../preflight.ts";
import { type SourceValue, ValueReader } from "../value-reader.ts";
import type { KeyName, RecentNames } from "./recent-names.ts";
import { settleAll } from "./target-markers.ts";

export interface RecentFindings {
  readonly differing: KeyName[];
  readonly losses: string[];
}

interface ComparedEnds {
  readonly ends: ReadonlyMap<number, Ends>;
  readonly plan: Plan;
}

/** No further batch begins after this time. */
const BUDGET_MS = 200;
const MAX_KEYS = 2000;
const BATCH_KEYS = 100;
/** A larger value could take the whole budget. */
const MAX_ELEMENTS = 1000;
const MAX_BYTES = 256 * 1024;
const EXPIRY_TOLERANCE_MS = 1000;
const NAMED_LOSSES = 20;

export async function compareRecent(names: RecentNames, job: ComparedEnds, clock: Clock): Promise<RecentFindings> {
  const endMs = clock.monotonicMs() + BUDGET_MS;
  const findings: RecentFindings = { differing: [], losses: [] };
  const checks = new Map([...job.ends].map(([database, ends]) => [database, createCheck(ends, job.plan, findings)]));
  const newest = names.listNewest(MAX_KEYS);
  do {
    await settleAll(newest.splice(0, BATCH_KEYS).map(async (name) => await checks.get(name.database)?.(name)));
  } while (newest.length > 0 && clock.monotonicMs() < endMs);
  return findings;
}

function createCheck({ source, target }: Ends, plan: Plan, findings: RecentFindings): (name: KeyName) => Promise<void> {
  const reader = new ValueReader(source, plan.source);
  const comparer = new KeyComparer(
    { source: { server: source, facts: plan.source }, target: { server: target, facts: plan.target } },
    { expiryToleranceMs: EXPIRY_TOLERANCE_MS, skipsGroups: true },
  );
  return async (name) => {
    const { key } = name;
    const value = await unlessRefused(reader.describe(key));
    if (value !== undefined && isLarge(value)) return;
    const verdict = await comparer.compare(key);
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
