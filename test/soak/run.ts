/**
 * `make soak`: one cluster under a steady load and a fault every two minutes. It needs root, for the nodes' control groups.
 * It fails if a series is not level after the warm-up, a process exits, a write is lost, or a fault is not recovered from.
 *
 *   MINUTES=30       how long it runs after the fill. Below about ten, the processes are still warming up when it judges them
 *   TEST_SEED=1234   the order of the faults, and the keys; new for each run by default
 *   DATA_MIB=768     the data on each node; three times its memory limit by default
 *   VOLUME=gp3       each node has such a limited volume; by default they share the local disk
 *   DELAY_MS=2       the round trip between two nodes; by default that of loopback
 *   LEAKS=memory     plants leaks of patches.ts, separated by commas
 *
 * A day of the backup's retention lasts 30 s. The samples, the table of verdicts and the processes' logs are kept in out/soak/.
 */

import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { appendFileSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { inspect } from "node:util";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { Prng } from "../../node/base/prng.ts";
import { outcomeUnknownText } from "../../node/calls/replies/refusals.ts";
import { installS3Server } from "../support/backup/s3-server.ts";
import { ListWriter } from "../support/clients/list-writers.ts";
import { readVolumeVariable } from "../support/cloud/volume.ts";
import { readLostWrites } from "../support/processes/lost-writes.ts";
import { ROOT } from "../support/processes/program.ts";
import { seedOr } from "../support/random-budget.ts";
import { drawFaults } from "./faults.ts";
import { judgeLevel } from "./level.ts";
import { Load } from "./load.ts";
import { type Sample, Sampler, toleranceOf } from "./sampler.ts";
import { awaitHealth, checkProcesses, LIMIT_BYTES, NODES, PROCESSES, type Setup, startSetup } from "./setup.ts";

const WARM_UP_SHARE = 1 / 3;
const FAULT_PERIOD_MS = 120_000;
/** The longest interval between samples. Short runs sample more often, to reach LEAST_SAMPLE_COUNT. */
const SAMPLE_PERIOD_MS = 15_000;
const LEAST_SAMPLE_COUNT = 60;
const HEAP_SAMPLE_COUNT = 36;
const OWN_NETWORK = "--in-own-network";

function readPositive(name: string, fallback: number): number {
  const value = Number(process.env[name] || fallback);
  if (!(value > 0 && Number.isFinite(value))) throw new Error(`${name} cannot be ${process.env[name]}`);
  return value;
}

const durationMs = 60_000 * readPositive("MINUTES", 30);
const dataMib = readPositive("DATA_MIB", (3 * LIMIT_BYTES) / 2 ** 20);
const leakNames = (process.env.LEAKS ?? "").split(",").filter((name) => name !== "");
const volume = readVolumeVariable();
const delayMs = Number(process.env.DELAY_MS || 0) === 0 ? 0 : readPositive("DELAY_MS", 0);
const seed = seedOr(randomInt(1_000_000_000));
const output = join(ROOT, "out/soak", `${new Date().toISOString().replace(/\D/g, "").slice(0, 14)}-${seed}`);
const clock = new SystemClock({ keepsAlive: true });
const interrupted = new AbortController();
const { signal } = interrupted;
/** The samples that were taken after the warm-up. */
const samples: Sample[] = [];

function print(text: string): void {
  process.stdout.write(`${text}\n`);
  appendFileSync(join(output, "report.txt"), `${text}\n`);
}

function note(text: string): void {
  print(`${new Date().toISOString().slice(11, 19)} ${text}`);
}

/** Returns a function that records samples until `untilMs`, measured from the creation of the recorder. */
function createRecorder(setup: Setup, sampler: Sampler): (untilMs: number) => Promise<void> {
  const startMs = clock.monotonicMs();
  const elapsedMs = () => clock.monotonicMs() - startMs;
  let heapCount = 0;
  return async (untilMs) => {
    while (elapsedMs() < untilMs) {
      await delay(clock, Math.min(SAMPLE_PERIOD_MS, durationMs / LEAST_SAMPLE_COUNT), signal);
      checkProcesses(setup);
      const sample = await sampler.sample();
      if (heapCount < (HEAP_SAMPLE_COUNT * elapsedMs()) / durationMs) {
        heapCount++;
        Object.assign(sample, await sampler.sampleHeaps());
      }
      const isWarm = elapsedMs() >= WARM_UP_SHARE * durationMs;
      if (isWarm) samples.push(sample);
      const line = JSON.stringify({ seconds: Math.round(elapsedMs() / 1000), isWarm, ...sample });
      appendFileSync(join(output, "samples.jsonl"), `${line}\n`);
    }
  };
}

/**
 * Appends to new lists while `during` runs. Then checks the lists and deletes them, so that the data set does not grow.
 * The consistent table must lose no write. The asynchronous table may lack only writes that are in a lost-writes file.
 * Unless the fault freezes the node of the consistent table's writer, that node must learn the outcome of each forwarded write.
 * @returns the number of acknowledged appends.
 */
async function checkWrites(
  setup: Setup,
  load: Load,
  { fault, during }: { readonly fault: string; readonly during: () => Promise<void> },
): Promise<number> {
  const { cluster } = setup;
  const name = `appends-${Date.now()}`;
  const write = (table: string, node: number) =>
    new ListWriter({ name, table, port: cluster.clientPort(node), pauseMs: 400 });
  const [app, ledger] = [write("app", 0), write("ledger", 1)];
  const listKeys = async (table: string) => (await load.clientOf(table).keys(`${name}:*`)).sort();
  const readLists = async (table: string) =>
    await Promise.all((await listKeys(table)).map((key) => load.clientOf(table).lrange(key, 0, -1)));
  try {
    for (const writer of [app, ledger]) writer.start();
    await during();
    await Promise.all([app.advanced(1, 60_000), ledger.advanced(1, 60_000), load.advanced()]);
    await Promise.all([app.stop(), ledger.stop()]);
    await awaitHealth(setup);
    const [port, lost] = [cluster.clientPort(0), readLostWrites(NODES.map((node) => cluster.dataOf(node)))];
    const problems = {
      ledger: await ledger.faults(port),
      app: await app.faults(port, lost),
      default: [...load.wrongKeys],
      unknown: [...ledger.errorReplies].filter(
        (text) => fault !== "freeze node-1" && text.startsWith(outcomeUnknownText("")),
      ),
    };
    assert.deepEqual(problems, { ledger: [], app: [], default: [], unknown: [] });
    assert.deepEqual(await readLists("standby"), await readLists("app"), "the standby differs from its source");
    for (const table of ["app", "ledger"]) for (const key of await listKeys(table)) await load.clientOf(table).del(key);
    return app.acknowledgedCount + ledger.acknowledgedCount;
  } finally {
    for (const writer of [app, ledger]) writer.close();
  }
}

async function soak(): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const setup = await startSetup({ leakNames, volume, delayMs }, cleanup);
  const { cluster } = setup;
  cleanup.defer(() => {
    for (const name of PROCESSES) writeFileSync(join(output, `${name}.log`), cluster.log(name));
  });
  const ports = NODES.map((_, node) => cluster.clientPort(node));
  const load = cleanup.adopt(new Load(ports, dataMib * 2 ** 20, new Prng(seed)), (one) => one.stop());
  note(`filling each node with ${dataMib} MiB, under a memory limit of ${LIMIT_BYTES / 2 ** 20} MiB`);
  await load.fill(signal);
  await load.start();
  await awaitHealth(setup);
  const sampler = new Sampler(setup);
  await sampler.startProbes(load, cleanup);
  note("running");
  const recordUntil = createRecorder(setup, sampler);
  const faults = drawFaults(new Prng(seed));
  const roundCount = Math.ceil(durationMs / FAULT_PERIOD_MS);
  for (let round = 0; round < roundCount; round++) {
    const [name, inject] = faults.next().value;
    const during = async () => {
      await recordUntil(((round + 0.5) * durationMs) / roundCount);
      note(name);
      await inject(setup);
      await awaitHealth(setup);
      note("recovered");
      await recordUntil(((round + 1) * durationMs) / roundCount);
    };
    const count = await checkWrites(setup, load, { fault: name, during });
    note(`checked ${count} acknowledged appends`);
  }
  checkProcesses(setup);
  for (const [message, count] of load.errorCounts) print(`clients got ${count} times: ${message}`);
  for (const [node, { counts }] of setup.volumes.entries()) print(`volume of node-${node}: ${inspect(counts)}`);
  if (setup.link) print(`between the nodes: ${inspect(setup.link.wire.counts)}`);
}

/** Re-executes this script in a new network namespace. Installs the S3 server first, because downloads are impossible there. */
function enterOwnNetwork(): void {
  installS3Server();
  const script = 'ip link set lo up && exec "$0" "$@"';
  const command = ["env", "unshare", "--net", "sh", "-c", script, process.execPath, import.meta.filename, OWN_NETWORK];
  process.execve?.("/usr/bin/env", command);
}

/** Prints a table of all series. Returns a message for each judged series that grows or has too few samples. */
function judgeSeries(): string[] {
  const row = (name: string, cells: readonly string[], verdict: string) =>
    print(`${name.padEnd(34)}${cells.map((cell) => cell.padStart(11)).join("")}  ${verdict}`);
  row("\nmedians after the warm-up".padEnd(35), ["1st third", "2nd third", "3rd third", "may rise"], "verdict");
  const names = new Set(samples.flatMap((sample) => Object.keys(sample) as (keyof Sample)[]));
  return [...names].sort().flatMap((name) => {
    const tolerance = toleranceOf(name);
    const values = samples.flatMap((sample) => sample[name] ?? []);
    const judged = judgeLevel(values, tolerance ?? { absolute: 0, share: 0 });
    const figures = "medians" in judged ? [...judged.medians, ...(tolerance ? [judged.allowedRise] : [])] : [];
    const cells = Array.from({ length: 4 }, (_, index) => figures[index]?.toFixed(1) ?? "-");
    row(name, cells, tolerance ? judged.verdict : "not judged");
    return tolerance && judged.verdict !== "level" ? [`${name}: ${judged.verdict}`] : [];
  });
}

if (delayMs > 0 && !process.argv.includes(OWN_NETWORK)) enterOwnNetwork();
for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => interrupted.abort(new Error(`stopped by ${name}`)));
mkdirSync(output, { recursive: true });
const machine = `DATA_MIB=${dataMib} VOLUME=${volume ?? ""} DELAY_MS=${delayMs}`;
print(`make soak MINUTES=${durationMs / 60_000} TEST_SEED=${seed} ${machine} LEAKS=${leakNames}`);
const failures: string[] = [];
await soak().catch((error) => failures.push(inspect(error, { depth: 4 })));
failures.push(...(samples.length > 0 ? judgeSeries() : ["no sample was taken after the warm-up"]));
print(`\n${[...failures, failures.length > 0 ? "FAILED" : "passed"].join("\n")}\nsamples and logs: ${output}`);
process.exitCode = Math.min(failures.length, 1);
