/**
 * `make bench` runs the benchmarks, and prints each result with its floor and goal.
 * docs/benchmarks.md publishes the main figures.
 * A floor is the worst result that the project accepts, and a goal is the result that it aims for. No test asserts either.
 * `make bench PART="local restart"` runs only the named benchmarks (parts). Those in `ONLY_BY_NAME` run only when named.
 *
 * Flags go in ARGS:
 *   --rounds 3, --quick   shorten the run. `--quick` gives `modules` a tenth of its data.
 *   --long                gives `memory` 10 GB of data
 *   --data-scale 0.1      scales the data, but not the memory, of `beyond-memory*`, `abandoned-reads` and `backup`
 *   --cases a,b           selects cases of `large-commands` (such as zunionstore,lrem), `kvrocks` (such as mset,lpush),
 *                         `families` (such as sets,copies) or `synchronous` (together, spread, distant, cold and rivals)
 *   --keep DIRECTORY      keeps the data of `beyond-memory-keys` and `beyond-memory-30gb` for later runs
 *   --root CHECKOUT       measures another checkout in `beyond-memory-keys`, `beyond-memory-30gb`, `large-commands`,
 *                         `families`, `abandoned-reads` and `slow-follower`. `queues` compares this checkout with it.
 *   --move-gb 10, --move-value-bytes 64000, --move-keys 3000000, --move-fields 10000000, --move-string-mib 256
 *                         size the cases of `moves`. A slot size or count of 0 skips its case.
 *   --move-mibps N        overrides the default bandwidth limit in `moves`
 *
 * All `beyond-memory*` parts need root, Go and micromamba. `kvrocks`, `families`, `synchronous` and `modules` need micromamba.
 * `backup` and `standby` need micromamba and 30 GB of disk.
 */

import { parseArgs } from "node:util";
import { hasMicromamba, MICROMAMBA_ADVICE } from "../support/conda.ts";
import { canLimitMemory } from "../support/limits/memory-group.ts";
import { hasEtcd } from "../support/managers/etcd.ts";
import { canRun } from "../support/not-run.ts";
import { findSealLack } from "../support/processes/sealed.ts";
import { benchBeyondMemory } from "./beyond-memory/beyond-memory.ts";
import { benchCompression } from "./beyond-memory/compression.ts";
import { LARGE_DATA, TENFOLD_DATA, USUAL_DATA } from "./beyond-memory/data-sets.ts";
import { benchGrowth, MANY_BYTES, MANY_KEYS } from "./beyond-memory/growth.ts";
import { benchAbandonedReads } from "./cluster/abandoned-reads.ts";
import { benchBackup } from "./cluster/backup.ts";
import { benchConsistent } from "./cluster/consistent.ts";
import { benchFailover } from "./cluster/failover.ts";
import { benchForwarded } from "./cluster/forwarded.ts";
import { benchForwardedTls } from "./cluster/forwarded-tls.ts";
import { benchIdleSlots } from "./cluster/idle-slots.ts";
import { benchBesideKvrocks } from "./cluster/kvrocks.ts";
import { benchLocalReads } from "./cluster/local-reads.ts";
import { benchMoves, type MoveOptions } from "./cluster/moves.ts";
import { benchQueues } from "./cluster/queues.ts";
import { benchSlowFollower } from "./cluster/slow-follower.ts";
import { benchStandby } from "./cluster/standby.ts";
import { benchSynchronous } from "./cluster/synchronous.ts";
import { benchFamilies } from "./families/families.ts";
import { judgeBesideRedis } from "./harness/judge-rows.ts";
import { printJudgement } from "./harness/judgement.ts";
import { loadsOf } from "./harness/loads.ts";
import { describeMachine, formatTable } from "./harness/report.ts";
import { pikaNode, REDIS, ServerProcess } from "./harness/server-process.ts";
import { type Load, type Measured, measure } from "./harness/side-by-side.ts";
import { benchLargeCommands, type LargeCommandOptions } from "./large-commands/large-commands.ts";
import { benchLargeValues } from "./large-values/large-values.ts";
import { benchModules } from "./modules/modules.ts";
import { benchEmptySlots } from "./node/empty-slots.ts";
import { benchMemory } from "./node/memory.ts";
import { benchNeighbours } from "./node/neighbours.ts";
import { benchRestart } from "./node/restart.ts";
import { benchSlowReads } from "./node/slow-reads.ts";

interface BenchOptions extends MoveOptions, LargeCommandOptions {
  /** The number of interleaved rounds of each load. */
  readonly rounds: number;
  /** Whether to run shorter variants, such as without pipeline depth 100. */
  readonly isQuick: boolean;
  /** Whether the benchmark `memory` uses 10 GB of data instead of 2 GB. */
  readonly isLong: boolean;
  readonly dataScale: number;
  readonly keep: string | undefined;
  readonly root: string | undefined;
}

/** The benchmarks by name, each with its title and function, in the order in which they run. */
const PARTS: Readonly<Record<string, readonly [title: string, run: (options: BenchOptions) => Promise<string>]>> = {
  local: ["Beside redis-server", (options) => besideRedis(localLoads(options), options)],
  kvrocks: ["Beside Kvrocks", benchBesideKvrocks],
  forwarded: ["Forwarded", benchForwarded],
  "forwarded-tls": ["Forwarded over TLS", benchForwardedTls],
  "local-reads": ["Reads from the local replica", benchLocalReads],
  queues: ["Workers at a node that does not lead", benchQueues],
  "abandoned-reads": ["Reads whose clients have gone", benchAbandonedReads],
  neighbours: ["One table beside another", () => benchNeighbours(0)],
  "neighbours-io-threads": ["One table beside another, with an I/O thread", () => benchNeighbours(1)],
  families: ["Every family of commands, and copies, with the widest gaps first", benchFamilies],
  "large-commands": ["Commands over many keys or elements", benchLargeCommands],
  "large-values": ["Small commands beside large values", ({ rounds }) => benchLargeValues({ rounds })],
  "beyond-memory": ["Data larger than memory, beside Kvrocks", (options) => benchBeyondMemory(USUAL_DATA, options)],
  "beyond-memory-large-values": [
    "Values of 8 kB and large collections, beside Kvrocks",
    (options) => benchBeyondMemory(LARGE_DATA, options),
  ],
  "beyond-memory-tenfold": [
    "Ten times the data, beside Kvrocks",
    (options) => benchBeyondMemory(TENFOLD_DATA, options),
  ],
  "beyond-memory-keys": ["30 million keys in 256 MiB, beside Kvrocks", (options) => benchGrowth(MANY_KEYS, options)],
  "beyond-memory-30gb": ["30 GB in 640 MiB, beside Kvrocks", (options) => benchGrowth(MANY_BYTES, options)],
  "beyond-memory-zstd": ["JSON with LZ4 and with zstd", benchCompression],
  modules: ["JSON and Bloom filters, beside Kvrocks", benchModules],
  "slow-reads": ["Slow reads", benchSlowReads],
  "slow-follower": ["A follower with slow reads", benchSlowFollower],
  restart: ["Restart after a kill", benchRestart],
  failover: ["Failover and hand-over", ({ rounds }) => benchFailover({ rounds, mode: "Asynchronous" })],
  "failover-synchronous": [
    "The same in the default table",
    ({ rounds }) => benchFailover({ rounds, mode: "Synchronous" }),
  ],
  synchronous: ["The price of the default table", benchSynchronous],
  consistent: ["Consistent tables", benchConsistent],
  "idle-slots": ["Idle consistent slots", benchIdleSlots],
  moves: ["Moving a slot", benchMoves],
  backup: ["Backup and restore", benchBackup],
  standby: ["A standby", benchStandby],
  memory: ["Memory", benchMemory],
  "empty-slots": ["Empty slots", benchEmptySlots],
};

/** The benchmarks that run only when named, because they write tens of gigabytes or tens of millions of keys. */
const ONLY_BY_NAME = new Set([
  "backup",
  "beyond-memory-30gb",
  "beyond-memory-keys",
  "beyond-memory-tenfold",
  "standby",
]);

function localLoads(options: BenchOptions): Load[] {
  const pipelines = options.isQuick ? [1, 16] : [1, 16, 100];
  return pipelines.flatMap(loadsOf);
}

async function besideRedis(loads: readonly Load[], options: BenchOptions): Promise<string> {
  const servers: ServerProcess[] = [];
  try {
    for (const command of [REDIS, pikaNode()]) servers.push(await ServerProcess.start(command));
    await measure({ ...(loads[0] as Load), what: ["-t", "set"], name: "warm-up" }, servers, 1);
    const rows: Measured[] = [];
    for (const load of loads) {
      const measured = await measure(load, servers, options.rounds);
      rows.push(...measured);
      for (const row of measured.slice(1)) {
        say(
          `${row.load.name}: ${row.server} rate ${row.rateRatio.median.toFixed(2)}, CPU ${row.cpuRatio.median.toFixed(2)}`,
        );
      }
    }
    printJudgement(judgeBesideRedis(rows));
    return formatTable(rows);
  } finally {
    for (const server of servers) await server.remove();
  }
}

function say(text: string): void {
  process.stdout.write(`${text}\n`);
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      rounds: { type: "string", default: "5" },
      quick: { type: "boolean", default: false },
      "move-gb": { type: "string", default: "10" },
      "move-value-bytes": { type: "string", default: "64000" },
      "move-mibps": { type: "string" },
      "move-keys": { type: "string", default: "3000000" },
      "move-fields": { type: "string", default: "10000000" },
      "move-string-mib": { type: "string", default: "256" },
      "data-scale": { type: "string", default: "1" },
      cases: { type: "string" },
      keep: { type: "string" },
      root: { type: "string" },
      long: { type: "boolean", default: false },
    },
  });
  const options = {
    rounds: Number(values.rounds),
    isQuick: values.quick,
    isLong: values.long,
    caseNames: values.cases?.split(",") ?? [],
    root: values.root,
    keep: values.keep,
    dataScale: Number(values["data-scale"]),
    slotBytes: Number(values["move-gb"]) * 1e9,
    valueBytes: Number(values["move-value-bytes"]),
    limitMiBps: values["move-mibps"] === undefined ? undefined : Number(values["move-mibps"]),
    keyCount: Number(values["move-keys"]),
    fieldCount: Number(values["move-fields"]),
    stringBytes: Number(values["move-string-mib"]) * 2 ** 20,
  };
  const names = positionals.length > 0 ? positionals : Object.keys(PARTS).filter((name) => !ONLY_BY_NAME.has(name));
  if (names[0] === "help") {
    for (const [name, [title]] of Object.entries(PARTS)) say(`  ${name.padEnd(21)} ${title}`);
    return;
  }
  for (const name of names) {
    const part = PARTS[name];
    if (!part) throw new Error(`There is no benchmark ${name}. make bench PART=help lists them.`);
    const [title, run] = part;
    if (name.startsWith("failover") && !(hasEtcd() && canRun("the benchmark of failovers", findSealLack()))) continue;
    if (name.startsWith("beyond-memory") && !canLimitMemory()) continue;
    if (
      ["modules", "kvrocks", "families", "synchronous"].includes(name) &&
      !canRun("the benchmark beside Kvrocks", hasMicromamba() ? "" : MICROMAMBA_ADVICE)
    )
      continue;
    say(`== ${title}`);
    const from = performance.now();
    const text = await run(options);
    say(`${text}\n\n${describeMachine()} It took ${((performance.now() - from) / 1000).toFixed(0)} s.\n`);
  }
}

await main();
