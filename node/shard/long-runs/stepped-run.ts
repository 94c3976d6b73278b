/**
 * Runs a command on large data in steps, on the leader. The run locks its keys (key-locks.ts), executes the command on copies of
 * the data (stepped-command.ts), passes the reply on in parts, and commits in its last step.
 *
 * A multi-slot command is logged as the single-slot writes that it produces, as in table-run.ts. These are prepared in steps too.
 * A large value is first logged in pieces into the target slot's stage (stages.ts), which no client sees.
 *
 * Invariants
 * 1. The reply and the effect are as if the command had run atomically at the time of the last step.
 * 2. If one of its keys changes or expires meanwhile, the run is refused without effect, and the caller restarts it. After
 *    MAX_RESTARTS, the run stops yielding to other commands, so it always ends.
 *    It still pauses when staged pieces pile up in memory, and for a remote disk as long as its restarts get further.
 */

import type { Argv } from "../../base/argv.ts";
import { assert } from "../../base/assert.ts";
import { OperatingError } from "../../base/errors.ts";
import type { Steps } from "../../base/steps.ts";
import { LARGE_ENTRY_BYTES } from "../../binlog/entry.ts";
import { appendGroup } from "../../binlog/group-writer.ts";
import type { PreparedCommands } from "../../binlog/prepared-commands.ts";
import type { PagedValue } from "../../commands/multi-slot/paged-value.ts";
import { replaceValues } from "../../commands/multi-slot/slot-effects.ts";
import { RUN_STAGE } from "../../commands/multi-slot/staged-pages.ts";
import { steppingOf } from "../../commands/steps/in-steps.ts";
import { requireMemory } from "../../commands/steps/work-memory.ts";
import { slotOfKeys } from "../../commands/table/key-slots.ts";
import { lookups } from "../../datatypes/record.ts";
import { MISS } from "../../engine/transaction.ts";
import { type SlotLayout, slotOf } from "../../meta/slot.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { ReplyWriter } from "../../resp/reply.ts";
import { isErrorReply } from "../../resp/reply-scan.ts";
import { REPLY_HEAD_BYTES } from "../changes/keyspace-events.ts";
import type { BatchStep, CommandRequest, StepOutcome } from "../executor.ts";
import type { QueuePlace } from "../named-queues.ts";
import { KeptReply, mustJoinRing } from "../receipts/make-receipt.ts";
import type { ShardNode } from "../shard-node.ts";
import { MAX_ENTRY_BYTES, TOO_LARGE } from "../slot-data.ts";
import type { RunSlot } from "../transactions/run-slot.ts";
import { NOT_SERVED } from "../transactions/table-run.ts";
import type { KeyLock } from "./key-locks.ts";
import { type RunHost, SlotRun } from "./long-run.ts";
import { Prefetcher } from "./prefetcher.ts";
import { oneSlot, SteppedCommand, type StepSlots, type StepStamp, takeStep } from "./stepped-command.ts";

const MAX_RESTARTS = 2;
/** After this many restarts in a row that got no further, a run blocks on the disk. Each level of a tree can cost one restart. */
const MAX_FUTILE_RESTARTS = 12;
/** A run without pauses still lets other commands run after this many reads that it could not prefetch. */
const WHOLE_SLOW_READS = 8;
/** A step passes on at most this much of the reply. */
const REPLY_STEP_BYTES = 512 * 1024;
/** If free memory falls below this, only the oldest long command continues. The others start over, one at a time and in order. */
const SPARE_BYTES = 8 * 1024 * 1024;
/** How many copies of a page are in memory when a value moves to another slot: in the command, the log's buffer and the cache. */
const PAGE_COPIES = 3;

/** The state that a call keeps across restarts of its run. */
interface History {
  restartCount: number;
  /** The most reads that a run has made before its restart, and the number of restarts since that run. */
  furthestReadCount: number;
  futileCount: number;
  mustRunAlone: boolean;
  /** Whether any run of this call has logged pieces to a stage. */
  hasStaged?: boolean;
}

const histories = new WeakMap<Argv, History>();

/** One command of a log entry, ready to be committed. */
interface PreparedWrite {
  readonly slot: RunSlot;
  readonly argv: Argv;
  readonly stepped: SteppedCommand;
}

/**
 * Saves the global hit and miss counters, so that the run can restore them later.
 * It leaves out `lookups.expiredMs`, because restoring that would overwrite other commands' updates.
 */
function countedLookups(): { found: number; absent: number } {
  return { found: lookups.found, absent: lookups.absent };
}

export class SteppedRun extends SlotRun {
  blocker: "lock" | "script" | undefined;
  /** The table's mapping of keys to slots. Set only if the command's keys may be in several slots. */
  readonly #layout: SlotLayout | undefined;
  readonly #history = histories.get(this.argv) ?? {
    restartCount: 0,
    furthestReadCount: 0,
    futileCount: 0,
    mustRunAlone: false,
  };
  /** The slots that the run has accessed, each with its `interruptionCount` at the first access. */
  readonly #slots = new Map<RunSlot, number>();
  /** Those of `#slots` whose data the command has asked for. */
  readonly #usedSlots = new Set<RunSlot>();
  readonly #commands: SteppedCommand[] = [];
  readonly #prefetcher = new Prefetcher(this.host.data, "command");
  readonly #writes: PreparedWrite[] = [];
  readonly #reply = new ReplyWriter(this.node.deps.memory);
  /** The bytes of `#reply` that earlier steps have passed to the caller. */
  #passedBytes = 0;
  #replyHead: Buffer | undefined;
  readonly #keptReply =
    this.ticket && new KeptReply({ ticket: this.ticket, command: this.command, memory: this.node.deps.memory });
  #isReplyFinal = steppingOf(this.command)?.keepsReply !== true;
  #lookups = { found: 0, absent: 0 };
  #lock: KeyLock | undefined;
  /** The earliest `validUntilMs` of all `#commands` except the last. It can be cached, because those commands read no more keys. */
  #earlierUntilMs = Number.POSITIVE_INFINITY;
  #work: { readonly stamp: StepStamp; readonly steps: Steps } | undefined;
  #payload: PreparedCommands | undefined;
  #announce: (() => void) | undefined;
  /** The slot whose stage this run uses or waits for, and the run's place in that queue. */
  #stage: { readonly slot: RunSlot; readonly place: QueuePlace } | undefined;
  /** A promise that `#work` sets before it yields. The next step must wait for it. */
  #awaited: Promise<void> | undefined;

  constructor(host: RunHost, node: ShardNode, call: CommandRequest & { readonly layout: SlotLayout | undefined }) {
    super(host, node, call);
    this.#layout = call.layout;
    histories.set(this.argv, this.#history);
  }

  protected advance(reply: ReplyWriter): StepOutcome {
    if (this.#lock === undefined) {
      const { command, argv, host } = this;
      const request = { command, argv, isRestart: this.#history.restartCount > 0 };
      this.#lock = this.node.changes.locks.enter(host.log.table, request);
      const waiting = this.#queueUp(this.#lock);
      if (waiting !== undefined) return this.waitFor(waiting);
    }
    try {
      return this.#advanceLocked(this.#lock, reply);
    } catch (thrown) {
      if (thrown === MISS || thrown === NOT_SERVED) return this.host.refuseForNow();
      throw thrown;
    }
  }

  protected release(): void {
    this.#payload?.discard();
    this.#prefetcher.close();
    for (const stepped of this.#commands) stepped.close();
    this.#stage?.place.leave();
    this.#lock?.release();
  }

  /**
   * Waits for staged pieces to commit. A consistent table stops serving while too much is uncommitted.
   * This run's own pieces may be the cause, so the run must wait instead of restarting.
   */
  protected override holdOn(): Promise<void> | undefined {
    return this.#stage && this.node.stages.awaitCommit(this.#stage.slot);
  }

  /**
   * Returns a promise that the run must await before it allocates memory, or undefined if it can start at once.
   * The run waits for earlier runs on the same keys. A write also waits for flushes to catch up.
   */
  #queueUp(lock: KeyLock): Promise<void> | undefined {
    const earlier = this.node.changes.locks.lastBefore(lock, this.#history.mustRunAlone ? "all" : "conflicting");
    this.blocker = earlier && "lock";
    // Wait only for the nearest earlier lock, and then check again.
    // If each run waited on all of them, memory would grow quadratically.
    if (earlier !== undefined) return earlier.released.then(() => this.#queueUp(lock));
    return this.command.isWrite ? this.host.data.relief() : undefined;
  }

  #advanceLocked(lock: KeyLock, reply: ReplyWriter): StepOutcome {
    const { host, node } = this;
    // Wait while a long script holds the table. The script's uncommitted writes rely on the table not changing.
    if (node.heldTables.has(host.log.table)) {
      this.blocker = "script";
      return "more";
    }
    const awaited = lock.isHeld ? undefined : node.changes.locks.findAwaited(lock);
    this.blocker = awaited && "lock";
    if (awaited !== undefined) return this.waitFor(awaited.released);
    lock.isHeld = true;
    this.#work ??= this.#begin(reply);
    const { stamp, steps } = this.#work;
    if (lock.isBroken || this.#nowMs() >= this.#validUntilMs() || stamp.level !== node.deps.level()) {
      this.#noteRestart();
      return host.refuseForNow();
    }
    if (node.changes.locks.lastBefore(lock, "all") !== undefined && !this.node.deps.memory.tryMakeRoom(SPARE_BYTES)) {
      this.#history.mustRunAlone = true;
      return host.refuseForNow();
    }
    const isWhole = this.#history.restartCount >= MAX_RESTARTS;
    Object.assign(lookups, this.#lookups);
    this.#awaited = undefined;
    const mustWait = () => this.#awaited !== undefined;
    if (isWhole) this.#runWithoutPauses(steps);
    const isEnough = () => mustWait() || (this.#isReplyFinal && this.#reply.length >= REPLY_STEP_BYTES);
    const isDone = !isEnough() && takeStep(steps, { clock: node.deps.clock, prefetcher: this.#prefetcher }, isEnough);
    if (!isDone && !isWhole) this.#awaited ??= this.#prefetcher.load();
    this.#lookups = countedLookups();
    this.#passReply(reply, isWhole ? Number.POSITIVE_INFINITY : REPLY_STEP_BYTES);
    if (this.#awaited !== undefined) return this.waitFor(this.#awaited);
    if (!isWhole && (!isDone || this.#reply.length > 0)) return "more";
    // Check the expiry again. This step may have read a key that was live at the first step, but has expired since.
    const nowMs = this.#nowMs();
    const hasPaused = !isWhole || this.#prefetcher.slowReadCount > 0;
    if (hasPaused && nowMs >= this.#validUntilMs()) return "more";
    this.#commit({ ...stamp, nowMs });
    return "done";
  }

  #noteRestart(): void {
    const history = this.#history;
    const readCount = this.#commands[0]?.readCount ?? 0;
    history.restartCount++;
    history.futileCount = readCount > history.furthestReadCount ? 0 : history.futileCount + 1;
    history.furthestReadCount = Math.max(history.furthestReadCount, readCount);
  }

  /** Advances the command to its end, or until it must wait. What it loads meanwhile stays cached for its next restart. */
  #runWithoutPauses(steps: Steps): void {
    if (this.#history.futileCount >= MAX_FUTILE_RESTARTS) {
      while (this.#awaited === undefined && !steps.next().done);
      return;
    }
    const prefetcher = this.#prefetcher;
    const maxSlowReads = prefetcher.slowReadCount + WHOLE_SLOW_READS;
    prefetcher.run(() => {
      while (this.#awaited === undefined && !steps.next().done) {
        this.#awaited ??= prefetcher.load();
        if (prefetcher.slowReadCount >= maxSlowReads) this.#awaited ??= Promise.resolve();
      }
    });
  }

  #begin({ protocol, isRedis74, outputLimitBytes }: ReplyWriter): { stamp: StepStamp; steps: Steps } {
    const { node, host, command, argv } = this;
    const layout = this.#layout;
    const home = this.#enter(host.log.slot);
    let slots = oneSlot(home.data);
    if (layout !== undefined) {
      const dataOf = (number: number) => {
        const slot = this.#enter(number);
        this.#usedSlots.add(slot);
        return slot.data;
      };
      slots = { home: host.log.slot, slotOf: (buf, start, end) => slotOf(buf, start, end, layout), dataOf };
      // Add all of the table's locally served slots to the run before choosing its timestamp.
      // The command may touch any of them, and the timestamp must not be earlier than the time of a slot that it touches.
      for (let slot = 0; slot < layout.slots; slot++)
        if (node.findSlot(host.log.table, slot)?.isServing) this.#enter(slot);
    }
    const seed = command.isRandom ? node.deps.seeds.nextUint32() : 0;
    const stamp = { nowMs: this.#nowMs(), seed, level: node.deps.level() };
    Object.assign(this.#reply, { protocol, isRedis74, outputLimitBytes });
    return { stamp, steps: this.#prepare({ command, argv }, slots, stamp) };
  }

  *#prepare(step: BatchStep, slots: StepSlots, stamp: StepStamp): Steps {
    const { node, host } = this;
    const main = this.#newCommand(slots, stamp);
    main.trial.mayShareTrees = this.#layout !== undefined;
    const events = node.events.follow(host.log.table, step, main.trial);
    yield* main.execute(step, this.#reply, events?.tx);
    this.#isReplyFinal = true;
    this.#announce = events?.finish(this.#keepReplyHead());
    const counted = countedLookups();
    if (main.trial.changes.length > 0 && this.#layout !== undefined) yield* this.#prepareEffects(main, stamp);
    else if (main.trial.changes.length > 0) {
      const argv = steppingOf(step.command)?.pinTime?.(step.argv, stamp.nowMs) ?? step.argv;
      this.#writes.push({ slot: this.#enter(host.log.slot), argv, stepped: main });
      yield* main.prepareCommit();
    }
    const sizeBytes = this.#writes.reduce((sum, { argv }) => sum + argv.sizeBytes() + 4 * argv.count + 4, 0);
    if (sizeBytes > MAX_ENTRY_BYTES) throw new OperatingError("CommandRefused", TOO_LARGE);
    if (this.#writes.length === 1 && sizeBytes >= LARGE_ENTRY_BYTES) {
      this.#payload = node.log.writer.prepare(this.#writes.map(({ argv }) => argv));
      while (!this.#payload.step()) yield;
    }
    Object.assign(lookups, counted);
  }

  *#prepareEffects({ trial }: SteppedCommand, stamp: StepStamp): Steps {
    const { commands, paged } = yield* replaceValues({
      command: this.command,
      argv: this.argv,
      tx: trial,
      reply: this.#reply,
    });
    const effects = paged === undefined ? commands : [yield* this.#logPieces(paged), ...commands];
    for (const { written } of trial.trees) written.clear();
    for (const argv of effects) {
      const command = this.node.deps.resolve(argv);
      assert(typeof command !== "string" && command.scope === "data", "an effect is a command over data");
      const slot = this.#enter(slotOfKeys(command.keys, argv, this.#layout as SlotLayout));
      const stepped = this.#newCommand(oneSlot(slot.data), stamp);
      const reply = new ReplyWriter(this.node.deps.memory, { isLimited: false });
      this.#writes.push({ slot, argv, stepped });
      yield* stepped.execute({ command, argv }, reply);
      assert(!isErrorReply(reply.buf), "an effect does what its trial did");
      yield* stepped.prepareCommit();
    }
  }

  /** Logs a large value in pieces to its slot's stage. Returns the command that turns the stage into the key's value. */
  *#logPieces(value: PagedValue): Steps<Argv> {
    const { stages, deps } = this.node;
    const { key } = value.target;
    const slot = this.#enter(slotOf(key, 0, key.length, this.#layout as SlotLayout));
    const admitPage = (sizeBytes: number) => requireMemory(this.#reply, this.command.name, PAGE_COPIES * sizeBytes);
    // Check the disk's room before each piece in two cases: the value exceeds the largest entry, or an earlier attempt's pieces
    // may have filled the disk.
    const needsRoom = value.sizeBytes > MAX_ENTRY_BYTES || this.#history.hasStaged;
    this.#stage = { slot, place: stages.enter(slot) };
    this.#awaited = this.#stage.place.before;
    yield;
    const put = (piece: Argv) => {
      const refusal = slot.isStalled ? ERRORS.noReplicas : needsRoom ? deps.refuseForRoom() : undefined;
      if (refusal !== undefined) throw new OperatingError("CommandRefused", refusal);
      this.#history.hasStaged = true;
      stages.put(slot, piece);
      this.#awaited = stages.awaitCommit(slot) ?? slot.data.relief();
    };
    return yield* value.cut({ stage: RUN_STAGE, put, admitPage });
  }

  #commit(stamp: StepStamp): void {
    const { node } = this;
    const bySlot = Map.groupBy(this.#writes, ({ slot }) => slot);
    const ring = this.#keptReply !== undefined && bySlot.size > 0 ? this.#listRing() : new Set<RunSlot>();
    for (const slot of ring) bySlot.getOrInsert(slot, []);
    let logged: RunSlot[];
    const counted = countedLookups();
    const open: RunSlot[] = [];
    Object.assign(node.stamp, stamp, { mayMiss: false });
    try {
      for (const [slot, writes] of bySlot) {
        if (open.length === 0) slot.data.begin(node.stamp);
        else slot.data.beginBeside(node.stamp);
        open.push(slot);
        for (const { argv, stepped } of writes) {
          slot.data.tx.database = argv.database;
          stepped.apply(slot.data.tx);
        }
      }
      const hasChanges = open.some(({ data }) => data.hasChanges());
      logged = open.filter((slot) => slot.data.hasChanges() || (hasChanges && ring.has(slot)));
      this.#append(
        logged.map((slot) => ({ log: slot.log, commands: (slot.data.hasChanges() && bySlot.get(slot)) || [] })),
      );
    } catch (thrown) {
      for (const slot of open.reverse()) slot.data.rollback();
      throw thrown;
    }
    for (const { stepped } of this.#writes) stepped.beforeCommit();
    if (this.#stage !== undefined) node.stages.forget(this.#stage.slot);
    // End the first transaction last, because ending it may evict cached data that the other transactions point to.
    for (const slot of open.reverse()) {
      if (logged.includes(slot)) slot.keepChanges();
      else slot.data.rollback();
    }
    Object.assign(lookups, counted);
    if (this.command.countsLookups) node.countLookups(this.host.keyspace);
    this.#enter(this.host.log.slot).commandCount++;
    for (const slot of open) slot.notifyWatchers();
    this.#announce?.();
  }

  /** Returns the slots that need an entry beside a receipt, whether they have changed or not. */
  #listRing(): Set<RunSlot> {
    const { host, node } = this;
    const read = this.#usedSlots.values().filter((slot) => mustJoinRing(slot, node.leaderships.isTimeDue(slot)));
    return new Set([this.#enter(host.log.slot), ...read]);
  }

  #append(members: readonly { readonly log: RunSlot["log"]; readonly commands: readonly PreparedWrite[] }[]): void {
    const { node, host } = this;
    const [prepared, [first]] = [this.#payload, members];
    if (first === undefined) return;
    const receipt = this.#keptReply?.toReceipt();
    if (prepared !== undefined && members.length === 1) {
      if (receipt !== undefined) prepared.addReceipt(receipt);
      node.log.writer.appendPrepared(first.log, node.stamp, prepared);
    } else {
      // An entry of a ring cannot be written ahead, so a large one is encoded again, without a copy of its arguments.
      const entries = members.map(({ log, commands }) => ({
        log,
        commands,
        receipt: log === host.log ? receipt : undefined,
        isLent: prepared !== undefined && commands.length > 0,
      }));
      appendGroup(node.log.writer, node.stamp, entries);
    }
  }

  #passReply(to: ReplyWriter, maxBytes: number): void {
    const from = this.#reply;
    if (!this.#isReplyFinal || from.length === 0) return;
    this.#keepReplyHead();
    const end = Math.min(from.length, this.#passedBytes + maxBytes);
    to.raw(from.buf, this.#passedBytes, end);
    this.#keptReply?.add(from.buf.subarray(this.#passedBytes, end));
    this.#passedBytes = end < from.length ? end : 0;
    if (end === from.length) from.rewind(0);
  }

  #keepReplyHead(): Buffer {
    this.#replyHead ??= Buffer.from(this.#reply.buf.subarray(0, Math.min(this.#reply.length, REPLY_HEAD_BYTES)));
    return this.#replyHead;
  }

  #newCommand(slots: StepSlots, stamp: StepStamp): SteppedCommand {
    const stepped = new SteppedCommand(slots, stamp, {
      loads: this.#prefetcher.loads,
      forgetPolls: (database, key) => this.node.emptyPolls.forgetKeys({ table: this.host.log.table, database }, key),
    });
    this.#earlierUntilMs = this.#validUntilMs();
    this.#commands.push(stepped);
    return stepped;
  }

  #validUntilMs(): number {
    // A write also becomes invalid when a hash field expires, because its replay at the entry's time must give the same result.
    // A read stays valid: a field's expiry changes no page, so the read may still return that field.
    const mayWrite = this.command.flags.includes("write");
    const last = this.#commands.at(-1);
    if (last === undefined) return this.#earlierUntilMs;
    return Math.min(
      this.#earlierUntilMs,
      last.validUntilMs,
      mayWrite ? last.trial.deadlineMs : Number.POSITIVE_INFINITY,
    );
  }

  /** Returns a slot of the table, and adds it to `#slots`. @throws NOT_SERVED if this node does not serve it. */
  #enter(number: number): RunSlot {
    const slot = this.node.findSlot(this.host.log.table, number);
    if (!slot?.isServing) throw NOT_SERVED;
    if (!this.#slots.has(slot)) this.#slots.set(slot, slot.interruptionCount);
    return slot;
  }

  /** Returns the latest time among the run's slots. @throws NOT_SERVED if one of them has stopped serving since its first access. */
  #nowMs(): number {
    let nowMs = 0;
    for (const [slot, interruptionCount] of this.#slots) {
      if (!slot.isServing || slot.interruptionCount !== interruptionCount) throw NOT_SERVED;
      nowMs = Math.max(nowMs, slot.nowMs());
    }
    return nowMs;
  }
}
