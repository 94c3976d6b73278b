/**
 * `make bench PART=ordered` measures the benefit and the cost of ordered keys, as ratios within one run.
 * The results are in docs/benchmarks.md, "Ordered keys".
 *
 *   node test/bench/ordered/run.ts [prefix] [set] [--table hash] [--table range] [--rounds 7]
 *     prefix:  [--keys 10000000] [--small 100000] [--prefixes 200] [--writes 10000] [--no-redis] [--keep DIRECTORY]
 *     set:     [--requests 400000] [--pipeline 16] [--pipeline 1]
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { printJudgement } from "../harness/judgement.ts";
import { describeMachine } from "../harness/report.ts";
import { measurePrefixCost } from "./prefix-cost.ts";
import { measureSetCost } from "./set-cost.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  allowNegative: true,
  options: {
    table: { type: "string", multiple: true, default: ["hash", "range"] },
    rounds: { type: "string", default: "7" },
    keys: { type: "string", default: "10000000" },
    small: { type: "string", default: "100000" },
    prefixes: { type: "string", default: "200" },
    writes: { type: "string", default: "10000" },
    redis: { type: "boolean", default: true },
    keep: { type: "string" },
    requests: { type: "string", default: "400000" },
    pipeline: { type: "string", multiple: true, default: ["16", "1"] },
  },
});

function choose<T extends string>(given: readonly string[], allowed: readonly T[]): readonly T[] {
  const unknown = given.find((word) => !allowed.includes(word as T));
  if (unknown !== undefined) throw new Error(`${unknown} is not one of ${allowed.join(", ")}`);
  return given.length > 0 ? (given as readonly T[]) : allowed;
}

const parts = choose(positionals, ["prefix", "set"]);
const kinds = choose(values.table, ["hash", "range"]);
const rounds = Number(values.rounds);

if (parts.includes("prefix")) {
  const directory = values.keep === undefined ? mkdtempSync(join(tmpdir(), "pika-bench-")) : resolve(values.keep);
  const sizes = { largeKeys: Number(values.keys), smallKeys: Number(values.small) };
  const load = { prefixes: Number(values.prefixes), writes: Number(values.writes) };
  try {
    printJudgement(await measurePrefixCost({ kinds, rounds, directory, hasRedis: values.redis, ...sizes, ...load }));
  } finally {
    if (values.keep === undefined) rmSync(directory, { recursive: true, force: true });
  }
}
if (parts.includes("set")) {
  const pipelines = values.pipeline.map(Number);
  printJudgement(await measureSetCost({ kinds, rounds, pipelines, requests: Number(values.requests) }));
}
process.stdout.write(`${describeMachine()}\n`);
