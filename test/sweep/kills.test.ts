/**
 * The operator is killed at each of its writes: right before it, and after it was carried out and before its answer came.
 * Another one finishes, and the end is that of a run in which nobody died. `make kill-sweep` runs it and prints what it
 * counted. KILL_SWEEP_PARALLEL says how many clusters are made at once, KILL_SWEEP_VERBOSE=1 prints each run.
 */

import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { OperatorGround } from "../kube/operator-ground.ts";
import { hasControlPlane } from "../kube/shared-control-plane.ts";
import type { Death } from "./mortal-operator.ts";
import { type PhaseRecord, recordScenario, runWithDeath } from "./run.ts";
import { type Phase, SCENARIOS, type Scenario } from "./scenarios.ts";

const PARALLEL = Number(process.env.KILL_SWEEP_PARALLEL ?? 8);
/** A scenario also waits for the runs of those before it. */
const TIMEOUT_MS = 40 * 60_000;

/** Each write of a phase, before and after it. */
function deathsOf({ writes }: PhaseRecord): Death[] {
  const counts = new Map<string, number>();
  return writes.flatMap((write) => {
    const occurrence = (counts.get(write) ?? 0) + 1;
    counts.set(write, occurrence);
    return (["before", "after"] as const).map((when) => ({ write, occurrence, when }));
  });
}

/** The n-th death of every phase in the n-th run: phases follow each other, and each has one. */
function runsOf(records: readonly PhaseRecord[], { phases }: Scenario): ReadonlyMap<Phase, Death>[] {
  const runs: Map<Phase, Death>[] = [];
  for (const record of records) {
    if (!phases.includes(record.phase)) continue;
    for (const [index, death] of deathsOf(record).entries()) {
      runs[index] ??= new Map();
      runs[index].set(record.phase, death);
    }
  }
  return runs;
}

/**
 * A status in between, which is written at most once a second; an eviction or a deletion once more, until the cache shows
 * the first; a step at the manager once more, because a move changed the epoch: another run may not have it.
 */
function comesByChance({ write, occurrence }: Death): boolean {
  return write.endsWith("/status") || (occurrence > 1 && /^delete |drain|retire|\/eviction$/.test(write));
}

/** A death that did not happen, because the operator reached the end of the phase without that write. */
interface Unsent {
  readonly phase: Phase;
  readonly death: Death;
  readonly what: string;
}

/**
 * On a busy machine the first recording may hold a write that was repeated after a conflict. So an unsent write is a fault
 * only if a second recording has it too.
 */
function faultsOf(unsent: readonly Unsent[], second: readonly PhaseRecord[]): string[] {
  const isRecorded = ({ phase, death }: Unsent): boolean => {
    const writes = second.find((record) => record.phase === phase)?.writes ?? [];
    return writes.filter((write) => write === death.write).length >= death.occurrence;
  };
  return unsent.filter(isRecorded).map(({ what }) => `${what}: was not sent`);
}

/** One line for each run, where asked for. */
function tell(line: string): void {
  if (process.env.KILL_SWEEP_VERBOSE) process.stdout.write(`${Math.round(process.uptime())} s: ${line}\n`);
}

/** The runs of all scenarios take turns in these places, so none stays empty while a scenario's last runs end. */
const places = { freeCount: PARALLEL, waiting: [] as (() => void)[] };

async function inTurn(work: () => Promise<void>): Promise<void> {
  if (places.freeCount > 0) places.freeCount--;
  else await new Promise<void>((resolve) => places.waiting.push(resolve));
  try {
    await work();
  } finally {
    const next = places.waiting.shift();
    if (next === undefined) places.freeCount++;
    else next();
  }
}

async function inParallel<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  await Promise.all(items.map((item) => inTurn(() => work(item))));
}

describe.runIf(hasControlPlane())("an operator that is killed at each write", () => {
  let ground: OperatorGround;
  const recordings = new Map<Scenario, Promise<readonly PhaseRecord[]>>();
  beforeAll(async () => {
    ground = await OperatorGround.open();
  }, 60_000);
  // A run without a kill mostly waits for the operator to rest, so all chosen scenarios are recorded at once, before the first.
  beforeEach(async ({ task }) => {
    const chosen = SCENARIOS.filter((_, index) => task.suite?.tasks[index]?.mode !== "skip");
    if (recordings.size === 0)
      for (const scenario of chosen) recordings.set(scenario, recordScenario(ground, scenario));
    await Promise.allSettled(recordings.values());
  }, TIMEOUT_MS);
  afterAll(() => ground?.close(), 60_000);

  test.concurrent.each(SCENARIOS.map((scenario) => [scenario.name, scenario] as const))(
    "%s",
    async (name, scenario) => {
      const startedMs = Date.now();
      const records = (await recordings.get(scenario)) ?? [];
      const runs = runsOf(records, scenario);
      for (const { phase, writes } of records) tell(`${phase.name}: ${writes.join(", ")}`);
      const faults: string[] = [];
      const unsent: Unsent[] = [];
      let reached = 0;
      let missed = 0;
      await inParallel(runs, async (deaths) => {
        const reports = await runWithDeath(ground, records, deaths);
        for (const [phase, report] of reports) {
          const death = deaths.get(phase);
          const what = death
            ? `${phase.name}, killed ${death.when} "${death.write}" #${death.occurrence}`
            : `${phase.name}, not killed in it (${[...deaths.values()].map(({ write }) => write).join(", ")})`;
          tell(`${what}: ${report.isReached ? "killed" : "not killed"}, ${JSON.stringify(report.faults)}`);
          if (report.isReached) reached++;
          else if (death) missed++;
          if (!report.isReached && death && !comesByChance(death)) unsent.push({ phase, death, what });
          for (const fault of report.faults) faults.push(`${what}: ${fault}`);
        }
      });
      if (unsent.length > 0) faults.push(...faultsOf(unsent, await recordScenario(ground, scenario)));
      const writes = records
        .filter(({ phase }) => scenario.phases.includes(phase))
        .map(({ phase, writes }) => {
          return `${phase.name} ${writes.length}`;
        });
      process.stdout.write(
        `${name}: writes: ${writes.join(", ")}; ${reached} kills, ${missed} not reached, ` +
          `${faults.length} faults, ${Math.round((Date.now() - startedMs) / 1000)} s\n`,
      );
      for (const fault of faults) process.stdout.write(`fault: ${fault}\n`);
      expect(reached).toBeGreaterThan(0);
      expect(faults, faults.slice(0, 3).join("; ")).toEqual([]);
    },
    TIMEOUT_MS,
  );
});
