/**
 * Runs a scenario of the kill sweep. An undisturbed run records the operator's writes and the final state of each phase.
 * In the other runs, the operator crashes and a new operator continues.
 * Each phase must then end in the recorded state, and keep the cluster id, the Secrets and the volumes that existed at the crash.
 */

import { delay, SystemClock } from "../../node/base/clock.ts";
import { messageOf } from "../../node/base/errors.ts";
import { differences, type EndState, type Kept, StateReader } from "../kube/ground/end-state.ts";
import type { OperatorGround, OperatorPlace } from "../kube/ground/operator-ground.ts";
import type { Death } from "./deaths.ts";
import { MortalOperator } from "./mortal-operator.ts";
import { LIFE, type Phase, type Scenario } from "./scenarios.ts";

export interface PhaseRecord {
  readonly phase: Phase;
  readonly writes: readonly string[];
  readonly end: EndState;
}

export interface DeathReport {
  /** The crash points whose writes were never sent. For example, intermediate status writes depend on timing. */
  readonly missed: readonly Death[];
  /** The failures of the phase. Empty if the phase passed. */
  readonly faults: readonly string[];
}

const clock = new SystemClock();
/** The deadline for each wait. It is generous enough for a busy machine, so only a failing run reaches it. */
const END_MS = 300_000;
/** The interval at which the test polls a cluster. It is long because many runs share one machine. */
const POLL_EVERY_MS = 400;
/** An operator counts as idle, and not merely between two writes, once it has polled the manager this often without a write. */
const QUIET_POLLS = 2;

async function eventually<T>(what: string, ask: () => Promise<T | undefined>): Promise<T> {
  const deadlineMs = clock.monotonicMs() + END_MS;
  for (;;) {
    const answer = await ask();
    if (answer !== undefined) return answer;
    if (clock.monotonicMs() > deadlineMs) throw new Error(`waited in vain for ${what}`);
    await delay(clock, POLL_EVERY_MS);
  }
}

/**
 * Runs the scenario without crashes, and returns a record of each of its phases.
 * Unless the scenario creates its own cluster, the phases of `LIFE` run first. Their records are not returned.
 */
export async function recordScenario(ground: OperatorGround, scenario: Scenario): Promise<readonly PhaseRecord[]> {
  const place = await ground.place({ hasVolumes: true });
  try {
    const operator = await MortalOperator.start(place);
    const reader = new StateReader(place);
    const records: PhaseRecord[] = [];
    for (const phase of new Set([...(scenario.hasOwnCluster ? [] : LIFE.phases), ...scenario.phases])) {
      operator.expect([]);
      await phase.act(place);
      await eventually(`the end of "${phase.name}"`, async () => (await phase.isDone(place)) || undefined);
      await becomeQuiet(operator, phase);
      records.push({ phase, writes: operator.writes, end: await reader.read() });
    }
    return records.slice(-scenario.phases.length);
  } finally {
    await place.end();
  }
}

/** Waits until the operator has written nothing for `QUIET_POLLS` polls, or for 12 s in case no cluster is left to poll. */
async function becomeQuiet(operator: MortalOperator, phase: Phase): Promise<void> {
  const isAnyLeft = !phase.name.startsWith("delete");
  let { polls, writes } = { polls: operator.polls, writes: operator.writes.length };
  let sinceMs = clock.monotonicMs();
  await eventually(`rest after "${phase.name}"`, async () => {
    if (operator.writes.length > writes) {
      ({ polls, writes } = { polls: operator.polls, writes: operator.writes.length });
      sinceMs = clock.monotonicMs();
    }
    const hasPolled = isAnyLeft && operator.polls >= polls + QUIET_POLLS;
    return hasPolled || clock.monotonicMs() > sinceMs + 12_000 || undefined;
  });
}

/**
 * Runs the recorded phases with these crash points. Returns a report for each phase, and stops after the first phase that fails.
 */
export async function runWithDeaths(
  ground: OperatorGround,
  records: readonly PhaseRecord[],
  deaths: ReadonlyMap<Phase, readonly Death[]>,
): Promise<ReadonlyMap<Phase, DeathReport>> {
  const place = await ground.place({ hasVolumes: true });
  const reports = new Map<Phase, DeathReport>();
  const run = new Run(place);
  try {
    await run.start();
    for (const record of records) {
      const report = await run.phase(record, deaths.get(record.phase) ?? []);
      reports.set(record.phase, report);
      if (report.faults.length > 0) break;
    }
    return reports;
  } finally {
    await place.end();
  }
}

class Run {
  readonly #place: OperatorPlace;
  readonly #reader: StateReader;
  #operator: MortalOperator | undefined;
  #expected: Kept | undefined;

  constructor(place: OperatorPlace) {
    this.#place = place;
    this.#reader = new StateReader(place);
  }

  async start(): Promise<void> {
    this.#operator = await MortalOperator.start(this.#place);
  }

  async phase({ phase, end }: PhaseRecord, deaths: readonly Death[]): Promise<DeathReport> {
    this.#operator?.expect(deaths);
    await phase.act(this.#place);
    const compare = async () => differences(end, await this.#reader.read());
    const faults: string[] = [];
    try {
      await eventually("the same end", async () => {
        if (this.#operator?.isDead) faults.push(...(await this.#replace(phase)));
        if (faults.length > 0) return true;
        // Reading the whole state takes fifteen requests, so check the cheaper `isDone` first.
        if (!(await phase.isDone(this.#place))) return undefined;
        const isSame = (await compare()).length === 0;
        // If the operator has crashed meanwhile, keep polling until it is replaced, even though the
        // final state is already reached.
        return (isSame && !this.#operator?.isDoomed) || undefined;
      });
    } catch (error) {
      faults.push(messageOf(error), ...(await compare().catch(() => ["nothing was read"])).slice(0, 8));
      if (this.#operator?.isDoomed) faults.push("the write that it was to die after has no answer");
      if (this.#place.kubelet.fault !== undefined) faults.push(`the kubelet: ${this.#place.kubelet.fault}`);
    }
    const missed = this.#operator?.awaited ?? deaths;
    this.#operator?.expect([]);
    faults.push(...this.#compare(phase, await this.#reader.kept()));
    return { missed, faults };
  }

  /** Replaces the crashed operator with a new one that has no in-memory state. Returns the failures found at the crash. */
  async #replace(phase: Phase): Promise<string[]> {
    await this.#operator?.stop();
    const faults = phase.loses ? [] : this.#compare(phase, await this.#reader.kept());
    this.#operator = await this.#operator?.startSuccessor();
    return faults;
  }

  /**
   * Returns a failure for each Secret, volume or cluster id that has changed since the last call, unless the phase may lose it.
   * `found` becomes the baseline for the next call.
   */
  #compare({ loses = [] }: Phase, found: Kept): string[] {
    const before = this.#expected ?? { clusterId: undefined, secrets: {}, volumes: {} };
    const faults: string[] = [];
    for (const what of ["secrets", "volumes"] as const) {
      if (loses.includes(what)) continue;
      for (const [name, value] of Object.entries(before[what])) {
        if (loses.some((loss) => loss === name)) continue;
        if (JSON.stringify(value) !== JSON.stringify(found[what][name])) faults.push(`${what}: ${name} is another one`);
      }
    }
    const isOther =
      before.clusterId !== undefined && found.clusterId !== undefined && before.clusterId !== found.clusterId;
    if (isOther) faults.push(`the cluster's id was ${before.clusterId}, and is ${found.clusterId}`);
    this.#expected = {
      clusterId: loses.includes("clusterId") ? undefined : (found.clusterId ?? before.clusterId),
      secrets: loses.includes("secrets") ? {} : found.secrets,
      volumes: loses.includes("volumes") ? {} : found.volumes,
    };
    return faults;
  }
}
