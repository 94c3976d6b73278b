/**
 * The import's side of `pika import finish`. One round is: a barrier, an empty backlog, the final steps, and a last barrier
 * that brings no write.
 */

import { delay } from "../../../node/base/clock.ts";
import { checkNone, type Verdict } from "../../../node/meta/safety/verdict.ts";
import { formatKeys, formatNumber, quote } from "../../../operator/redis/writer/progress.ts";
import { fromName, type KeyName, toName } from "./core/key-name.ts";
import type { Follower, FollowerDeps } from "./follower.ts";
import type { FinalOutcome } from "./ports.ts";
import { type Shapes, SourceWrites } from "./source-writes.ts";

export type CutoverResult =
  /** The import ends. `finalSteps` covers functions, consumer groups, evictions and the comparison of recent keys. */
  | { readonly kind: "finished"; readonly verdict: Verdict<"keys" | "scans" | "databases" | "finalSteps" | "writers"> }
  /** The import keeps following. */
  | { readonly kind: "refused"; readonly reason: string };

export interface CutoverDeps extends Omit<FollowerDeps, "output" | "fail"> {
  readonly follower: Follower;
  /** Gets a line for each step. */
  readonly report: (text: string) => void;
}

/** The source must be without writes for at least this long. */
export const QUIET_MS = 500;
const POLL_MS = 5;
const FEED_PATIENCE_MS = 30_000;
const MAX_ROUNDS = 5;
/** How often the keys that the final steps find different are copied again. */
const MAX_REPAIRS = 4;
const NAMED_WRITES = 10;
const NAMED_LOSSES = 20;

export class Cutover {
  readonly #deps: CutoverDeps;
  readonly #writes: SourceWrites;
  #hasFinalPass = false;

  /** @param deps its signal also aborts when the user gives up, and the import then keeps following. */
  constructor(deps: CutoverDeps) {
    this.#deps = deps;
    this.#writes = new SourceWrites(deps);
  }

  async run(): Promise<CutoverResult> {
    const { follower, feed, report } = this.#deps;
    for (let round = 0; round < MAX_ROUNDS; round++) {
      if (follower.needsPass) report("a full pass is under way, and finish waits for its end");
      await this.#waitUntil(() => !follower.needsPass);
      const result = await this.#runHurried();
      if (result === undefined) continue;
      const reason = feed.finalPassReason;
      if (result.kind === "refused" || reason === undefined || this.#hasFinalPass) return result;
      follower.requestPass({ reason });
      this.#hasFinalPass = true;
    }
    return { kind: "refused", reason: "each full pass was followed by the need for another (see the import's output)" };
  }

  async #runHurried(): Promise<CutoverResult | undefined> {
    const { follower } = this.#deps;
    follower.isHurried = true;
    try {
      return await follower.exclusively(() => this.#runRound());
    } finally {
      follower.isHurried = false;
      follower.hold = undefined;
      this.#writes.release();
    }
  }

  /** Undefined if a full pass has become necessary. */
  async #runRound(): Promise<CutoverResult | undefined> {
    const { clock, follower, keyspaces, steps, patience, report, signal } = this.#deps;
    const silent = await this.#passBarrier();
    if (silent !== undefined) return silent;
    const quietUntilMs = clock.monotonicMs() + QUIET_MS;
    // The final pass may have missed a write that was made while it ran.
    if (!this.#hasFinalPass) this.#writes.beginCounting();
    follower.hold = (name) => this.#writes.hold(name);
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
      // A key that has failed is known to differ.
      const differing = outcome.differing.filter(({ key, database }) => !reasons.has(toName(key, database)));
      follower.apply({ ...outcome, differing });
      const busy = (outcome.busyKeys ?? []).map(({ key, database }) => toName(key, database));
      if (busy.length > 0) return refuseWrites(busy);
      if (differing.length === 0 || repairs === MAX_REPAIRS) break;
    }
    await delay(clock, Math.max(0, quietUntilMs - clock.monotonicMs()), signal);
    const lateSilent = await this.#passBarrier();
    if (lateSilent !== undefined) return lateSilent;
    await follower.discoverDatabases();
    const late = (await this.#settle()) ?? (await this.#watchRepeated());
    if (late !== undefined) return late;
    await this.#drain();
    if (follower.needsPass) return undefined;
    const { changeCount } = this.#writes;
    if (changeCount > 0) {
      return {
        kind: "refused",
        reason: `the source still takes writes: it has counted ${formatNumber(changeCount)} changes`,
      };
    }
    const verdict = {
      keys: checkNone(this.#listFailedKeys(outcome)),
      scans: checkNone(follower.gaps),
      databases: checkNone(keyspaces.losses),
      finalSteps: checkNone(outcome.losses),
      writers: this.#writes.conclude(),
    };
    return { kind: "finished", verdict };
  }

  /** Watches the keys that were announced more than once for another quiet time. */
  async #watchRepeated(): Promise<CutoverResult | undefined> {
    const { clock, signal } = this.#deps;
    const shapes = await this.#writes.readRepeated();
    if (shapes.size === 0) return undefined;
    // Announcements up to this barrier may be of expiries that the shapes already show.
    const early = (await this.#passBarrier()) ?? (await this.#settle());
    if (early !== undefined) return early;
    await delay(clock, QUIET_MS, signal);
    return (await this.#passBarrier()) ?? (await this.#settle(shapes));
  }

  /** Refuses if the feed does not work for too long. */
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

  /** Empties the backlog, and then refuses if a held name stands for a write. */
  async #settle(earlier?: Shapes): Promise<CutoverResult | undefined> {
    await this.#drain();
    const written = this.#deps.follower.needsPass ? [] : await this.#writes.examine(earlier);
    return written.length > 0 ? refuseWrites(written) : undefined;
  }

  #drain(): Promise<void> {
    const { follower } = this.#deps;
    return this.#waitUntil(() => follower.backlog.isIdle || follower.needsPass);
  }

  #listFailedKeys({ differing }: FinalOutcome): string[] {
    const { follower } = this.#deps;
    const { reasons, unnamedCount } = follower.sync.failures;
    const stillDiffering = "it differs in the target although it was copied again";
    const failed = new Map(differing.map(({ key, database }) => [toName(key, database), stillDiffering]));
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

function refuseWrites(names: readonly KeyName[]): CutoverResult {
  const named = names.slice(0, NAMED_WRITES).map(describeName).join(", ");
  const reason = `the source still takes writes: ${named}${names.length > NAMED_WRITES ? " and more" : ""}`;
  return { kind: "refused", reason };
}

export function describeName(name: KeyName): string {
  const { key, database } = fromName(name);
  return `${quote(key)}${database === 0 ? "" : ` in database ${database}`}`;
}
