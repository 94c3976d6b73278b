/**
 * Kills the operator at each of its writes: once right before the write, and once after the write but before its response.
 * A new operator continues, and must reach the same final state as a run without kills.
 * `make test-long PART=kill-sweep` runs this test and prints its counts.
 *
 *   KILL_SWEEP_PARALLEL    how many clusters run at once
 *   KILL_SWEEP_DEATHS      the most kills in one phase of a run
 *   KILL_SWEEP_VERBOSE=1   prints each phase
 */

import { describe, expect, test } from "vitest";
import { hasControlPlane } from "../kube/control-plane/shared-control-plane.ts";
import { useLastingGround } from "../kube/ground/ground-hooks.ts";
import type { OperatorGround } from "../kube/ground/operator-ground.ts";
import { comesByChance, type Death, dealDeaths, deathsAt } from "./deaths.ts";
import { type PhaseRecord, recordScenario, runWithDeaths } from "./run.ts";
import { LIFE, type Phase, type Scenario, SEQUELS } from "./scenarios.ts";

const PARALLEL = Number(process.env.KILL_SWEEP_PARALLEL ?? 10);
const MOST_DEATHS = Number(process.env.KILL_SWEEP_DEATHS ?? 3);
const SCENARIOS = [LIFE, ...SEQUELS];
const TIMEOUT_MS = 40 * 60_000;

interface PlannedRun {
  readonly records: readonly PhaseRecord[];
  readonly deaths: ReadonlyMap<Phase, readonly Death[]>;
}

function planRuns(records: readonly PhaseRecord[]): PlannedRun[] {
  const all = records.map(({ writes }) => deathsAt(writes));
  return dealDeaths(all, MOST_DEATHS).map((dealt) => ({
    records,
    deaths: new Map(records.map(({ phase }, index) => [phase, dealt[index] ?? []])),
  }));
}

function describeDeaths({ name }: Phase, deaths: readonly Death[]): string {
  const each = deaths.map(({ when, write, occurrence }) => `${when} "${write}" #${occurrence}`);
  return `${name}, killed ${each.join(" and ") || "nowhere"}`;
}

function notify(line: string): void {
  if (process.env.KILL_SWEEP_VERBOSE) process.stdout.write(`${Math.round(process.uptime())} s: ${line}\n`);
}

class Sweep {
  readonly recordings = new Map<Scenario, readonly PhaseRecord[]>();
  readonly reached = new Map<Death, Phase>();
  /** The crash points that were not reached, because the operator finished the phase without sending that write. */
  readonly missed = new Map<Death, Phase>();
  readonly faults: { readonly phase: Phase; readonly text: string }[] = [];
  readonly #ground: OperatorGround;

  constructor(ground: OperatorGround) {
    this.#ground = ground;
  }

  /**
   * Runs all crash points of the scenarios. To share clusters, the n-th run of the `SEQUELS` continues the n-th run of `LIFE`.
   */
  async run(chosen: readonly Scenario[]): Promise<this> {
    const scenarios = [...new Set([LIFE, ...chosen])];
    // A run without kills mostly waits for the operator to become idle, so record all scenarios concurrently.
    const recorded = await Promise.all(scenarios.map((scenario) => recordScenario(this.#ground, scenario)));
    for (const [index, scenario] of scenarios.entries()) this.recordings.set(scenario, recorded[index] ?? []);
    for (const { phase, writes } of recorded.flat()) notify(`${phase.name}: ${writes.join(", ")}`);
    const [life = [], ...others] = recorded;
    const [lives, sequels] = [chosen.includes(LIFE) ? planRuns(life) : [], others.flatMap(planRuns)];
    const joined = Array.from({ length: Math.max(lives.length, sequels.length) }, (_, index) => ({
      records: [...life, ...(sequels[index]?.records ?? [])],
      deaths: new Map([...(lives[index]?.deaths ?? []), ...(sequels[index]?.deaths ?? [])]),
    }));
    await this.#runAll(joined);
    // A restarted operator may reach the final state through other writes than the first operator.
    // Retry each missed crash point in a run of its own, without an earlier crash.
    const again = this.unsent.map(([death, phase]) => {
      const all = [...life, ...(others.find((records) => records.some((one) => one.phase === phase)) ?? [])];
      const records = all.slice(0, all.findIndex((one) => one.phase === phase) + 1);
      return { records, deaths: new Map([[phase, [death]]]) };
    });
    await this.#runAll(again);
    return this;
  }

  get unsent(): (readonly [Death, Phase])[] {
    return [...this.missed].filter(([death]) => !comesByChance(death));
  }

  async #runAll(runs: readonly PlannedRun[]): Promise<void> {
    notify(`${runs.length} runs`);
    const next = runs.values();
    const work = async (): Promise<void> => {
      for (const run of next) await this.#runOne(run);
    };
    await Promise.all(Array.from({ length: PARALLEL }, work));
  }

  async #runOne({ records, deaths }: PlannedRun): Promise<void> {
    for (const [phase, { missed, faults }] of await runWithDeaths(this.#ground, records, deaths)) {
      const own = deaths.get(phase) ?? [];
      const what = describeDeaths(phase, own);
      notify(`${what}: ${missed.length} not reached, ${JSON.stringify(faults)}`);
      for (const death of own) {
        this.missed.delete(death);
        (missed.includes(death) ? this.missed : this.reached).set(death, phase);
      }
      this.faults.push(...faults.map((fault) => ({ phase, text: `${what}: ${fault}` })));
    }
  }
}

/**
 * Returns a failure for each unsent write that a second recording contains too.
 * On a busy machine, the first recording alone may contain a write that was only a retry after a conflict.
 */
function faultsOf(unsent: Sweep["unsent"], second: readonly PhaseRecord[]): string[] {
  const isRecorded = ([death, phase]: readonly [Death, Phase]): boolean => {
    const writes = second.find((record) => record.phase === phase)?.writes ?? [];
    return writes.filter((write) => write === death.write).length >= death.occurrence;
  };
  return unsent.filter(isRecorded).map(([death, phase]) => `${describeDeaths(phase, [death])}: was not sent`);
}

describe.runIf(hasControlPlane())("an operator that is killed at each write", () => {
  const ground = useLastingGround();
  let swept: Promise<Sweep> | undefined;

  test.for(SCENARIOS)("completes the scenario: $name", { timeout: TIMEOUT_MS }, async (scenario, { task }) => {
    swept ??= new Sweep(ground).run(SCENARIOS.filter((_, index) => task.suite?.tasks[index]?.mode !== "skip"));
    const sweep = await swept;
    const isOwn = (phase: Phase): boolean => scenario.phases.includes(phase);
    // Include the failures in the phases of `LIFE`, because such a failure keeps a run from reaching this scenario.
    const faults = sweep.faults
      .filter(({ phase }) => isOwn(phase) || LIFE.phases.includes(phase))
      .map(({ text }) => text);
    const unsent = sweep.unsent.filter(([, phase]) => isOwn(phase));
    if (unsent.length > 0) faults.push(...faultsOf(unsent, await recordScenario(ground, scenario)));
    const writes = sweep.recordings.get(scenario)?.map(({ phase, writes }) => `${phase.name} ${writes.length}`);
    const [reached, missed] = [sweep.reached, sweep.missed].map((deaths) => [...deaths.values()].filter(isOwn).length);
    process.stdout.write(
      `${scenario.name}: writes: ${writes?.join(", ")}; ${reached} kills, ${missed} not reached, ${faults.length} faults\n`,
    );
    for (const fault of faults) process.stdout.write(`fault: ${fault}\n`);
    expect(reached).toBeGreaterThan(0);
    expect(faults, faults.slice(0, 3).join("; ")).toEqual([]);
  });
});
