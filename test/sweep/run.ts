/**
 * Runs of a scenario: one that is not disturbed, which records the writes and the end of each phase, and those with
 * deaths, in which another operator goes on with what the dead one left. Such a run must end each phase as the undisturbed one
 * did, with the identity, the secrets and the volumes that were there when the operator died.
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
  /** The deaths whose writes were not sent: statuses in between come by chance. */
  readonly missed: readonly Death[];
  /** What was wrong, if anything. */
  readonly faults: readonly string[];
}

const clock = new SystemClock();
/** A deadline, on a machine that has much else to do: only a fault costs that long. */
const END_MS = 300_000;
/** The interval at which the test polls a cluster: many runs share a machine. */
const POLL_EVERY_MS = 400;
/** The manager is asked so often by an operator at rest: then it was not only between two writes. */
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

/** Nobody dies. A sequel is recorded behind the phases that it follows, and only its own are returned. */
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

/** No write in the time of some polls, or of some seconds where there is nothing to poll. */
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

/** Reports on each phase up to the first that has a fault. */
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
        // Reading the whole state takes fifteen requests, so a cheaper question comes first.
        if (!(await phase.isDone(this.#place))) return undefined;
        const isSame = (await compare()).length === 0;
        // One that died meanwhile is replaced first, though the end is reached without it.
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

  /** Another operator takes over, with nothing but what there is. */
  async #replace(phase: Phase): Promise<string[]> {
    await this.#operator?.stop();
    const faults = phase.loses ? [] : this.#compare(phase, await this.#reader.kept());
    this.#operator = await this.#operator?.startSuccessor();
    return faults;
  }

  /** What was there is there still; what there is now is expected from here on. */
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
