/** Runs `pika compare` in the test's process, with no settle delay and an expiry tolerance large enough for slow machines. */

import { expect } from "vitest";
import { runCompare } from "../../../migrate/compare/run-compare.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { Prng } from "../../../node/base/prng.ts";
import type { CompareOptions } from "../../../operator/cli/compare-verb.ts";
import { Output } from "../../../operator/cli/output.ts";

interface Finding {
  readonly status: string;
  readonly subject: string;
  readonly key?: string;
  readonly aspect?: string;
  readonly element?: string;
  readonly text: string;
}

interface Report {
  readonly isEqual: boolean;
  readonly databases: readonly { readonly keys: Record<string, number> }[];
  readonly findings: readonly Finding[];
  readonly omittedCount: number;
}

type More = Partial<CompareOptions>;

export async function compareAsText(source: string, target: string, more: More = {}) {
  const written: string[] = [];
  const output = new Output({ isTty: false, columns: 80, write: (part) => written.push(part) });
  const prng = new Prng(1);
  const usual = {
    sampleSize: undefined,
    expiryToleranceMs: 60_000,
    settleMs: 0,
    findingLimit: 1000,
    patienceSeconds: 20,
  };
  const isEqual = await runCompare(
    { source: { url: source }, target: { url: target }, ...usual, skipsFunctions: false, isJson: false, ...more },
    { clock: new SystemClock(), output, random: () => prng.nextFloat(), signal: new AbortController().signal },
  );
  return { isEqual, text: written.join("") };
}

/** Runs `pika compare -o json`, and returns the parsed report. */
export async function compare(source: string, target: string, more: More = {}): Promise<Report> {
  const { isEqual, text } = await compareAsText(source, target, { ...more, isJson: true });
  const report = JSON.parse(text) as Report;
  expect(report.isEqual).toBe(isEqual);
  return report;
}
