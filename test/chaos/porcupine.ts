/** Has histories checked by porcupine, a linearizability checker in Go. linearizable/main.go gives it the model of a list. */

import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { cacheFolder } from "../support/conda.ts";
import type { Operation } from "./history.ts";

export interface ListHistory {
  readonly operations: readonly Operation[];
  /** What the list held after all of them. */
  readonly list: readonly number[];
}

/** Go fetches porcupine the first time. Returns the program's path. */
export function buildChecker(): string {
  const program = join(cacheFolder(), "linearizable");
  const cwd = join(import.meta.dirname, "linearizable");
  execFileSync("go", ["build", "-buildvcs=false", "-o", program, "."], {
    cwd,
    stdio: ["ignore", "inherit", "inherit"],
  });
  return program;
}

/**
 * A write without a known outcome may take effect at any later time, or never. The last read shows which, and where in the
 * list. Passing that on allows no history that is not linearizable, and spares the checker an exponential search.
 */
function encode({ operations, list }: ListHistory): string {
  const places = new Map(list.map((value, index) => [value, index + 1]));
  const lastMs = operations.reduce((most, { endedMs }) => Math.max(most, endedMs), 0) + 1;
  const during = (sentMs: number, endedMs: number) => ({
    sentUs: Math.floor(1000 * sentMs),
    endedUs: Math.ceil(1000 * endedMs),
  });
  const effective = operations.flatMap(({ kind, outcome, value, length, sentMs, endedMs }) => {
    if (outcome === "done") return [{ kind, value, length, ...during(sentMs, endedMs) }];
    if (kind === "read" || outcome === "refused" || !places.has(value)) return [];
    return [{ kind, value, length: places.get(value), ...during(sentMs, lastMs) }];
  });
  return JSON.stringify([...effective, { kind: "list", values: list, ...during(lastMs + 1, lastMs + 2) }]);
}

/** For each history `Ok`, `Illegal`, or `Unknown` where the search took too long. */
export function checkHistories(program: string, histories: readonly ListHistory[]): string[] {
  return execFileSync(program, { input: histories.map(encode).join("\n"), encoding: "utf8" })
    .trim()
    .split("\n");
}
