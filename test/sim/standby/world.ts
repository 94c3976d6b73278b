/** Runs real replicators against models of the source, the slots and the manager, on a virtual clock. */

import type { StandbyManager } from "../../../backup/standby/ports.ts";
import { Replicator } from "../../../backup/standby/replicator.ts";
import { present } from "../../../node/base/assert.ts";
import { type Clock, delay, every } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { Prng } from "../../../node/base/prng.ts";
import {
  type Promotion,
  type PromotionMoment,
  type StandbyReply,
  type StandbyReport,
  type StandbySpec,
  standbyReportSchema,
} from "../../../node/meta/api/standby-api.ts";
import type { StandbySlot } from "../../../node/shard/standby/standby-slot.ts";
import { ProcessClock, VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { Checker } from "./checker.ts";
import { ModelSlot } from "./model-slot.ts";
import { ModelSource } from "./model-source.ts";

const CLAIM_MS = 5000;
const STEP_MS = 100;

export interface Process {
  readonly replicator: Replicator;
  state: "running" | "killed" | "ended";
  /** Kills the process. Calls that it has already sent are still executed. */
  kill(): void;
}

export class StandbyWorld {
  readonly clock = new VirtualClock();
  readonly random: Prng;
  readonly source: ModelSource;
  readonly slots: ModelSlot[] = [];
  readonly checker: Checker;
  readonly processes: Process[] = [];
  spec: StandbySpec = { url: "s3://bucket", table: "orders", delaySeconds: 0 };
  /** The point in time that `pika promote` asks the replicator to check before it promotes the table. */
  check: PromotionMoment | undefined;
  isSourceUp = true;
  isManagerUp = true;
  /** The share of calls to slots whose request or reply is lost. */
  lossRate = 0;
  /** Called when a replicator process sends a call to a slot. */
  onCall: (call: { process: Process; slot: number; method: string }) => void = () => {};
  /** The last report that the manager has accepted. */
  report: StandbyReport | undefined;
  promoted: StandbyReport["promoted"];
  isSourceKnown = false;
  #reportedMs = 0;

  constructor({ seed, slotCount }: { seed: number; slotCount: number }) {
    const { clock, slots } = this;
    const random = new Prng(seed);
    this.random = random;
    this.source = new ModelSource(slotCount, { clock, random });
    this.checker = new Checker({ clock, source: this.source, slots });
    const onChange = (): void => this.checker.checkPromise();
    for (let slot = 0; slot < slotCount; slot++) slots.push(new ModelSlot({ clock, random, onChange }));
    const write = (): void => this.source.write([0, 1, 2].map(() => random.nextBelow(slotCount)));
    every(clock, 300, () => this.isSourceUp && random.nextBelow(3) > 0 && write());
    every(clock, 1100, () => this.isSourceUp && this.source.upload());
  }

  get running(): Process[] {
    return this.processes.filter(({ state }) => state === "running");
  }

  slot(slot: number): ModelSlot {
    return present(this.slots[slot], "a slot");
  }

  promote(promotion: Promotion): void {
    this.spec = { ...this.spec, promote: promotion };
    this.checker.noteRequest(promotion);
  }

  setStore(state: ModelSource["store"]): void {
    this.source.store = state;
    this.checker.hasStoreFailed ||= state !== "up";
  }

  failOver(slot: number): void {
    if (this.promoted === undefined) this.checker.watchFailover(() => this.slot(slot).failOver());
  }

  emptySlot(slot: number): void {
    this.checker.watchFailover(() => {
      this.slot(slot).empty();
      return true;
    });
  }

  start(signal: AbortSignal = new AbortController().signal): Process {
    const clock = new ProcessClock(this.clock);
    let heard: StandbySpec | undefined;
    /** The promotion request, as JSON, if the last plan could not reach the time or backup that it names. */
    let unfound: string | undefined;
    const ports = this.source.connect(clock, (goal) => {
      const wanted = heard?.promote;
      const isWanted = goal.kind === "promote" && goal.timeMs === wanted?.timeMs && goal.backup === wanted?.backup;
      const isInterim = goal.kind === "follow" && unfound === JSON.stringify(wanted);
      if (wanted && !isWanted && !isInterim) this.checker.fail("a cut was planned for an outdated goal");
      return ({ kind }) => {
        const isExact = (wanted?.timeMs ?? wanted?.backup) !== undefined;
        unfound = isWanted && isExact && (kind === "waiting" || kind === "passed") ? JSON.stringify(wanted) : undefined;
      };
    });
    const manager: StandbyManager = {
      report: async (report) => {
        if (this.slots.every(({ state }) => state.claim <= report.claim)) this.checker.noteReport(report);
        const reply = this.isManagerUp ? this.#takeReport(report) : undefined;
        await delay(clock, 5);
        if (reply === undefined) throw new OperatingError("ManagerUnreachable", "no manager answers");
        heard = reply.spec;
        return reply;
      },
    };
    const at = (_table: number, slot: number): StandbySlot =>
      this.#link(this.slot(slot), clock, (method) => this.onCall({ process, slot, method }));
    const run = this.random.nextUint32().toString(16).padStart(16, "0");
    const replicator = new Replicator({ run }, { ...ports, clock, logger: silentLogger, manager, slots: { at } });
    const process: Process = {
      replicator,
      state: "running",
      kill: () => {
        clock.kill();
        process.state = "killed";
      },
    };
    this.processes.push(process);
    replicator.run(signal).then(
      () => Object.assign(process, { state: "ended" }),
      (error: Error) => this.checker.fail(`the replicator crashed: ${error.stack}`),
    );
    return process;
  }

  /** Advances the virtual time. @throws if the checker has found a violation. */
  async pass(timeMs: number): Promise<void> {
    await this.clock.advanceAsync(timeMs);
    if (this.checker.violations.length > 0) throw new Error(this.checker.violations[0]);
  }

  /** @throws unless the condition holds within this virtual time. */
  async until(withinMs: number, isMet: () => unknown): Promise<void> {
    for (let waitedMs = 0; !isMet(); waitedMs += STEP_MS) {
      if (waitedMs >= withinMs) throw new Error(`not within ${withinMs} ms: ${isMet}; ${JSON.stringify(this.report)}`);
      await this.pass(STEP_MS);
    }
  }

  #takeReport(report: StandbyReport): StandbyReply {
    const nowMs = this.clock.monotonicMs();
    if (!standbyReportSchema.safeParse(report).success) this.checker.fail(`a bad report: ${JSON.stringify(report)}`);
    if (report.claim >= (this.report?.claim ?? 0) || nowMs - this.#reportedMs >= CLAIM_MS) {
      this.report = report;
      this.#reportedMs = nowMs;
      this.isSourceKnown ||= report.source !== undefined;
      if (this.promoted === undefined && report.promoted !== undefined) {
        this.promoted = report.promoted;
        this.checker.checkPromotion(report.promoted);
      }
    }
    return {
      epoch: 1,
      ...(this.isSourceKnown && { tableId: 1, source: this.source.description }),
      spec: { ...this.spec },
      check: this.check,
      activeClaim: this.report?.claim ?? 0,
      isPromoted: this.promoted !== undefined,
    };
  }

  /**
   * Wraps a slot or a `CopyStager` in a proxy that adds network delay and loss to each call.
   * @param clock the clock of the calling process.
   */
  #link<T extends object>(target: T, clock: Clock, onCall: (method: string) => void): T {
    const travel = async (travelClock: Clock): Promise<void> => {
      await delay(travelClock, 1 + this.random.nextBelow(15));
      if (this.random.nextFloat() < this.lossRate) throw new OperatingError("NotLeading", "the link broke");
    };
    const call = async (method: string, args: unknown[]): Promise<unknown> => {
      onCall(method);
      try {
        await travel(this.clock);
        const result = await Reflect.apply(Reflect.get(target, method) as () => Promise<object>, target, args);
        return method === "stageCopy" ? this.#link(result, clock, onCall) : result;
      } finally {
        await travel(clock);
      }
    };
    return new Proxy(target, {
      get: (_, method: string) => (method in target ? (...args: unknown[]) => call(method, args) : undefined),
    });
  }
}
