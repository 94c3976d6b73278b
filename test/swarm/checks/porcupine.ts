/** Checks histories with Porcupine, a linearizability checker written in Go. linearizable/main.go defines the model of a list. */

import { execFile, execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { cacheFolder } from "../../support/conda.ts";
import type { Episode } from "./episode.ts";
import type { Operation } from "./history.ts";

interface ListHistory {
  readonly operations: readonly Operation[];
  /** The list's contents after all operations. */
  readonly list: readonly number[];
}

/** Builds the checker with Go, which downloads Porcupine the first time. Returns the path of the executable. */
export function buildChecker(): string {
  const program = join(cacheFolder(), "linearizable");
  mkdirSync(cacheFolder(), { recursive: true });
  const cwd = join(import.meta.dirname, "../linearizable");
  execFileSync("go", ["build", "-buildvcs=false", "-o", program, "."], {
    cwd,
    stdio: ["ignore", "inherit", "inherit"],
  });
  return program;
}

/**
 * Encodes a history as JSON for the checker. A write with an unknown outcome may take effect at any later time, or never. The
 * final list shows whether it did, and at which position, so the encoding drops the write or fills in that position. This avoids
 * an exponential search, and cannot make a non-linearizable history pass.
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

/** Returns the step's history for each sequence that must be linearizable, rebased as if the sequence had started empty. */
function listHistories({ sequences, operations, promises }: Facts): (ListHistory & { readonly key: string })[] {
  return sequences.flatMap(({ table, key, expires, before, after }) => {
    const { readsLast, mayExpire } = promises.get(table) ?? {};
    if (!readsLast || (expires && mayExpire)) return [];
    const shift = (one: Operation): Operation => {
      if (one.kind === "write") return { ...one, length: (one.length ?? 0) - before.length };
      // A read of the last number from before the step becomes 0, which means empty. A read that wrongly found the list empty
      // becomes -1, which no list contains.
      if (one.value === (before.at(-1) ?? 0)) return { ...one, value: 0 };
      return one.value === 0 ? { ...one, value: -1 } : one;
    };
    const own = operations.filter((one) => one.key === key && (one.kind === "write" || !one.mayReadStale));
    return { key, operations: own.map(shift), list: after.slice(before.length) };
  });
}

type Facts = Pick<Episode, "sequences" | "operations" | "promises">;

/** Checks that the sequences of synchronous and consistent tables are linearizable. A timeout of the checker also counts as a problem. */
export async function checkLinearizability(
  program: string,
  facts: Facts,
): Promise<{ readonly checkedCount: number; readonly problems: string[] }> {
  const histories = listHistories(facts);
  if (histories.length === 0) return { checkedCount: 0, problems: [] };
  const checking = promisify(execFile)(program);
  checking.child.stdin?.end(histories.map(encode).join("\n"));
  const verdicts = (await checking).stdout.split("\n");
  const problems = histories.flatMap(({ key }, at) =>
    verdicts[at] === "Ok" ? [] : `porcupine's verdict on ${key} is ${verdicts[at]}`,
  );
  return { checkedCount: histories.length, problems };
}
