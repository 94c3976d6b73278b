/**
 * `make bench PART=shapes`: ordinary data that exceed a server's memory. It needs root, Go and micromamba.
 * Each shape gets new servers and one fill, and then rounds of writes, of reads and of SCAN. Keys are drawn uniformly,
 * by 16 connections with pipelines of 8. The servers alternate, and those that wait are suspended with their compactions.
 * Costs include the compactions that follow a phase. An error or an empty reply fails the run.
 *
 *   --servers pika,kvrocks     also commits and checkouts. The first server is compared with each other one
 *   --shapes feeds,tags        see shapes.ts
 *   --phases write,read,scan   what follows the fill; "" for nothing
 *   --megabytes 1200           the data of a shape
 *   --memory 640               each server's limit in MiB, including the page cache
 *   --rounds 5 --seconds 3 --scan-seconds 0.5
 *   --node-flags="--a b"       further flags for the nodes
 *   --json FILE                the results, rewritten after each shape. publish.ts puts them into the manual
 *
 * With `VOLUME=gp3`, `small` or `degraded`, each server has such a volume, and its operations for each command are shown too.
 */

import { writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { readVolumeVariable } from "../../support/cloud/volume.ts";
import { alternate, type LoadResult } from "../beyond-memory/alternate.ts";
import type { LoadFlags } from "../beyond-memory/load.ts";
import type { LimitedServer } from "../beyond-memory/servers.ts";
import { rowOf, tableOf } from "../cluster/moves.ts";
import { parsePositive } from "../harness/flags.ts";
import { describeMachine } from "../harness/report.ts";
import { formatSpread, type Spread, spreadOfRatios } from "../harness/statistics.ts";
import { parseContenders, withServers } from "./contenders.ts";
import { DEFAULT_SHAPES, fillOf, parseShapes, type Shape } from "./shapes.ts";

interface Row extends LoadResult {
  readonly shape: string;
  readonly phase: string;
  readonly server: string;
  /** The database after the phase, without logs. */
  readonly diskBytes: number;
  /** The first server's rate against this server's. A fill counts as one round. */
  readonly ratio: Spread;
}

const PHASES = ["write", "read", "scan"];
const FILL_SLICES = 6;
const HAS_VOLUME = readVolumeVariable() !== undefined;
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
    "node-flags": { type: "string", default: "" },
    json: { type: "string" },
  },
});
const megabytes = parsePositive("megabytes", values.megabytes);
const limitMib = parsePositive("memory", values.memory);
const rounds = Math.ceil(parsePositive("rounds", values.rounds));
const seconds = parsePositive("seconds", values.seconds);
const scanSeconds = parsePositive("scan-seconds", values["scan-seconds"]);
const phases = values.phases.split(",").filter(Boolean);
if (!phases.every((phase) => PHASES.includes(phase)))
  throw new Error(`--phases takes ${PHASES}, not "${values.phases}".`);
const shapes = parseShapes(values.shapes);
const contenders = parseContenders(values.servers, values["node-flags"].split(" ").filter(Boolean));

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
  const turn = phase === "scan" ? { load: phase, seconds: scanSeconds } : { load: `${shape.name}:${phase}`, seconds };
  return Array.from({ length: rounds }, () => ({ ...fill, ...turn }));
}

async function measure(servers: readonly LimitedServer[], shape: Shape, phase: string): Promise<Row[]> {
  const results = await alternate(servers, slicesOf(shape, phase));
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
      const measured = await measure(servers, shape, phase);
      rows.push(...measured);
      process.stdout.write(`${measured.map(formatRow).join("\n")}\n`);
    }
  });
  process.stdout.write(`It took ${((performance.now() - fromMs) / 1000).toFixed(0)} s.\n\n`);
  if (values.json !== undefined) {
    writeFileSync(values.json, `${JSON.stringify({ machine: describeMachine(), flags: values, rows }, null, 2)}\n`);
  }
}
process.stdout.write(`${describeMachine()}\n`);
