/**
 * The two passes of an import over the source's keys. The copy pass copies each key.
 * The check pass looks up each key in the target, and copies it if it is missing.
 * That catches keys that were created meanwhile, and writes that a failover of the target lost.
 *
 * Invariants:
 * - `position` moves past a page only when all keys of that page have been processed.
 * - The check pass compares the value of each key in the target that this run is not known to have written.
 * - The target syncs before each check pass, so that it cannot lose a key that the pass has found.
 */

import type { Clock } from "../../node/base/clock.ts";
import { codeOf, messageOf } from "../../node/base/errors.ts";
import type { Patience } from "../../operator/redis/patience.ts";
import { type Server, unlessRefused } from "../../operator/redis/server.ts";
import type { CopyOutcome, KeyTask } from "../../operator/redis/writer/key-writer.ts";
import { quote } from "../../operator/redis/writer/progress.ts";
import type { KeyVerdict } from "../compare/key-comparer.ts";
import { identityOf } from "../compare/sides.ts";
import { type Position, restartCheck } from "./journal.ts";
import type { KeyCopier } from "./key-copier.ts";
import type { KeyPages } from "./key-pages.ts";
import type { TargetSyncs } from "./target-syncs.ts";

export interface PassDeps {
  readonly clock: Clock;
  readonly pages: Pick<KeyPages, "read">;
  readonly copier: Pick<KeyCopier, "copy" | "compare" | "isInTarget" | "sentBytes">;
  readonly patience: Patience;
  readonly target: Server;
  readonly syncs: Pick<
    TargetSyncs,
    "syncWritesOf" | "readHistory" | "isHistoryHidden" | "noteUnchecked" | "takeNotices"
  >;
  /** If set, it runs before the check pass, which then compares every key. */
  readonly beforeFullCheck?: (() => Promise<void>) | undefined;
}

interface Task extends KeyTask {
  triesLeft: number;
}

/** The number of attempts to copy a key. A failure can be transient, because the key or its type may have just changed. */
const TRIES = 3;
/**
 * After a connection to the target breaks, the import repeats recent work in case writes were lost.
 * It does so at most this many times, so that it also finishes on an unreliable network.
 */
const MAX_REPEATS = 10;
const NAMED_FAILURES = 20;
/** If the copy pass leaves more keys than this to be compared, their names are dropped, and all keys are compared. */
const MAX_UNVERIFIED = 100_000;
/**
 * With `--replace`, the import redoes this much of its latest work after a connection to the target breaks.
 * A failover may have undone an overwrite. The check pass would not notice, because the key still exists with its old value.
 */
const REWIND_MS = 30_000;

export class Passes {
  position: Position;
  /** The number of processed keys in the current page. */
  doneOfPage = 0;
  /** The number of damaged parts of the source that the check pass could not scan. Each is also counted as one missing key. */
  gapCount = 0;
  readonly #isReplacing: boolean;
  readonly #deps: PassDeps;
  /** With `--replace`, the recent positions to which the import can rewind, oldest first. */
  #recent: { readonly atMs: number; readonly position: Position }[] = [];
  /** The keys that the check pass must compare. Undefined means all keys. */
  #unverified: Set<string> | undefined;
  /** The target's history at the start, or at its last sync. */
  #history = "";
  /** `position.late` at the target's last sync. */
  #syncedLateCount = 0;

  constructor(position: Position, isReplacing: boolean, deps: PassDeps) {
    this.position = position;
    this.#isReplacing = isReplacing;
    this.#deps = deps;
    // A resumed run does not know which keys the earlier run has kept, or what has happened to the target since.
    const isResumed = position.pass === "check" || position.seen > 0;
    this.#unverified = isResumed || deps.beforeFullCheck ? undefined : new Set();
  }

  /**
   * The position to save for resuming.
   * With `--replace`, it lags by about REWIND_MS, because the target may lose its latest writes.
   */
  get safePosition(): Position {
    return this.#recent[0]?.position ?? this.position;
  }

  async run(): Promise<void> {
    const { clock, target, patience, syncs } = this.#deps;
    let isCheckInDoubt = false;
    this.#history = await patience.insist(() => syncs.readHistory());
    if (this.#isReplacing && (await patience.insist(() => syncs.isHistoryHidden()))) this.#unverified = undefined;
    if (this.position.pass === "check") await this.#beginCheck();
    for (let repeatsLeft = MAX_REPEATS; ;) {
      const { interruptionCount } = target;
      if (this.#isReplacing) this.#remember(clock.monotonicMs());
      const hasMore = await this.#doPage();
      if (target.interruptionCount !== interruptionCount && repeatsLeft > 0) {
        // The target may have failed over and lost keys that were already checked, so the check pass must run again.
        isCheckInDoubt ||= this.position.pass === "check";
        if (this.#isReplacing) {
          this.position = this.safePosition;
          this.#recent = [];
          repeatsLeft--;
          continue;
        }
      }
      if (hasMore) continue;
      if (this.position.pass === "check") {
        // The keys that this pass has copied were not synced when it checked them.
        const hasLateKeys = this.position.late > this.#syncedLateCount;
        if (hasLateKeys && !(await this.#sync())) {
          if (repeatsLeft > 0) isCheckInDoubt = true;
          else syncs.noteUnchecked();
        }
        if (!isCheckInDoubt) return;
        repeatsLeft--;
      }
      isCheckInDoubt = false;
      await this.#beginCheck();
    }
  }

  /** Makes the writes so far durable. Returns false if the target may have lost some of them since the last call. */
  async #sync(): Promise<boolean> {
    const { patience, syncs, target } = this.#deps;
    const before = this.#history;
    this.#history = await patience.insist(async () => {
      await syncs.syncWritesOf(target);
      return await syncs.readHistory();
    });
    this.#syncedLateCount = this.position.late;
    // A lost overwrite leaves the old value, which only a comparison finds.
    if (this.#isReplacing && this.#history !== before) this.#unverified = undefined;
    return this.#history === before;
  }

  async #beginCheck(): Promise<void> {
    await this.#sync();
    await this.#deps.beforeFullCheck?.();
    this.gapCount = 0;
    this.position = restartCheck(this.position);
  }

  #remember(atMs: number): void {
    const recent = this.#recent;
    if (atMs - (recent.at(-1)?.atMs ?? Number.NEGATIVE_INFINITY) >= 1000)
      recent.push({ atMs, position: this.position });
    while (atMs - (recent[1]?.atMs ?? atMs) >= REWIND_MS) recent.shift();
  }

  /** Processes the next page. Returns false if the pass has no more pages. */
  async #doPage(): Promise<boolean> {
    const { pages, patience } = this.#deps;
    const page = await patience.insist(() => pages.read(this.position));
    if (page === undefined) return false;
    const next = { ...this.position, ...page.next, seen: this.position.seen + page.keys.length };
    if (page.gap !== undefined && next.pass === "check") {
      this.gapCount++;
      noteFailure(next, "missing", page.gap);
    }
    const isReplacing = this.#isReplacing && next.pass === "copy";
    let tasks = page.keys.map((key): Task => ({ key, isReplacing, mayBeWritten: false, triesLeft: TRIES }));
    while (tasks.length > 0) {
      const results = await Promise.allSettled(
        tasks.map((task) => (next.pass === "check" ? this.#checkKey(task, next) : this.#copyKey(task, next))),
      );
      const errors = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
      if (errors.length < tasks.length) patience.noteSuccess();
      tasks = tasks.filter((_, index) => results[index]?.status === "rejected");
      if (errors.length > 0)
        await patience.waitAfter(errors.find((error) => codeOf(error) !== "Interrupted") ?? errors[0]);
    }
    this.position = next;
    this.doneOfPage = 0;
    return true;
  }

  /** Copies one key, and adds the outcome to `counts`. If it rejects, `counts` is unchanged. */
  async #copyKey(task: Task, counts: Position): Promise<void> {
    // After a write without a reply, an existing key counts as copied, although it may be the target's own.
    const isRetry = task.mayBeWritten;
    const outcome = await this.#copy(task);
    if (!task.isReplacing && outcome !== "gone" && (outcome !== "copied" || isRetry)) this.#noteUnverified(task.key);
    if (typeof outcome !== "object") counts[outcome]++;
    // The overwrite has failed. A missing key is recorded only in the check pass, which tries to copy it once more.
    else if (task.isReplacing && (await unlessRefused(this.#deps.copier.isInTarget(task.key))))
      noteFailure(counts, "stale", `${quote(task.key)}: ${outcome.reason}`);
    this.doneOfPage++;
  }

  /** Checks one key, and adds the outcome to `counts`. If it rejects, `counts` is unchanged. */
  async #checkKey(task: Task, counts: Position): Promise<void> {
    const { key } = task;
    const isInTarget = await unlessRefused(this.#deps.copier.isInTarget(key));
    let outcome = isInTarget ? "kept" : await this.#copy(task);
    let difference: string | undefined;
    if (outcome === "kept" && (isInTarget === false || (this.#unverified?.has(identityOf(key)) ?? true))) {
      const verdict = await this.#compare(key);
      const aspect = verdict.kind === "different" ? verdict.aspect : undefined;
      if (verdict.kind === "absent" || aspect === "extra") outcome = "gone";
      else if (verdict.kind !== "equal") {
        if (this.#isReplacing || aspect === "missing")
          outcome = await this.#copy({ ...task, isReplacing: this.#isReplacing });
        const finding = verdict.kind === "different" ? "differs (--replace overwrites)" : "cannot be compared";
        if (outcome === "kept") difference = `the target's key ${finding}: ${verdict.text}`;
      }
    }
    if (typeof outcome === "object") noteFailure(counts, "missing", `${quote(key)}: ${outcome.reason}`);
    else if (outcome !== "gone") counts.present++;
    if (difference !== undefined) noteFailure(counts, "different", `${quote(key)}: ${difference}`);
    if (outcome === "copied") counts.late++;
    this.doneOfPage++;
  }

  #noteUnverified(key: Buffer): void {
    if (this.#unverified !== undefined && this.#unverified.add(identityOf(key)).size > MAX_UNVERIFIED)
      this.#unverified = undefined;
  }

  /** Compares a key again if it has changed while it was read, because it may just have expired. */
  async #compare(key: Buffer): Promise<KeyVerdict> {
    for (let tries = 1; ; tries++) {
      const verdict = await this.#deps.copier.compare(key);
      if (verdict.kind !== "changing" || tries === TRIES) return verdict;
    }
  }

  async #copy(task: Task): Promise<CopyOutcome | { readonly reason: string }> {
    for (;;) {
      try {
        return await this.#deps.copier.copy(task);
      } catch (error) {
        if (!["Refused", "Changed", "TooLarge"].includes(codeOf(error) ?? "")) throw error;
        if (--task.triesLeft <= 0) return { reason: messageOf(error) };
      }
    }
  }
}

function noteFailure(counts: Position, kind: "stale" | "missing" | "different", text: string): void {
  counts[kind]++;
  if (counts.failures.length < NAMED_FAILURES) counts.failures = [...counts.failures, text];
}
