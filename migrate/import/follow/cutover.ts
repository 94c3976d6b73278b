/**
 * Carries out `pika import finish` inside the running import. Each attempt, or *round*, has four steps:
 * 1. Wait until all of the source's change notifications have arrived. Such a wait is called a *barrier*.
 * 2. Copy the keys that are still queued.
 * 3. Run the *final steps*, which copy consumer groups and functions, and compare a sample of the keys.
 * 4. Wait for another barrier, and check that no client has written to the source meanwhile.
 *
 * If the key counts or the sample differ for no known reason, any key may differ. All keys are then copied again.
 */

import { delay } from "../../../node/base/clock.ts";
import {
  type Check,
  type CopyVerdict,
  checkNone,
  isComplete,
  notMade,
  PASSED,
} from "../../../node/meta/safety/verdict.ts";
import { formatKeys } from "../../../operator/redis/writer/progress.ts";
import { describeUnchecked } from "../import-steps.ts";
import { describeName, type KeyName, toName } from "./core/key-name.ts";
import type { Follower, FollowerDeps } from "./follower.ts";
import { awaitCounts, compareCounts, compareNames, HIDDEN_EVICTIONS } from "./key-census.ts";
import type { FinalOutcome } from "./ports.ts";
import { type Shapes, SourceWrites } from "./source-writes.ts";

export type CutoverResult =
  /**
   * The import has finished, and `verdict` has the result of each check.
   * The check `finalSteps` covers functions, consumer groups, evictions, and the comparison of sampled keys.
   */
  | {
      readonly kind: "finished";
      readonly verdict: CopyVerdict<
        "keys" | "scans" | "databases" | "survey" | "memberExpiries" | "finalSteps" | "census" | "writers"
      >;
    }
  /** The import cannot finish now, and keeps copying changes. */
  | { readonly kind: "refused"; readonly reason: string };

export interface CutoverDeps extends Omit<FollowerDeps, "output" | "fail"> {
  readonly follower: Follower;
  /** Prints a progress line for each step. */
  readonly report: (text: string) => void;
}

/** `pika import finish` succeeds only after it has seen no write to the source for at least this long. */
export const QUIET_MS = 500;
const POLL_MS = 5;
const FEED_PATIENCE_MS = 30_000;
const MAX_ROUNDS = 5;
/** If the checks of `pika import finish` find keys that differ, it copies them and checks again, at most this many times in a row. */
const MAX_REPAIRS = 4;
const NAMED_WRITES = 10;
const NAMED_LOSSES = 20;

export class Cutover {
  readonly #deps: CutoverDeps;
  readonly #writes: SourceWrites;
  #hasFinalPass = false;
  /** Whether the source's leaders changed during the last round. */
  #hasLeaderChanged = false;

  /** @param deps `deps.signal` also aborts when the user cancels `finish`. The import then keeps following. */
  constructor(deps: CutoverDeps) {
    this.#deps = deps;
    this.#writes = new SourceWrites(deps);
  }

  async run(): Promise<CutoverResult> {
    const { follower, feed, report } = this.#deps;
    for (let round = 0; round < MAX_ROUNDS; round++) {
      if (follower.needsPass) report("a full pass is under way, and finish waits for its end");
      await this.#waitUntil(() => !follower.needsPass);
      const result = await this.#runWithoutDelays();
      if (result === undefined) continue;
      if (result.kind === "refused") return result;
      // Ignore unexplained differences if the target has evicted keys. Another full pass would only cause more evictions.
      const suspicion = follower.eviction === undefined ? follower.suspicion : undefined;
      const reason = suspicion ?? feed.finalPassReason;
      if (reason === undefined) return result;
      if (this.#hasFinalPass) {
        if (suspicion === undefined || !isComplete(result.verdict)) return result;
        return { kind: "refused", reason: `${suspicion} after a full pass: stop the target's other clients` };
      }
      if (suspicion !== undefined) report(`${suspicion}, so all keys are copied again`);
      follower.requestPass({ reason });
      this.#hasFinalPass = true;
    }
    if (this.#hasLeaderChanged)
      return { kind: "refused", reason: "the source's leaders keep changing: finish again when they are stable" };
    const hint = this.#deps.steps.mayMissEvictions
      ? "the target may be full, and hides its evictions: allow INFO stats there"
      : "see the import's output";
    return { kind: "refused", reason: `each full pass was followed by the need for another (${hint})` };
  }

  async #runWithoutDelays(): Promise<CutoverResult | undefined> {
    const { follower } = this.#deps;
    follower.skipsDelays = true;
    try {
      return await follower.exclusively(() => this.#runRound());
    } finally {
      follower.skipsDelays = false;
      follower.hold = undefined;
      this.#writes.release();
    }
  }

  /** Makes one attempt to finish the import. Returns undefined if another attempt is needed, usually after a full pass. */
  async #runRound(): Promise<CutoverResult | undefined> {
    const { clock, follower, feed, keyspaces, steps, patience, report, signal } = this.#deps;
    this.#hasLeaderChanged = false;
    const down = feed.problem === undefined ? undefined : await this.#passBarrier();
    if (down !== undefined) return down;
    await this.#writes.beginRound();
    const silent = await this.#passBarrier();
    if (silent !== undefined) return silent;
    const { revertCount } = follower;
    const quietUntilMs = clock.monotonicMs() + QUIET_MS;
    follower.hold = (name) => this.#writes.hold(name);
    // Start counting the source's writes from here. There is one exception: all keys were just copied again because the feed can
    // miss writes. It may then have missed a write during that copy too, so keep counting from before the copy.
    if (!this.#hasFinalPass || feed.finalPassReason === undefined) await this.#writes.beginCounting();
    for (const name of [...follower.sync.failures.reasons.keys()]) follower.add(name);
    report(`copying the last changes: ${formatKeys(follower.backlog.waitingCount)}`);
    let outcome: FinalOutcome;
    for (let repairs = 0; ; repairs++) {
      const early = await this.#settle();
      if (early !== undefined || follower.needsPass) return early;
      if (repairs === 0) report("copying functions and consumer groups, and checking the target");
      await this.#drain();
      await follower.sync.removeStale();
      outcome = await patience.insist(() => steps.run());
      const { reasons } = follower.sync.failures;
      // Leave out the keys whose copy failed. They are already known to differ.
      const hasNotFailed = ({ key, database }: FinalOutcome["differing"][number]) =>
        !reasons.has(toName(key, database));
      const differing = outcome.differing.filter(hasNotFailed);
      const unequal = (outcome.unequal ?? []).filter(hasNotFailed).map(({ key, database }) => toName(key, database));
      follower.apply({ ...outcome, differing });
      const busy = (outcome.busyKeys ?? []).map(({ key, database }) => toName(key, database));
      if (busy.length > 0) return refuseWrites(busy);
      const unjudged = await this.#repairSample(unequal);
      if (unjudged !== undefined) return unjudged;
      if (differing.length + unequal.length === 0 || repairs === MAX_REPAIRS) break;
    }
    if (follower.needsPass) return undefined;
    const { census, mismatch } = await this.#takeCensus();
    const foreign = await patience.insist(() => keyspaces.findForeignDatabases());
    await delay(clock, Math.max(0, quietUntilMs - clock.monotonicMs()), signal);
    const lateSilent = await this.#passBarrier();
    if (lateSilent !== undefined) return lateSilent;
    await follower.discoverDatabases();
    const late = (await this.#settle()) ?? (await this.#watchRepeated());
    if (late !== undefined) return late;
    const counted = await this.#writes.findCounted();
    await this.#drain();
    if (follower.needsPass) return undefined;
    // A new leader may lack writes that this round has checked, and its log cannot be compared with the round's first reading.
    this.#hasLeaderChanged = follower.revertCount !== revertCount;
    if (this.#hasLeaderChanged) {
      report("a leader of the source has changed, so the checks are repeated");
      return undefined;
    }
    if (counted !== undefined) return { kind: "refused", reason: `the source still takes writes: ${counted}` };
    follower.suspicion ??= mismatch;
    const verdict = {
      keys: checkNone(this.#listFailedKeys(outcome)),
      scans: checkNone(follower.gaps),
      databases: checkNone([...keyspaces.losses, ...foreign.map(describeForeign)]),
      survey: keyspaces.unchecked.length === 0 ? PASSED : notMade(describeUnchecked("source", keyspaces.unchecked)),
      memberExpiries: keyspaces.memberExpiries,
      finalSteps: checkNone(outcome.losses.concat(follower.eviction ?? [])),
      census,
      writers: this.#writes.conclude(),
    };
    return { kind: "finished", verdict };
  }

  /**
   * Queues the sampled keys that differ in the target, so that they are copied again.
   * If the source never reported one of them as changed, other keys may differ too. That is recorded in `follower.suspicion`.
   */
  async #repairSample(unequal: readonly KeyName[]): Promise<CutoverResult | undefined> {
    const { follower } = this.#deps;
    const silent = unequal.length === 0 ? undefined : await this.#passBarrier();
    if (silent !== undefined) return silent;
    const unexplained = unequal.find((name) => !this.#writes.isHeld(name));
    if (unexplained !== undefined) follower.suspicion ??= `${describeName(unexplained)} differs in the target`;
    for (const name of unequal) follower.add(name);
    return undefined;
  }

  /**
   * Checks that source and target have the same keys, first by comparing their key counts.
   * If the counts differ, it returns a `mismatch`, and the caller copies all keys once more (the final pass).
   * If they still differ after that pass, it looks up every key by name, because counts can mislead.
   * Unless other writers of the target are ruled out, it also compares every value.
   */
  async #takeCensus(): Promise<{ readonly census: Check; readonly mismatch?: string | undefined }> {
    const { follower, feed, keyspaces, steps, patience, report } = this.#deps;
    // Skip the check if the target has evicted keys, or if SCAN had to skip damaged data.
    // In both cases, the import already reports that an unknown number of keys is missing.
    if (follower.eviction !== undefined || follower.gaps.length > 0) return { census: PASSED };
    const deps = { ...this.#deps, failures: follower.sync.failures };
    const isPassCertain = !this.#hasFinalPass && (follower.suspicion ?? feed.finalPassReason) !== undefined;
    if (!isPassCertain) await awaitCounts(deps, report);
    const counts = await compareCounts(deps);
    const mismatch = counts?.mismatch;
    const isPassDue = isPassCertain || (!this.#hasFinalPass && mismatch !== undefined);
    if (isPassDue) return { census: PASSED, mismatch };
    const otherWriters = await patience.insist(() => keyspaces.findOtherWriters());
    const reason = mismatch ?? counts?.missingCount ?? (steps.mayMissEvictions ? HIDDEN_EVICTIONS : undefined);
    if (reason === undefined && otherWriters === undefined) return { census: PASSED };
    if (reason !== undefined) report(`${reason}, so each key is looked up`);
    if (otherWriters !== undefined) report(`${otherWriters}, so each value is compared`);
    const census = await compareNames({ ...deps, comparesValues: otherWriters !== undefined });
    // Treat a difference like unequal counts, and copy all keys once more. That is futile if only evictions can explain it.
    const isRepairable = counts !== undefined || otherWriters !== undefined;
    const needsPass = isRepairable && !this.#hasFinalPass && census !== PASSED;
    return { census, mismatch: needsPass ? "the ends may have different keys or values" : undefined };
  }

  /**
   * If the source has reported some keys as changed more than once, watches them for another QUIET_MS.
   * Returns a refusal if a client writes one of them.
   */
  async #watchRepeated(): Promise<CutoverResult | undefined> {
    const { clock, signal } = this.#deps;
    const shapes = await this.#writes.readRepeated();
    if (shapes.size === 0) return undefined;
    // First process the notifications that are already under way, without comparing against `shapes`.
    // They may be for expiries from before `shapes` was read, and the comparison would mistake those for writes.
    const early = (await this.#passBarrier()) ?? (await this.#settle());
    if (early !== undefined) return early;
    await delay(clock, QUIET_MS, signal);
    return (await this.#passBarrier()) ?? (await this.#settle(shapes));
  }

  /**
   * Waits until the notifications for all of the source's changes so far have arrived.
   * Returns a refusal if the change feed is still broken after FEED_PATIENCE_MS.
   */
  async #passBarrier(): Promise<CutoverResult | undefined> {
    const { clock, feed } = this.#deps;
    const endMs = clock.monotonicMs() + FEED_PATIENCE_MS;
    const barrier = feed.barrier();
    let isSettled = false;
    void Promise.allSettled([barrier]).then(() => {
      isSettled = true;
    });
    await this.#waitUntil(() => isSettled || (clock.monotonicMs() > endMs && feed.problem !== undefined));
    if (!isSettled) return { kind: "refused", reason: `the changes of the source cannot be followed: ${feed.problem}` };
    await barrier;
    return undefined;
  }

  /**
   * Waits until all queued keys are copied. Then examines the keys that the source has reported as changed meanwhile.
   * Returns a refusal if one of them was written by a client, and did not just expire.
   */
  async #settle(earlier?: Shapes): Promise<CutoverResult | undefined> {
    await this.#drain();
    const written = this.#deps.follower.needsPass ? [] : await this.#writes.examine(earlier);
    return written.length > 0 ? refuseWrites(written) : undefined;
  }

  #drain(): Promise<void> {
    const { follower } = this.#deps;
    return this.#waitUntil(() => follower.backlog.isIdle || follower.needsPass);
  }

  #listFailedKeys({ differing, unequal = [] }: FinalOutcome): string[] {
    const { follower } = this.#deps;
    const { reasons, unnamedCount } = follower.sync.failures;
    const stillDiffering = "it differs in the target although it was copied again";
    const failed = new Map(
      [...differing, ...unequal].map(({ key, database }) => [toName(key, database), stillDiffering]),
    );
    for (const [name, reason] of reasons) failed.set(name, reason);
    const lines = [...failed].slice(0, NAMED_LOSSES).map(([name, reason]) => `${describeName(name)}: ${reason}`);
    const moreCount = failed.size - lines.length + unnamedCount;
    if (moreCount > 0) lines.push(`${unnamedCount > 0 ? "up to " : ""}${formatKeys(moreCount)} more`);
    if (unnamedCount > 0)
      lines.push("the current values of some of those keys, of which the target may have older ones");
    return lines;
  }

  async #waitUntil(isDone: () => boolean): Promise<void> {
    const { clock, signal } = this.#deps;
    signal.throwIfAborted();
    while (!isDone()) await delay(clock, POLL_MS, signal);
  }
}

function describeForeign(database: number): string {
  return `the absence of the keys in database ${database} of the target: another client has written them, and they were left alone`;
}

function refuseWrites(names: readonly KeyName[]): CutoverResult {
  const named = names.slice(0, NAMED_WRITES).map(describeName).join(", ");
  const reason = `the source still takes writes: ${named}${names.length > NAMED_WRITES ? " and more" : ""}`;
  return { kind: "refused", reason };
}
