/**
 * `make test-long PART=programs` runs each test program against redis-server and against a Pika cluster with full
 * caches, and compares the outputs.
 * A failure does not stop the other programs. The CPU times of the command threads are printed, but not asserted.
 *
 *   node test/programs/run.ts --setting 640Mi --entry both hash-refresh jedis    runs only the selected programs
 *
 *   --timeout 60   overrides the clients' timeouts, which even redis-server exceeds on an overloaded machine
 *   --scale 0.1    shrinks the programs
 *   --install      only installs the clients
 *   --verbose      prints the programs' results
 */

import { parseArgs } from "node:util";
import { aborted } from "../../node/base/clock.ts";
import { messageOf } from "../../node/base/errors.ts";
import { REDIS, ServerProcess } from "../bench/harness/server-process.ts";
import { cpuMsOf, untilIdle } from "../bench/harness/stall-probe.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import { canLimitMemory } from "../support/limits/memory-group.ts";
import { describeLogs } from "../support/runner/process-logs.ts";
import { say } from "../support/say.ts";
import { installClient, runProgram } from "./clients.ts";
import { FullCluster, SETTINGS, type Setting } from "./full-cluster.ts";
import { type Entry, type Program, selectPrograms } from "./programs.ts";

interface Outcome {
  readonly output: string;
  readonly cpuMs: number;
  readonly seconds: number;
}

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    setting: { type: "string" },
    entry: { type: "string" },
    scale: { type: "string", default: "1" },
    timeout: { type: "string", default: "" },
    install: { type: "boolean", default: false },
    verbose: { type: "boolean", default: false },
  },
});
/** The timeout for a cluster to fill its caches, or to finish its background work after a program. */
const SETTLE_DEADLINE_MS = 180_000;
const SAMPLE_MS = 50;
const interruption = new AbortController();
/** The report of each failure. The reports are printed again at the end, because CI keeps only the end of its output. */
const failed: string[] = [];
let passedCount = 0;

function indent(text: string): string {
  return text.trimEnd().replace(/^/gm, "    ");
}

function fail(what: string, reasons: readonly string[]): void {
  const report = `FAILED ${what}\n${indent(reasons.join("\n"))}`;
  failed.push(report);
  say(report);
}

function checkOptions(): void {
  if (options.setting !== undefined && !SETTINGS.some((setting) => setting === options.setting)) {
    throw new Error(`SETTING is ${options.setting}, but the settings are ${SETTINGS.join(" and ")}`);
  }
  if (!/^(leader|other|both)$/.test(options.entry ?? "both")) throw new Error("ENTRY takes leader, other or both");
  if (!/^([1-9]\d*)?$/.test(options.timeout)) throw new Error("--timeout takes whole seconds");
  if (!(Number(options.scale) >= 0.01)) throw new Error("--scale takes a factor of at least 0.01");
}

/** Installs the clients, and returns the programs that can run. A client that cannot be installed counts as a failure. */
function install(programs: readonly Program[]): Program[] {
  return [...Map.groupBy(programs, ({ client }) => client)].flatMap(([client, own]) => {
    try {
      installClient(client, say);
      return own;
    } catch (error) {
      fail(client, [messageOf(error)]);
      return [];
    }
  });
}

function entriesOf({ entry }: Program, setting: Setting): readonly Entry[] {
  if (options.entry === "both") return ["leader", "other"];
  if (options.entry !== undefined) return [options.entry as Entry];
  return [setting === "640Mi" ? entry : entry === "leader" ? "other" : "leader"];
}

async function withDeadline(work: Promise<void>, what: string): Promise<void> {
  const end = AbortSignal.any([interruption.signal, AbortSignal.timeout(SETTLE_DEADLINE_MS)]);
  const isDone = await Promise.race([work.then(() => true), aborted(end)]);
  if (!isDone) throw new Error(`waited in vain for ${what}`);
}

/** Runs a program against a server. The measured CPU time includes the server's follow-up work, such as flushing. */
async function measure(
  program: Program,
  server: { readonly pid: number; readonly port: number; readonly hasJson: boolean },
): Promise<Outcome> {
  const variables = {
    PORT: `${server.port}`,
    SCALE: options.scale,
    TIMEOUT: options.timeout,
    HAS_JSON: server.hasJson ? "1" : "0",
  };
  const [startCpuMs, startMs] = [cpuMsOf(server), performance.now()];
  const output = await runProgram(program, variables, interruption.signal);
  const seconds = (performance.now() - startMs) / 1000;
  await withDeadline(untilIdle([server]), "an idle server");
  return { output, seconds, cpuMs: cpuMsOf(server) - startCpuMs };
}

async function runOnRedis(programs: readonly Program[]): Promise<Map<Program, Outcome>> {
  const outcomes = new Map<Program, Outcome>();
  const redis = await ServerProcess.start(REDIS);
  const client = await RespClient.connect(redis.port);
  try {
    for (const program of programs) {
      if (interruption.signal.aborted) break;
      try {
        await client.ask("FLUSHALL");
        const outcome = await measure(program, { pid: redis.pid, port: redis.port, hasJson: false });
        outcomes.set(program, outcome);
        if (options.verbose)
          say(`${program.name} on redis-server, ${outcome.seconds.toFixed(1)} s\n${indent(outcome.output)}`);
      } catch (error) {
        fail(`${program.name} on redis-server`, [messageOf(error)]);
      }
    }
  } finally {
    client.close();
    await redis.kill("SIGKILL");
    await redis.remove();
  }
  return outcomes;
}

function findDifferences(expected: string, actual: string): string[] {
  const [theirs, ours] = [expected.split("\n"), actual.split("\n")];
  return Array.from({ length: Math.max(theirs.length, ours.length) }, (_, line) => line)
    .filter((line) => theirs[line] !== ours[line])
    .map((line) => `redis-server: ${theirs[line]}\npika:         ${ours[line]}`);
}

/** Runs a program against the cluster. Returns its formatted measurements and a list of faults, which is empty if it passed. */
async function compare(
  cluster: FullCluster,
  { program, entry, expected }: { readonly program: Program; readonly entry: Entry; readonly expected: Outcome },
): Promise<{ readonly figures: string; readonly faults: readonly string[] }> {
  let peakBytes = 0;
  using _sampler = setInterval(() => {
    peakBytes = Math.max(peakBytes, cluster.largestBytes());
  }, SAMPLE_MS);
  const faults: string[] = [];
  let figures = "";
  try {
    const server = { pid: cluster.leader.pid, port: cluster.portOf(entry), hasJson: true };
    const { output, cpuMs, seconds } = await measure(program, server);
    faults.push(...findDifferences(expected.output, output));
    const ratio = (cpuMs / expected.cpuMs).toFixed(1).padStart(5);
    figures = `${ratio} times Redis's CPU (${cpuMs.toFixed(0)} ms against ${expected.cpuMs.toFixed(0)}), ${seconds.toFixed(1)} s`;
    // Wait for all nodes, because a follower can still run out of memory while it applies the log.
    await withDeadline(untilIdle(cluster.nodes), "idle nodes");
  } catch (error) {
    faults.push(messageOf(error));
  }
  await withDeadline(
    cluster.findHarm().then((harm) => void faults.push(...harm)),
    "the leader to answer",
  );
  return { figures: `${figures}, ${(peakBytes / 2 ** 20).toFixed(0)} MiB`, faults };
}

async function runInSetting(setting: Setting, outcomes: ReadonlyMap<Program, Outcome>): Promise<void> {
  const runs = [...outcomes].flatMap(([program, expected]) =>
    entriesOf(program, setting).map((entry) => ({ program, entry, expected })),
  );
  let cluster: FullCluster | undefined;
  for (const run of runs) {
    if (interruption.signal.aborted) break;
    const title = `${run.program.name} (${run.program.client}, ${setting}, ${run.entry})`;
    let result: Awaited<ReturnType<typeof compare>>;
    let isBroken = false;
    const startMs = Date.now();
    try {
      if (cluster === undefined) {
        cluster = await FullCluster.create(setting);
        await cluster.start();
      }
      await withDeadline(cluster.prepare(), "full caches");
      await withDeadline(untilIdle(cluster.nodes), "idle nodes");
      result = await compare(cluster, run);
    } catch (error) {
      result = { figures: "", faults: [`the cluster failed: ${messageOf(error)}`] };
      isBroken = true;
    }
    const losses = cluster?.findLosses() ?? [];
    const faults = [...result.faults, ...losses];
    if (faults.length > 0) fail(title, failed.length === 0 ? [...faults, describeLogs(startMs)] : faults);
    else {
      passedCount++;
      say(`ok ${title.padEnd(50)}${result.figures}`);
    }
    if (isBroken || losses.length > 0) {
      await cluster?.remove();
      cluster = undefined;
    }
  }
  await cluster?.remove();
}

checkOptions();
const programs = install(selectPrograms(positionals));
if (!options.install) {
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => interruption.abort());
  const outcomes = await runOnRedis(programs);
  for (const setting of SETTINGS.filter((setting) => setting === (options.setting ?? setting))) {
    if (setting === "quickstart" || canLimitMemory()) await runInSetting(setting, outcomes);
    else fail(setting, ["it needs root and a memory controller; SETTING=quickstart runs without them"]);
  }
  for (const report of failed) say(report);
  say(`${passedCount} passed, ${failed.length} failed`);
}
process.exitCode = failed.length > 0 || interruption.signal.aborted ? 1 : 0;
