/**
 * The two passes of an import over the keys of the source. The first copies each key. The second looks for each in the
 * target and copies what is missing: keys that were made meanwhile, and writes that a failover of the target has lost.
 *
 * Invariant: `position` is behind a page only when all keys of that page are done with.
 */

import type { Clock } from "../../node/base/clock.ts";
import { codeOf, messageOf } from "../../node/base/errors.ts";
import type { Patience } from "../../operator/redis/patience.ts";
import { type Server, unlessRefused } from "../../operator/redis/server.ts";
import type { CopyOutcome, KeyTask } from "../../operator/redis/writer/key-writer.ts";
import { quote } from "../../operator/redis/writer/progress.ts";
import { type Position, restartCheck } from "./journal.ts";
import type { KeyCopier } from "./key-copier.ts";
import type { KeyPages } from "./key-pages.ts";

export interface PassDeps {
  readonly clock: Clock;
  readonly pages: Pick<KeyPages, "read">;
  readonly copier: Pick<KeyCopier, "copy" | "isInTarget" | "sentBytes">;
  readonly patience: Patience;
  readonly target: Server;
}

interface Task extends KeyTask {
  triesLeft: number;
}

/** Tries for a key that is refused or changes, since its type may just have changed. */
const TRIES = 3;
/** Limits how often work is repeated after an interruption of the target, so that an import ends on a bad network too. */
const MAX_REPEATS = 10;
const NAMED_FAILURES = 20;
/** A lost replacement leaves the old value, which the check cannot tell from the new one, so this much is copied again. */
const REWIND_MS = 30_000;

export class Passes {
  position: Position;
  /** Keys of the current page that are done with. */
  doneOfPage = 0;
  /** Damaged parts of the source that the check has skipped. Each counts as one missing key. */
  gapCount = 0;
  readonly #isReplacing: boolean;
  readonly #deps: PassDeps;
  /** Earlier positions of an import that replaces, the oldest first. */
  #recent: { readonly atMs: number; readonly position: Position }[] = [];

  constructor(position: Position, isReplacing: boolean, deps: PassDeps) {
    this.position = position;
    this.#isReplacing = isReplacing;
    this.#deps = deps;
  }

  /** Where a later run has to begin. */
  get safePosition(): Position {
    return this.#recent[0]?.position ?? this.position;
  }

  async run(): Promise<void> {
    const { clock, target } = this.#deps;
    let isCheckInDoubt = false;
    for (let repeatsLeft = MAX_REPEATS; ; ) {
      const { interruptionCount } = target;
      if (this.#isReplacing) this.#remember(clock.monotonicMs());
      const hasMore = await this.#doPage();
      if (target.interruptionCount !== interruptionCount && repeatsLeft > 0) {
        // What the check has seen may have been lost since.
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
        if (!isCheckInDoubt) return;
        repeatsLeft--;
      }
      isCheckInDoubt = false;
      this.#beginCheck();
    }
  }

  #beginCheck(): void {
    this.gapCount = 0;
    this.position = restartCheck(this.position);
  }

  #remember(atMs: number): void {
    const recent = this.#recent;
    if (atMs - (recent.at(-1)?.atMs ?? Number.NEGATIVE_INFINITY) >= 1000)
      recent.push({ atMs, position: this.position });
    while (atMs - (recent[1]?.atMs ?? atMs) >= REWIND_MS) recent.shift();
  }

  /** False where the pass is over. */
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
      const results = await Promise.allSettled(tasks.map((task) => this.#doKey(task, next)));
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

  /** Counts the key in `counts`, or rejects without having done so. */
  async #doKey(task: Task, counts: Position): Promise<void> {
    const isInTarget = () => unlessRefused(this.#deps.copier.isInTarget(task.key));
    const isCheck = counts.pass === "check";
    const outcome = isCheck && (await isInTarget()) ? "kept" : await this.#copy(task);
    if (typeof outcome === "object") {
      // A key that the first pass leaves out is tried again by the check, and counted there.
      const isStale = task.isReplacing && (await isInTarget());
      if (isCheck || isStale)
        noteFailure(counts, isStale ? "stale" : "missing", `${quote(task.key)}: ${outcome.reason}`);
    } else if (!isCheck) counts[outcome]++;
    else if (outcome !== "gone") counts.present++;
    if (isCheck && outcome === "copied") counts.late++;
    this.doneOfPage++;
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

function noteFailure(counts: Position, kind: "stale" | "missing", text: string): void {
  counts[kind]++;
  if (counts.failures.length < NAMED_FAILURES) counts.failures = [...counts.failures, text];
}
