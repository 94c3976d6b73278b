/**
 * The result of a command that copies data, as a fixed list of checks (docs/decisions/0068-imports.md#plans-and-verdicts).
 * The command is complete only if every check has passed. A check that could not be made has not passed.
 */

export interface Check {
  readonly result: "passed" | "failed" | "notMade";
  /** Why the check has not passed, as phrases for the user. Empty if the command has already printed the failures. */
  readonly reasons: readonly string[];
}

export type CopyVerdict<Name extends string> = Readonly<Record<Name, Check>>;

export const PASSED: Check = { result: "passed", reasons: [] };

const PREFIXES = { passed: "", failed: "not copied: ", notMade: "not checked: " } as const;

/** Returns a passed check if `missing` is empty, and otherwise a failed check with `missing` as its reasons. */
export function checkNone(missing: readonly string[]): Check {
  return missing.length === 0 ? PASSED : { result: "failed", reasons: missing };
}

/** Returns a passed or failed check without reasons. Use it if the command has already printed each failure. */
export function checkThat(isPassed: boolean): Check {
  return isPassed ? PASSED : { result: "failed", reasons: [] };
}

export function notMade(reason: string): Check {
  return { result: "notMade", reasons: [reason] };
}

export function isComplete(verdict: CopyVerdict<string>): boolean {
  return Object.values(verdict).every(({ result }) => result === "passed");
}

/** Returns the lines to print for the checks that have not passed: one for each reason, in the order of the checks. */
export function describeVerdict(verdict: CopyVerdict<string>): string[] {
  return Object.values(verdict).flatMap(({ result, reasons }) => reasons.map((reason) => PREFIXES[result] + reason));
}
