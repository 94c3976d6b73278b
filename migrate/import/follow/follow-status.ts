/**
 * The status output of `pika import --follow`. It shows the progress of the copy, the number of changed keys that are waiting,
 * and an estimate of how long writes must stop for `pika import finish`.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { quoteWord } from "../../../node/base/text/quote-word.ts";
import type { Printer } from "../../../operator/redis/patience.ts";
import { formatKeys, formatNumber, Progress } from "../../../operator/redis/writer/progress.ts";
import { describeName, type KeyName } from "./core/key-name.ts";
import { QUIET_MS } from "./cutover.ts";
import type { Follower } from "./follower.ts";
import { HIDDEN_EVICTIONS } from "./key-census.ts";
import type { Keyspaces } from "./keyspaces.ts";
import type { ChangeFeed, FinalSteps } from "./ports.ts";

interface StatusDeps {
  readonly clock: Clock;
  readonly output: Printer;
  readonly follower: Follower;
  readonly feed: Pick<ChangeFeed, "problem" | "finalPassReason" | "silentWriteReason">;
  readonly keyspaces: Pick<Keyspaces, "losses">;
  readonly steps: Pick<FinalSteps, "expectedMs" | "mayMissEvictions">;
  /** A message for the user, set if the source or the target reports no key count. */
  readonly missingCount?: string | undefined;
  /** The number of keys in the source, as last seen. */
  readonly countKeys: () => number;
  /** The value of `--state-file`, as the user gave it. */
  readonly stateFile?: string | undefined;
}

/**
 * The import prints "in sync" once the queued keys could be copied within this time.
 * Large keys are ignored, because their copies are delayed on purpose.
 */
const IN_SYNC_MS = 1000;
/** The decay factor of the copy rate's moving average, applied at each status update. */
const DECAY = 0.8;
/** The output names at most this many large or failed keys, each once. */
const MAX_NAMED_KEYS = 40;

export class FollowStatus {
  readonly #deps: StatusDeps;
  readonly #progress: Progress;
  readonly #named = new Set<string>();
  readonly #saidLosses = new Set<string>();
  #seen = { keyCount: 0, busyMs: 0 };
  #recent = { keyCount: 0, busyMs: 0 };
  #syncedPassCount = 0;
  #hasWarnedOfPass = false;
  #hasWarnedOfLookup = false;
  #hasSaidEviction = false;

  constructor(deps: StatusDeps) {
    this.#deps = deps;
    const { follower, countKeys } = deps;
    this.#progress = new Progress(deps.clock, () => ({
      phase: `${follower.pass?.side === "target" ? "looking for extra keys" : "copying"} (pass ${follower.passCount})`,
      unit: "keys",
      done: follower.pass?.doneCount ?? 0,
      total: countKeys(),
      bytes: follower.sync.totals.sentBytes,
      details: [`${formatNumber(follower.backlog.waitingCount)} changed keys waiting`],
    }));
  }

  /** Prints any new warnings and notices, and returns the current status line. */
  update(): string {
    const { follower, feed, steps, output, stateFile } = this.#deps;
    const { waitingCount, delayed } = follower.backlog;
    const { reasons, unnamedCount } = follower.sync.failures;
    const msPerKey = this.#measureMsPerKey();
    for (const { name, sizeBytes } of delayed) {
      this.#nameOnce("large key", name, `${formatBytes(sizeBytes)}, changes often and is copied less often`);
    }
    for (const [name, reason] of reasons) {
      if (!follower.backlog.isWaiting(name) && !this.#nameOnce("cannot copy", name, reason)) break;
    }
    this.#sayLosses();
    if (feed.problem !== undefined) return `waiting for the source: ${feed.problem}`;
    if (follower.needsPass) return this.#progress.describe();
    const backlogMs = (waitingCount - delayed.length) * msPerKey;
    if (backlogMs < IN_SYNC_MS && this.#syncedPassCount !== follower.passCount) {
      this.#syncedPassCount = follower.passCount;
      const flag = stateFile === undefined ? "" : ` --state-file ${quoteWord(stateFile)}`;
      output.line(`in sync: stop the writes to the source, then run: pika import finish${flag}`);
    }
    const { finalPassReason } = feed;
    if (finalPassReason !== undefined && !this.#hasWarnedOfPass) {
      this.#hasWarnedOfPass = true;
      output.line(`finish will need a full pass: ${finalPassReason}`);
    }
    const lookupReason = this.#deps.missingCount ?? (steps.mayMissEvictions ? HIDDEN_EVICTIONS : follower.otherWriters);
    if (lookupReason !== undefined && !this.#hasWarnedOfLookup) {
      this.#hasWarnedOfLookup = true;
      output.line(`finish will look up every key: ${lookupReason}`);
    }
    // Looking up every key scans both source and target, so it takes about as long as a full pass.
    const lookupMs = lookupReason === undefined ? 0 : follower.expectedPassMs;
    const largeMs = delayed.reduce((sum, { durationMs }) => sum + durationMs, 0);
    const roundMs = Math.max(QUIET_MS, backlogMs + largeMs + steps.expectedMs);
    const pauseMs = lookupMs + (finalPassReason === undefined ? roundMs : 2 * roundMs + follower.expectedPassMs);
    const parts = [`${formatNumber(waitingCount)} changed keys waiting`];
    if (delayed.length > 0) parts.push(`${formatNumber(delayed.length)} of them large`);
    if (reasons.size + unnamedCount > 0) parts.push(`${formatKeys(reasons.size + unnamedCount)} failed`);
    return `following: ${parts.join(", ")}, expected pause ${(pauseMs / 1000).toFixed(1)} s`;
  }

  /**
   * Prints a warning as soon as some data is known to be impossible to copy.
   * The user should see that before stopping the application's writes for `pika import finish`.
   */
  #sayLosses(): void {
    const { follower, feed, keyspaces, output } = this.#deps;
    const lines = [...keyspaces.losses, ...follower.gaps, ...follower.losses].map((loss) => `not copied: ${loss}`);
    if (feed.silentWriteReason)
      lines.push(`finish may not see whether the writes have stopped: ${feed.silentWriteReason}`);
    for (const line of lines) {
      if (this.#saidLosses.has(line) || this.#saidLosses.size >= MAX_NAMED_KEYS) continue;
      this.#saidLosses.add(line);
      output.line(line);
    }
    // Print the eviction line only once. It contains a growing count, so `#saidLosses` would not recognize it.
    if (follower.eviction === undefined || this.#hasSaidEviction) return;
    this.#hasSaidEviction = true;
    output.line(`not copied: ${follower.eviction}`);
  }

  #measureMsPerKey(): number {
    const { keyCount, busyMs } = this.#deps.follower.work;
    const seen = this.#seen;
    if (keyCount > seen.keyCount) {
      this.#recent = {
        keyCount: DECAY * this.#recent.keyCount + keyCount - seen.keyCount,
        busyMs: DECAY * this.#recent.busyMs + busyMs - seen.busyMs,
      };
      this.#seen = { keyCount, busyMs };
    }
    return this.#recent.busyMs / Math.max(1, this.#recent.keyCount);
  }

  /** Prints a line about a key, unless it was printed before. Returns false once MAX_NAMED_KEYS is reached. */
  #nameOnce(what: string, name: KeyName, detail: string): boolean {
    const subject = `${what} ${describeName(name)}`;
    if (this.#named.size >= MAX_NAMED_KEYS) return false;
    if (!this.#named.has(subject)) this.#deps.output.line(`${subject}: ${detail}`);
    this.#named.add(subject);
    return true;
  }
}
