/**
 * Keeps the target in sync with the source during `pika import --follow`. It copies each key that the change feed reports.
 * Whenever changes were missed, it also copies all keys again (a full pass). Both run concurrently, and share one Backlog.
 *
 * Invariant: no difference is forgotten. Every key that differs is in one of these states:
 * - queued or being copied;
 * - held back for examination by `pika import finish`;
 * - recorded as failed;
 * - not yet reached by a full pass;
 * - still to be reported by the change feed or by FinalSteps.
 */

import { type Clock, delay } from "../../../node/base/clock.ts";
import type { OperatingError } from "../../../node/base/errors.ts";
import { SerialQueue } from "../../../node/base/serial-queue.ts";
import type { Printer } from "../../../operator/redis/patience.ts";
import { formatKeys } from "../../../operator/redis/writer/progress.ts";
import { isWorkKey } from "../../../operator/redis/writer/work-keys.ts";
import { Backlog } from "./core/backlog.ts";
import { fromName, type KeyName, toName } from "./core/key-name.ts";
import { FullPass, type PassRequest } from "./full-pass.ts";
import { KeySync } from "./key-sync.ts";
import type { Keyspaces } from "./keyspaces.ts";
import type { ChangeFeed, FeedListener, FinalOutcome, FinalSteps } from "./ports.ts";
import type { SharedPatience } from "./shared-patience.ts";

export interface FollowerOptions {
  /** The memory limit for the names of changed keys. */
  readonly maxBacklogBytes: number;
}

export interface FollowerDeps {
  readonly clock: Clock;
  readonly output: Printer;
  readonly keyspaces: Keyspaces;
  readonly feed: ChangeFeed;
  readonly steps: FinalSteps;
  readonly patience: SharedPatience;
  /** Aborts when the import ends. */
  readonly signal: AbortSignal;
  /** Ends the import at once. */
  readonly fail: (error: unknown) => void;
}

const MAX_CHANGES_IN_FLIGHT = 1000;
/** Changes are batched for this long. That saves round trips, and keeps a hot key from being copied continuously. */
const GATHER_MS = 20;
const SHORT_GATHER_MS = 2;
const MAINTAIN_MS = 1000;
/** The target is checked for other writers at every so many maintenances, because the check briefly holds back the copies. */
const MAINTENANCES_PER_TALLY = 10;
/** The approximate factor by which a full pass takes longer if it also scans the target. */
const WITH_TARGET_SCAN = 1.5;

export class Follower implements FeedListener {
  readonly backlog: Backlog;
  readonly sync: KeySync;
  /** The pass that is running. */
  pass: FullPass | undefined;
  passCount = 0;
  /** The number of calls of `onRevertedKeys`. `pika import finish` repeats its checks if this grows while they run. */
  revertCount = 0;
  /** The number of keys that the import has deleted from the target, because the source does not have them. */
  extraCount = 0;
  /** How long a pass over all databases would take, judging by the last one. */
  expectedPassMs = 0;
  /** Messages about damaged data that SCAN could not list. A new pass over all databases clears them. */
  gaps: readonly string[] = [];
  /** Messages about data other than keys that is already known to be impossible to copy, such as a refused function library. */
  losses: readonly string[] = [];
  /** A message for the user, set once the target has evicted keys. */
  eviction: string | undefined;
  /** Why other clients may have written to the target since the last full pass began. It serves only the status. */
  otherWriters: string | undefined;
  /**
   * A message, set if `pika import finish` has found a difference that no reported change explains.
   * All keys must then be copied again.
   * It is cleared only when that copy begins, so it survives a failed or cancelled `finish`.
   */
  suspicion: string | undefined;
  /**
   * Counters for estimating the copy rate: the number of changed keys that were synced, and the time during which at least one
   * was in flight.
   */
  readonly work = { keyCount: 0, busyMs: 0 };
  /** True while `pika import finish` is copying the last changes. Large keys are then copied without their usual delay. */
  skipsDelays = false;
  /** Whether any change notification has named a key but not its database, as those of CLIENT TRACKING do. */
  hasOmittedDatabase = false;
  /**
   * While this callback is set, changed keys are passed to it instead of being queued for copying.
   * `pika import finish` sets it, to examine whether clients are still writing.
   */
  hold: ((name: KeyName) => void) | undefined;
  readonly #deps: FollowerDeps;
  #nextPass: PassRequest | undefined;
  #resetCount = 0;
  #changesInFlight = 0;
  #isStopped = false;
  readonly #exclusive = new SerialQueue();

  constructor(options: FollowerOptions, deps: FollowerDeps) {
    this.#deps = deps;
    this.backlog = new Backlog(options.maxBacklogBytes);
    this.sync = new KeySync({
      ...deps,
      backlog: this.backlog,
      observer: deps.steps,
      checkAbsence: (isMissing) => this.#checkAbsence(isMissing),
      postpone: (name) => this.add(name),
    });
  }

  /** Whether a full pass is running or due. */
  get needsPass(): boolean {
    return this.pass !== undefined || this.#nextPass !== undefined;
  }

  /**
   * Starts the first full pass, and keeps copying changed keys until `stop` is called or the signal aborts.
   * Start the change feed before calling this.
   */
  start(first: PassRequest): void {
    this.requestPass(first);
    for (const loop of [this.#runPasses(), this.#copyChanges(), this.#maintain()]) loop.catch(this.#deps.fail);
  }

  /**
   * Starts no further copy, pass or maintenance, because each can create work keys in the target.
   * Call it as soon as `pika import finish` has its verdict. None of them is running at that moment.
   */
  stop(): void {
    this.#isStopped = true;
  }

  onKeys(keys: readonly Buffer[], sourceDatabase: number | undefined): void {
    if (sourceDatabase === undefined) this.hasOmittedDatabase = true;
    for (const name of this.#listNames(keys, sourceDatabase)) {
      if (this.hold === undefined) this.add(name);
      else this.hold(name);
    }
  }

  onRevertedKeys(keys: readonly Buffer[], sourceDatabase: number | undefined): void {
    this.revertCount++;
    for (const name of this.#listNames(keys, sourceDatabase)) this.add(name);
  }

  onReset(reason: string): void {
    this.#resetCount++;
    this.requestPass({ reason });
  }

  onFailure(error: OperatingError): void {
    this.#deps.fail(error);
  }

  add(name: KeyName): void {
    if (!this.backlog.add(name)) this.requestPass({ reason: "keys changed faster than they could be copied" });
  }

  requestPass(request: PassRequest): void {
    const earlier = this.#nextPass;
    if (earlier === undefined) this.#nextPass = request;
    else {
      const databases = earlier.databases && request.databases && [...earlier.databases, ...request.databases];
      this.#nextPass = { reason: earlier.databases === undefined ? earlier.reason : request.reason, databases };
    }
    if (this.pass !== undefined && request.databases === undefined) this.pass.isAbandoned = true;
  }

  /**
   * Acts on the result of checking the target: queues the keys that differ,
   * requests a full pass if needed, and records evictions.
   */
  apply({ differing, resetReason, eviction }: FinalOutcome): void {
    this.eviction = eviction ?? this.eviction;
    for (const { key, database } of differing) this.add(toName(key, database));
    if (resetReason !== undefined) this.requestPass({ reason: resetReason });
  }

  /** Schedules a full pass for the source's newly used databases. Call it only within `exclusively`. */
  async discoverDatabases(): Promise<void> {
    const { keyspaces, patience } = this.#deps;
    const databases = await patience.insist(() => keyspaces.discover());
    if (databases.length > 0)
      this.requestPass({ reason: `the source uses database ${databases.join(", ")}`, databases });
  }

  /**
   * Runs `work` under the lock that keeps `pika import finish`
   * and the periodic maintenance from using FinalSteps at the same time.
   */
  exclusively<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#exclusive.run(work);
  }

  #listNames(keys: readonly Buffer[], sourceDatabase: number | undefined): KeyName[] {
    // Skip work keys. The source has some if it is the target of another import.
    const copied = keys.filter((key) => !isWorkKey(key.toString("latin1")));
    const databases = this.#deps.keyspaces.affectedBy(sourceDatabase);
    return databases.flatMap((database) => copied.map((key) => toName(key, database)));
  }

  async #runPasses(): Promise<void> {
    const { clock, output, keyspaces, patience, signal } = this.#deps;
    while (!this.#isStopped) {
      const request = this.#nextPass;
      if (request === undefined) {
        await delay(clock, GATHER_MS, signal);
        continue;
      }
      const pass = new FullPass(request, { ...this.#deps, sync: (key, database) => this.#syncListed(key, database) });
      this.pass = pass;
      this.#nextPass = undefined;
      if (request.databases === undefined) {
        this.sync.failures.unnamedCount = 0;
        this.gaps = [];
        this.suspicion = undefined;
        this.otherWriters = undefined;
      }
      output.line(`full pass ${++this.passCount}: ${request.reason}`);
      // This pass undoes all that other clients have written to the target so far.
      if (request.databases === undefined && !request.skipsTarget)
        await patience.insist(() => keyspaces.watchWriters());
      const startMs = clock.monotonicMs();
      const count = await pass.run();
      signal.throwIfAborted();
      this.gaps = [...this.gaps, ...pass.gaps];
      this.pass = undefined;
      this.extraCount += pass.extraCount;
      if (pass.extraCount > 0) output.line(`deleted ${formatKeys(pass.extraCount)} that only the target had`);
      if (pass.isAbandoned) continue;
      output.line(`full pass ${this.passCount} done: copied ${formatKeys(count)}`);
      const factor = request.skipsTarget ? WITH_TARGET_SCAN : 1;
      if (request.databases === undefined) this.expectedPassMs = factor * (clock.monotonicMs() - startMs);
    }
  }

  #syncListed(key: Buffer, database: number): Promise<void> | undefined {
    const name = toName(key, database);
    if (this.backlog.acquire(name)) return this.sync.run({ name, key, database }).catch(this.#deps.fail);
    // The key is already queued or being copied. Queue it anyway: this pass runs because changes were missed, and a copy in
    // flight may have read the key before such a change.
    this.add(name);
    return undefined;
  }

  async #copyChanges(): Promise<void> {
    const { clock, feed, signal, fail } = this.#deps;
    let busySinceMs = 0;
    const land = () => {
      const nowMs = clock.monotonicMs();
      this.#changesInFlight--;
      this.work.keyCount++;
      this.work.busyMs += nowMs - busySinceMs;
      busySinceMs = nowMs;
    };
    while (!this.#isStopped) {
      const nowMs = clock.monotonicMs();
      if (this.#changesInFlight === 0) busySinceMs = nowMs;
      const room = MAX_CHANGES_IN_FLIGHT - this.#changesInFlight;
      const names = this.backlog.take(room, this.skipsDelays ? Number.POSITIVE_INFINITY : nowMs);
      this.#changesInFlight += names.length;
      for (const name of names) {
        const { key, database } = fromName(name);
        feed.noteRead?.(key, database);
        this.sync.run({ name, key, database }).then(land, fail);
      }
      await delay(clock, this.skipsDelays || names.length === room ? SHORT_GATHER_MS : GATHER_MS, signal);
    }
  }

  async #maintain(): Promise<void> {
    const { clock, keyspaces, steps, patience, signal } = this.#deps;
    for (let count = 0; ; count++) {
      await delay(clock, MAINTAIN_MS, signal);
      if (this.#isStopped) return;
      // Skip maintenance during `finish`, which runs the final steps itself.
      // Do not wait for the lock instead, because the maintenance would then start just before `stop` is called.
      if (this.skipsDelays) continue;
      await this.exclusively(async () => {
        await this.discoverDatabases();
        const outcome = await patience.insist(() => steps.maintain());
        this.losses = outcome.losses;
        this.apply(outcome);
        if (count % MAINTENANCES_PER_TALLY === 0 && !this.needsPass)
          this.otherWriters = await patience.insist(() => keyspaces.findOtherWriters());
      });
    }
  }

  /**
   * Checks that a key is really missing in the source, before it is deleted in the target.
   * If the source has just restarted empty, every key seems missing, and the change feed may not have noticed the restart yet.
   * So this waits for the feed after the lookup, and returns `doubtful` if the feed has found any problem.
   */
  async #checkAbsence(isMissing: () => Promise<boolean>): Promise<"missing" | "present" | "doubtful"> {
    const { feed } = this.#deps;
    const resetCount = this.#resetCount;
    if (!(await isMissing())) return "present";
    await (feed.confirmSource?.() ?? feed.barrier());
    return feed.isIntact && resetCount === this.#resetCount ? "missing" : "doubtful";
  }
}
