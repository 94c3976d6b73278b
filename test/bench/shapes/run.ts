/**
 * `make bench PART=shapes` benchmarks typical application data that exceed a server's memory. It needs root, Go and micromamba.
 * Each data shape gets new servers and one fill, followed by rounds of writes, of reads and of SCAN.
 * Sixteen connections with pipelines of 8 pick keys uniformly at random. An error or an empty reply fails the run.
 * The servers take turns. Waiting servers are suspended, which also pauses their compactions.
 * The costs of a phase include the compactions that follow it.
 *
 *   --servers pika,kvrocks     also commits and checkouts. The first server is compared with each other one
 *   --shapes feeds,tags        see shapes.ts
 *   --phases write,read,scan   the phases after the fill; "" for none
 *   --megabytes 1200           the data size of each shape
 *   --memory 640               each server's limit in MiB, including the page cache
 *   --rounds 5 --seconds 3 --scan-seconds 0.5
 *   --write-seconds 12         the length of a round of writes, if it differs from --seconds
 *   --warm-seconds 5           unmeasured, unthrottled reads before the write phase and before the read phase
 *   --aged                     after the fill, brings the nodes' records to a steady state (see `agingOf` in shapes.ts)
 *   --together write           the phases in which the servers run at once, for disk-bound loads
 *   --keep DIRECTORY           saves the filled data there, so that a later run can skip the fill
 *   --node-flags="--a b"       extra flags for the Pika nodes
 *   --json FILE                the results, rewritten after each shape. publish.ts puts them into the manual
 *
 * With `VOLUME=gp3`, `small` or `degraded`, each server gets such a throttled volume, and the report
 * adds disk operations per command.
 */

import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { readVolumeVariable } from "../../support/cloud/volume.ts";
import { alternate, type LoadResult, runTogether } from "../beyond-memory/alternate.ts";
import type { LoadFlags } from "../beyond-memory/load.ts";
import type { LimitedServer } from "../beyond-memory/servers.ts";
import { rowOf, tableOf } from "../cluster/moves.ts";
import { parsePositive } from "../harness/flags.ts";
import { describeMachine } from "../harness/report.ts";
import { formatSpread, type Spread, spreadOfRatios } from "../harness/statistics.ts";
import { parseContenders, withServers } from "./contenders.ts";
import { agingOf, DEFAULT_SHAPES, fillOf, parseShapes, type Shape } from "./shapes.ts";

interface Row extends LoadResult {
  readonly shape: string;
  readonly phase: string;
  readonly server: string;
  /** The database's size after the phase, excluding write-ahead logs. */
  readonly diskBytes: number;
  /** The first server's rate divided by this server's, over the rounds. A fill counts as one round. */
  readonly ratio: Spread;
}

const PHASES = ["write", "read", "scan"];
const FILL_SLICES = 6;
const VOLUME = readVolumeVariable();
const HAS_VOLUME = VOLUME !== undefined;
const COLUMNS = [
  ...["phase", "server", "per second", "the first against it", "p99 ms", "CPU µs", "main thread µs"],
  ...["bytes read", "bytes written", "disk MB"],
  ...(HAS_VOLUME ? ["disk operations"] : []),
];

const { values } = parseArgs({
  options: {
    servers: { type: "string", default: "pika,kvrocks" },
    shapes: { type: "string", default: DEFAULT_SHAPES },
    phases: { type: "string", default: PHASES.join() },
    megabytes: { type: "string", default: "1200" },
    memory: { type: "string", default: "640" },
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "3" },
    "scan-seconds": { type: "string", default: "0.5" },
    "write-seconds": { type: "string" },
    "warm-seconds": { type: "string" },
    aged: { type: "boolean", default: false },
    together: { type: "string", default: "" },
    keep: { type: "string" },
    "node-flags": { type: "string", default: "" },
    json: { type: "string" },
  },
});
const megabytes = parsePositive("megabytes", values.megabytes);
const limitMib = parsePositive("memory", values.memory);
const rounds = Math.ceil(parsePositive("rounds", values.rounds));
const seconds = parsePositive("seconds", values.seconds);
const scanSeconds = parsePositive("scan-seconds", values["scan-seconds"]);
const writeSeconds = parsePositive("write-seconds", values["write-seconds"] ?? values.seconds);
const warmSeconds = values["warm-seconds"] === undefined ? 0 : parsePositive("warm-seconds", values["warm-seconds"]);
const phases = parsePhases("phases");
const togetherPhases = parsePhases("together");
const shapes = parseShapes(values.shapes);
const contenders = await parseContenders(values.servers, values["node-flags"].split(" ").filter(Boolean));

function parsePhases(flag: "phases" | "together"): string[] {
  const names = values[flag].split(",").filter(Boolean);
  if (names.every((name) => PHASES.includes(name))) return names;
  throw new Error(`--${flag} takes ${PHASES}, not "${values[flag]}".`);
}

function slicesOf(shape: Shape, phase: string): LoadFlags[] {
  const fill = fillOf(shape, megabytes);
  if (phase === "fill") {
    const step = Math.ceil(fill.keys / FILL_SLICES);
    return Array.from({ length: Math.ceil(fill.keys / step) }, (_, i) => ({
      ...fill,
      from: i * step,
      to: (i + 1) * step,
    }));
  }
  const turn =
    phase === "scan"
      ? { load: phase, seconds: scanSeconds }
      : { load: `${shape.name}:${phase}`, seconds: phase === "write" ? writeSeconds : seconds };
  return Array.from({ length: rounds }, () => ({ ...fill, ...turn }));
}

/**
 * Fills the servers, or loads the data that an earlier run has kept. Returns the fill's result rows, or none if it was skipped.
 */
async function prepare(servers: readonly LimitedServer[], shape: Shape): Promise<Row[]> {
  const { keep, aged } = values;
  const keptPathOf = ({ isNode }: LimitedServer): string =>
    join(keep ?? "", `${shape.name}-${megabytes}${aged ? "-aged" : ""}-${isNode ? "pika" : "kvrocks"}`);
  if (keep !== undefined && servers.map(keptPathOf).every(existsSync)) {
    await Promise.all(servers.map((server) => server.loadData(keptPathOf(server))));
    return [];
  }
  const filled = await measure(servers, shape, "fill");
  for (const server of servers) {
    for (const pass of aged && server.isNode ? agingOf(shape, megabytes) : [])
      await server.withoutVolumeLimits(() => alternate([server], [pass]));
    if (keep === undefined) continue;
    mkdirSync(keep, { recursive: true });
    const path = keptPathOf(server);
    await (existsSync(path) ? server.loadData(path) : server.saveData(path));
  }
  return filled;
}

async function warm(servers: readonly LimitedServer[], shape: Shape): Promise<void> {
  const reads = { ...fillOf(shape, megabytes), load: `${shape.name}:read`, seconds: warmSeconds };
  await Promise.all(servers.map((server) => server.withoutVolumeLimits(() => server.send(reads))));
}

async function measure(servers: readonly LimitedServer[], shape: Shape, phase: string): Promise<Row[]> {
  if (warmSeconds > 0 && (phase === "write" || phase === "read")) await warm(servers, shape);
  const results = await (togetherPhases.includes(phase) ? runTogether : alternate)(servers, slicesOf(shape, phase));
  const ratesOf = ({ rate, rates }: LoadResult): readonly number[] => (phase === "fill" ? [rate] : rates);
  return servers.map((server, i) => {
    const result = results[i] as LoadResult;
    const ratio = spreadOfRatios(ratesOf(results[0] as LoadResult), ratesOf(result));
    return {
      shape: shape.name,
      phase,
      server: server.process.name,
      ...result,
      diskBytes: server.databaseBytes(),
      ratio,
    };
  });
}

function formatRow(row: Row, index: number): string {
  const costs = [row.p99Ms, row.cpuUs, row.threadUs, row.readBytes, row.writtenBytes, row.diskBytes / 1e6];
  const operations = HAS_VOLUME ? [row.diskOperations.toFixed(3)] : [];
  return rowOf([
    row.phase,
    row.server,
    row.rate,
    index === 0 ? "" : formatSpread(row.ratio, 2),
    ...costs,
    ...operations,
  ]);
}

const rows: Row[] = [];
for (const shape of shapes) {
  const fromMs = performance.now();
  process.stdout.write(
    `== ${shape.name}, ${shape.about}. ${megabytes} MB in ${limitMib} MiB\n${tableOf(COLUMNS, [])}\n`,
  );
  await withServers(contenders, limitMib, async (servers) => {
    for (const phase of ["fill", ...phases]) {
      const measured = await (phase === "fill" ? prepare(servers, shape) : measure(servers, shape, phase));
      rows.push(...measured);
      for (const line of measured.map(formatRow)) process.stdout.write(`${line}\n`);
    }
  });
  process.stdout.write(`It took ${((performance.now() - fromMs) / 1000).toFixed(0)} s.\n\n`);
  if (values.json !== undefined) {
    writeFileSync(
      values.json,
      `${JSON.stringify({ machine: describeMachine(), volume: VOLUME, flags: values, rows }, null, 2)}\n`,
    );
  }
}
process.stdout.write(`${describeMachine()}\n`);
