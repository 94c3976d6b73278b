/**
 * Runs commands that are too much work for one turn. Their steps are jobs of the backlog, and their replies are collected
 * in pieces. A reply is complete before it is sent, so a slow client never keeps a key from being written.
 *
 * Invariants
 * 1. Only a few commands run at once. The others wait in order and hold no resources.
 *    A read whose caller has no room for the reply is skipped.
 * 2. When memory is short, only the oldest run continues. The others discard their progress and wait to start again.
 * 3. A run that waits for a lock does not count as running, so that it does not delay runs over other keys.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import type { Rests, RunPauses } from "../../base/rests.ts";
import { OUTPUT_LIMIT_TEXT, replyTooLong } from "../../resp/reply.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { LongRun, SlotExecutor } from "../../shard/executor.ts";
import { type BlockedCalls, type LocalOwner, reportRefusal } from "../blocking/blocked.ts";
import { NO_MEMORY } from "../replies/refusals.ts";
import { render } from "../replies/replies.ts";
import type { TableHolds } from "../scripts/table-holds.ts";
import type { CommandCall } from "../slot-call.ts";
import type { Backlog } from "./backlog.ts";
import type { LoadWaits } from "./load-waits.ts";

/**
 * The normal limit on long commands that run concurrently.
 * It is above 1, so that a 1 MB reply need not wait until a 1 GB reply is built.
 */
const MAX_RUNNING = 4;
/**
 * The hard limit on concurrent long commands. When `MAX_RUNNING` is reached, a table with no long command running may still start
 * one, up to this total. So one table cannot make all others wait.
 */
const MAX_RUNNING_WITH_GUESTS = 2 * MAX_RUNNING;
/** Memory is measured each time that a reply has grown by so much. */
const MEASURE_BYTES = 1024 * 1024;
/**
 * The memory that must be free whenever a long command checks before it grows its reply.
 * Half of it lets each running command add another `MEASURE_BYTES`. The other half is left for small commands.
 */
const SPARE_BYTES = 2 * MAX_RUNNING * MEASURE_BYTES;
/** How long a read waits for free memory before it fails. It polls every `RECHECK_MS`. */
const ROOM_WAIT_MS = 5_000;
const RECHECK_MS = 10;

export interface LongOwner extends LocalOwner {
  /** Whether the client connection or peer link that gets the reply has room for a large reply now. */
  readonly hasLongRoom: boolean;
  /** The client's hard output limit. A reply is not built beyond this size. */
  readonly outputLimitBytes: number;
}

interface Entry {
  readonly executor: SlotExecutor;
  readonly call: CommandCall;
  readonly owner: LongOwner;
  /** Set if memory ran short while the command ran alongside others. The command then restarts only when no other run is active. */
  mustRunAlone: boolean;
  /** The suspended run, while it waits for a key lock. `isReady` becomes true when the lock is released. */
  queued?: { readonly progress: Progress; isReady: boolean } | undefined;
}

interface Progress {
  readonly run: LongRun;
  readonly pauses: RunPauses;
  readonly pieces: Buffer[];
  sizeBytes: number;
  /** The size to which the reply may grow before memory is measured again. */
  grantedBytes: number;
}

interface LongRunsDeps {
  readonly memory: WorkingMemory;
  readonly clock: Clock;
  readonly backlog: Backlog;
  readonly loadWaits: LoadWaits;
  readonly rests: Rests;
  readonly blocked: BlockedCalls;
  readonly holds: Pick<TableHolds, "wait">;
}

export class LongRuns {
  readonly #deps: LongRunsDeps;
  /** All unfinished commands, in the order of arrival. Each lane has at most one. */
  readonly #entries = new Set<Entry>();
  readonly #running = new Map<Entry, Progress>();
  #timer: Timer | undefined;
  /** When the current memory shortage began, in monotonic ms. Cleared when a run completes. */
  #shortSinceMs: number | undefined;

  constructor(deps: LongRunsDeps) {
    this.#deps = deps;
  }

  /**
   * Queues a command to run in steps. No step runs synchronously.
   * Returns a function that cancels the command without notifying the owner.
   */
  add(executor: SlotExecutor, call: CommandCall, owner: LongOwner): () => void {
    const entry = { executor, call, owner, mustRunAlone: false };
    this.#entries.add(entry);
    this.#beginNext();
    return () => this.#end(entry);
  }

  #beginNext(): void {
    for (const entry of this.#entries) {
      if (this.#running.has(entry) || entry.queued?.isReady === false) continue;
      if (this.#running.size >= (entry.mustRunAlone ? 1 : MAX_RUNNING_WITH_GUESTS)) return;
      if (this.#running.size >= MAX_RUNNING && this.#isRunningFor(entry.call.table)) continue;
      if (entry.call.isWrite || entry.queued !== undefined || entry.owner.hasLongRoom) this.#begin(entry);
      else {
        this.#timer ??= this.#deps.clock.after(RECHECK_MS, () => {
          this.#timer = undefined;
          this.#beginNext();
        });
      }
    }
  }

  #isRunningFor(table: CommandCall["table"]): boolean {
    return this.#running.keys().some(({ call }) => call.table.id === table.id);
  }

  #begin(entry: Entry): void {
    const { command, argv, isAcross, table, ticket } = entry.call;
    const progress = entry.queued?.progress ?? {
      run: entry.executor.beginLong(command, argv, { reach: isAcross ? table : undefined, ticket }),
      pauses: this.#deps.rests.begin(),
      pieces: [],
      sizeBytes: 0,
      grantedBytes: 0,
    };
    entry.queued = undefined;
    this.#running.set(entry, progress);
    this.#queueStep(entry, progress);
  }

  #queueStep(entry: Entry, progress: Progress): void {
    const job = () => {
      if (this.#running.get(entry) !== progress) return;
      if ((entry.call.isWrite && progress.sizeBytes <= MEASURE_BYTES) || tryGrantMemory(this.#deps.memory, progress))
        this.#step(entry, progress);
      else this.#awaitMemory(entry, progress);
    };
    progress.pauses.after(() => this.#deps.backlog.add(job, entry.call.table.id));
  }

  #step(entry: Entry, progress: Progress): void {
    const { run, pieces } = progress;
    const fromMs = this.#deps.clock.monotonicMs();
    let outcome = "more" as ReturnType<LongRun["step"]>;
    const piece = render(this.#deps.memory, entry.call.protocol, (reply) => {
      reply.outputLimitBytes = entry.owner.outputLimitBytes;
      reply.isRedis74 = entry.call.table.isRedis74;
      outcome = run.step(reply);
    });
    entry.executor.timedMs += this.#deps.clock.monotonicMs() - fromMs;
    progress.pauses.noteStep(fromMs);
    if (piece.length > 0) pieces.push(piece);
    progress.sizeBytes += piece.length;
    if (outcome === "refused" && this.#running.size > 1 && hasMetShortage(entry.executor)) this.#runAloneLater(entry);
    else if (outcome === "refused") {
      reportRefusal(entry.executor, entry.owner);
      this.#end(entry);
    } else if (outcome === "done") {
      this.#shortSinceMs = undefined;
      this.#end(entry);
      entry.owner.onExecuted(pieces);
      this.#deps.blocked.serve();
    } else if (progress.sizeBytes > this.#deps.memory.maxReplyBytes)
      this.#fail(entry, replyTooLong(this.#deps.memory).message);
    else if (progress.sizeBytes > entry.owner.outputLimitBytes) this.#fail(entry, OUTPUT_LIMIT_TEXT);
    else if (run.blocker === "lock") this.#awaitLock(entry, progress);
    else if (outcome === "miss")
      this.#deps.loadWaits.add(entry.call, run.loaded(), () => this.#queueStep(entry, progress));
    else if (run.blocker === "script")
      this.#deps.holds.wait(entry.call.table.id, () => this.#queueStep(entry, progress));
    else this.#queueStep(entry, progress);
  }

  #awaitLock(entry: Entry, progress: Progress): void {
    const queued = { progress, isReady: false };
    entry.queued = queued;
    this.#running.delete(entry);
    void progress.run.loaded().then(() => {
      queued.isReady = true;
      this.#beginNext();
    });
    this.#beginNext();
  }

  #awaitMemory(entry: Entry, progress: Progress): void {
    const { clock } = this.#deps;
    const [oldest] = this.#running.keys();
    this.#shortSinceMs ??= clock.monotonicMs();
    if (entry !== oldest) this.#runAloneLater(entry);
    else if (clock.monotonicMs() - this.#shortSinceMs >= ROOM_WAIT_MS) this.#fail(entry, NO_MEMORY);
    else clock.after(RECHECK_MS, () => this.#queueStep(entry, progress));
  }

  #runAloneLater(entry: Entry): void {
    this.#running.get(entry)?.run.cancel();
    this.#running.delete(entry);
    entry.mustRunAlone = true;
  }

  #fail(entry: Entry, text: string): void {
    this.#end(entry);
    entry.owner.fail(text);
  }

  #end(entry: Entry): void {
    (this.#running.get(entry) ?? entry.queued?.progress)?.run.cancel();
    this.#running.delete(entry);
    this.#entries.delete(entry);
    if (this.#entries.size === 0) this.#shortSinceMs = undefined;
    this.#beginNext();
  }
}

function hasMetShortage({ refusal }: SlotExecutor): boolean {
  return refusal?.reason === "limit" && refusal.isShortage === true;
}

function tryGrantMemory(memory: WorkingMemory, progress: Progress): boolean {
  if (progress.sizeBytes < progress.grantedBytes) return true;
  if (!memory.tryMakeRoom(SPARE_BYTES)) return false;
  progress.grantedBytes = progress.sizeBytes + MEASURE_BYTES;
  return true;
}
