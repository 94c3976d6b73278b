/**
 * One client connection. It decodes input, dispatches the commands, and writes their replies in order at the end of each turn.
 *
 * Invariants
 * 1. Replies are sent in command order. No reply is sent before the writes of its turn are in the log.
 * 2. While a command is stalled, no later command runs. Further input is read up to a limit.
 * 3. If a client does not read its replies, its commands wait. The exception is a client that must send more before it reads
 *    (backpressure.ts). Commands also wait while more than HIGH_WATER_BYTES of replies are queued behind a pending reply.
 *    A client that exceeds the output limits is closed.
 * 4. A connection gets a limited share of each turn, in time and in reply bytes. The rest of its pipeline waits in the backlog.
 * 5. While tables compete for the thread, a connection also waits in the backlog once its table has used its share.
 *    The waiting commands stay in the decoder.
 * 6. Once no more commands will run, input is read and dropped, so that the client can finish sending and read its last replies.
 */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { socketAddress } from "../../base/network/host-port.ts";
import { noteChunk } from "../../base/network/large-reads.ts";
import type { Caller } from "../../calls/lane.ts";
import { NO_DEPENDENCY } from "../../calls/replies/dependencies.ts";
import { errorReply } from "../../calls/replies/refusals.ts";
import { type Backlog, SLICE_MS } from "../../calls/scheduling/backlog.ts";
import type { Lapse, Turn, TurnParticipant } from "../../calls/scheduling/turn.ts";
import { LARGE_BYTES, type SlotCall } from "../../calls/slot-call.ts";
import { Decoder } from "../../resp/decoder.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { sizeOfPieces } from "../../wire/pieces.ts";
import type { Statistics } from "../admin/statistics.ts";
import type { BufferUse, Client, DispatchResult } from "../client.ts";
import { CommandRun } from "../dispatch/command-run.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";
import { ReplyQueue } from "../state/reply-queue.ts";
import type { ClientSession } from "../state/session.ts";
import { Admission } from "./admission.ts";
import { Backpressure, type Sender } from "./backpressure.ts";
import type { ClientMemory } from "./client-memory.ts";
import type { ClientSocket } from "./client-socket.ts";
import { CommandSource } from "./command-source.ts";
import { Ending } from "./ending.ts";
import { Input, type Uploads } from "./input.ts";
import { MemoryUse, type MemoryUser } from "./memory-use.ts";
import { Output } from "./output.ts";
import { HIGH_WATER_BYTES, OutputGuard, type OutputLimits, replyCutoffBytes } from "./output-limits.ts";
import { TableTime } from "./table-time.ts";

/** After this much output in one turn, a connection waits for the next turn, so that other connections get their share. */
const TURN_OUTPUT_BYTES = 1024 * 1024;
/** A pipeline of up to this many bytes runs without yielding to other connections, as in Redis. */
const UNBROKEN_INPUT_BYTES = 16 * 1024;
/**
 * A command that took longer than this may have read from disk synchronously.
 * If it did, the keys of the next pipelined commands are prefetched.
 */
const SLOW_COMMAND_MS = 0.025;

type State =
  "ready" | "untilEmpty" | "untilWoken" | "untilTurnEnd" | "untilShare" | "untilDrained" | "closing" | "closed";

export interface ConnectionDeps {
  readonly dispatcher: Dispatcher;
  readonly turn: Turn;
  readonly backlog: Backlog;
  readonly uploads: Uploads;
  readonly clock: Clock;
  readonly log: Logger;
  readonly statistics: Statistics;
  readonly outputLimits: (session: ClientSession) => OutputLimits;
  readonly memory: ClientMemory;
  readonly onClosed: (connection: Connection) => void;
}

export class Connection implements Client, Caller, TurnParticipant, MemoryUser, Sender {
  readonly session: ClientSession;
  readonly queue = new ReplyQueue(this);
  readonly connectedMs: number;
  readonly address: string;
  readonly localAddress: string;
  blocking: Client["blocking"];
  lastActiveMs: number;
  lastCommand = "NULL";
  hasNewInput = false;
  readonly #socket: ClientSocket;
  readonly #deps: ConnectionDeps;
  readonly #decoder = new Decoder();
  readonly #guard = new OutputGuard();
  readonly #memory: MemoryUse;
  readonly #maxReplyBytes: number;
  readonly #admission: Admission;
  readonly #pressure: Backpressure;
  readonly #command: CommandRun;
  readonly #input: Input;
  readonly #output: Output;
  readonly #time: TableTime;
  readonly #source: CommandSource;
  readonly #ending: Ending;
  /** The time that this connection's commands have used in the current turn. */
  #turnMs = 0;
  /**
   * Whether this connection filled the turn's reply buffer.
   * Others may be waiting because of that, so they go first in the next turn.
   */
  #hasFilledTurn = false;
  #isInTurn = false;
  #isRunning = false;
  /** Push messages that the running command has caused for its own connection. They are sent after the command's reply. */
  #ownPushes: Buffer[] | undefined;
  /** When `sweep` last found the client waiting for the node or reading output. Such time does not count as idle. */
  #busyMs = 0;
  #sweptSentBytes = 0;
  #state: State = "ready";

  constructor(socket: ClientSocket, session: ClientSession, deps: ConnectionDeps) {
    this.#socket = socket;
    this.session = session;
    this.#deps = deps;
    this.#input = new Input(socket, deps.uploads, () => this.#isInputFull());
    this.#time = new TableTime(session, deps, () => {
      if (this.#state === "untilShare") this.#resume();
    });
    this.#output = new Output(socket, { statistics: deps.statistics, time: this.#time }, () => this.#onDrain());
    session.lane.caller = this;
    session.receiver = this;
    this.#maxReplyBytes = deps.memory.working.maxReplyBytes;
    this.#memory = new MemoryUse(this, deps.memory);
    this.#admission = new Admission(this, this.#memory, deps);
    const decoder = this.#decoder;
    this.#pressure = new Backpressure(this, { decoder, output: this.#output, memory: this.#memory }, deps.clock);
    this.#command = new CommandRun(this, { decoder, admission: this.#admission }, deps);
    this.#source = new CommandSource(this, decoder, deps.dispatcher);
    this.#ending = new Ending(this, { socket, source: this.#source, output: this.#output }, deps.clock);
    this.connectedMs = deps.clock.monotonicMs();
    this.lastActiveMs = this.connectedMs;
    this.address = socketAddress(socket.remoteAddress, socket.remotePort);
    this.localAddress = socketAddress(socket.localAddress, socket.localPort);
  }

  /** Begins to read. */
  open(): void {
    const socket = this.#socket;
    socket.on("data", (chunk: Buffer) => this.#onData(chunk));
    socket.on("end", () => this.#ending.onSocketEnd());
    socket.on("error", () => socket.destroy());
    socket.on("close", () => this.#ending.onSocketClose(this.#state === "untilDrained"));
  }

  get bufferUse(): BufferUse {
    const outputBytes = this.#output.unsentBytes + this.queue.heldBytes;
    const { heldBytes, bufferedBytes } = this.#decoder;
    return { inputBytes: Math.max(heldBytes, bufferedBytes), outputBytes, pendingCount: this.queue.length };
  }

  get hasMoreInput(): boolean {
    return this.#decoder.bufferedBytes > 0;
  }

  wake(): void {
    this.session.lane.goOn();
    this.#deps.turn.whenIdle(() => {
      if (this.#state === "untilWoken") this.#resume();
    });
  }

  push(bytes: Buffer): void {
    if (!this.#isRunning) this.#placePush(bytes);
    else if (this.#ownPushes === undefined) this.#ownPushes = [bytes];
    else this.#ownPushes.push(bytes);
  }

  #placePush(bytes: Buffer): void {
    if (this.#state === "closing" || this.#state === "closed") return;
    const { queue } = this;
    // If the only pending reply is that of a blocked command, send the push ahead of it, because the command may block forever.
    if (queue.isEmpty || (queue.length === 1 && this.blocking?.isBlocked)) this.#output.addPush(bytes);
    else queue.add().answer([bytes]);
    this.#joinTurn();
  }

  close(why?: string): void {
    if (this.#state === "closed") return;
    if (why !== undefined) {
      this.#deps.log.warn({ client: this.session.id, address: this.address, why, ...this.bufferUse }, "closed client");
    }
    this.#socket.destroy();
    this.release();
  }

  refuseAll(error: string, delayMs: number): void {
    this.session.refusal = error;
    this.#ending.endInputAfter(delayMs);
  }

  /**
   * Closes the connection as soon as all its commands are answered, for example when the node stops.
   * With `isOverdue`, no further input is accepted.
   */
  drain(isOverdue: boolean): void {
    this.#ending.isDraining = true;
    if (isOverdue) this.#ending.endInput();
    else this.#joinTurn();
  }

  /** Closes the connection if it is idle or over its output limits. Must be called about once a second. */
  sweep(nowMs: number, idleMs: number): void {
    const { sentBytes } = this.#output;
    if (sentBytes !== this.#sweptSentBytes && this.#output.unsentBytes > 0) this.#busyMs = nowMs;
    else if (this.awaits !== undefined) this.#busyMs = nowMs;
    this.#sweptSentBytes = sentBytes;
    this.#admission.sweep(this.#decoder.bufferedBytes);
    const isListening = this.session.isSubscribed || this.session.isMonitor;
    const isIdle = idleMs > 0 && !isListening && nowMs - Math.max(this.lastActiveMs, this.#busyMs) > idleMs;
    if (isIdle) this.close("idle for longer than the parameter timeout allows");
    else this.#checkOutput();
    if (this.#state !== "closed") this.#memory.note();
  }

  get isNoEvict(): boolean {
    return this.session.isNoEvict;
  }

  get awaits(): "node" | "data" | undefined {
    if (this.blocking?.isBlocked) return "data";
    if (this.#output.awaitsClient) return undefined;
    const hasWork = !this.queue.isEmpty || (this.#state !== "ready" && this.#state !== "closing");
    const isUnread = this.isSending && this.session.access.isAuthenticated;
    return hasWork || this.#output.unsentBytes > 0 || isUnread ? "node" : undefined;
  }

  get isSending(): boolean {
    return this.#input.isPending;
  }

  onRoom(): void {
    // Resume reading in a microtask. The caller may be in the middle of updating ClientMemory, and `adjust` could re-enter it by
    // reserving memory for a large command.
    queueMicrotask(() => {
      if (this.#state === "ready") this.#input.adjust();
    });
  }

  goOn(): void {
    this.session.lane.goOn();
    if (this.#state === "untilDrained" && this.#pressure.mustRun()) this.#resume();
    this.#input.adjust();
  }

  onDeadlock(): void {
    if (this.#source.refused !== undefined) return;
    if (!this.session.access.isAuthenticated) {
      this.close("it has not logged in, and sends a pipeline without reading the replies");
      return;
    }
    const { log, statistics, clock } = this.#deps;
    const { bufferUse } = this;
    const why = "it sends a pipeline without reading the replies, and the node has no memory for more of them";
    log.warn({ client: this.session.id, address: this.address, why, ...bufferUse }, "closing client");
    statistics.outputLimitCloses++;
    const refused = this.#source.refuseRest(bufferUse.inputBytes + bufferUse.outputBytes);
    refused.watch(this.#output, clock, () => this.close(why));
    this.#ending.isDraining = true;
    this.#memory.note();
    this.#input.adjust();
  }

  countBytes(): number {
    const waitingBytes = this.#output.unsentBytes + this.queue.heldBytes;
    const { lane, transaction } = this.session;
    // Commands in flight still reference their input buffers, so count `lane.heldBytes` as input.
    // Ignore it while it is small, so that the total need not be updated in every turn.
    const inputBytes = Math.max(this.#decoder.reservedBytes, lane.heldBytes > LARGE_BYTES ? lane.heldBytes : 0);
    return inputBytes + (this.#socket.heldInputBytes ?? 0) + waitingBytes + transaction.queuedBytes;
  }

  hasRoomFor(reply: "next" | "behind" | "long"): boolean {
    const heldBytes = reply === "behind" ? this.queue.heldBytes : 0;
    const freeBytes = HIGH_WATER_BYTES - this.#output.turnBytes - heldBytes;
    return this.#output.unsentBytes <= freeBytes || (freeBytes >= 0 && this.#pressure.mustRun());
  }

  isPaused(call: SlotCall): boolean {
    return this.#deps.dispatcher.isCallPaused(this, call);
  }

  onProgress(): void {
    if (this.#ending.hasEnded) this.#ending.leaveBlocked();
  }

  /** Whether further input is discarded instead of executed. */
  get #isDroppingInput(): boolean {
    return this.#ending.hasEnded || this.#state === "closing" || this.#state === "closed" || this.#decoder.error !== "";
  }

  #isInputFull(): boolean {
    if (this.#isDroppingInput || this.#source.refused !== undefined) return false;
    return this.#state === "ready" ? !this.#admission.admitInput(this.#decoder) : this.#pressure.isInputFull();
  }

  onRevoked(error: string, count = 1): void {
    for (let i = 0; i < count; i++) this.#deps.statistics.countErrorText(error, this);
  }

  onHeadReady(): void {
    this.#deps.turn.whenIdle(() => this.#sendReady());
  }

  takeHead(buf: Buffer, start: number, end: number): boolean {
    const { turn } = this.#deps;
    if (turn.isBusy || this.#state === "closed" || this.#ending.isLeaving) return false;
    this.#addReply(buf, start, end);
    this.#joinTurn();
    return true;
  }

  #addReply(buf: Buffer, start: number, end: number): void {
    const at = this.#deps.turn.place(buf, start, end);
    this.#admission.noteReply(end - start);
    this.#output.addRange(at, at + end - start, 0);
  }

  /** Moves the finished replies at the head of the queue to this turn's output. */
  #sendReady(): void {
    if (this.#state === "closed") return;
    for (let place = this.queue.takeReady(); place !== undefined; place = this.queue.takeReady()) {
      const { isMuted, reply = [] } = place;
      const isGivenUp = this.#ending.endStall(place);
      if (isGivenUp) this.#state = "closing";
      if (isGivenUp || isMuted) continue;
      if (sizeOfPieces(reply) <= LARGE_BYTES) for (const piece of reply) this.#addReply(piece, 0, piece.length);
      else {
        // Record a size as the estimate of the memory that the next reply will need.
        // The first piece is enough, because a reply that is built in pieces checks for memory before each piece.
        this.#admission.noteReply(reply[0]?.length ?? 0);
        this.#output.addLong(reply);
      }
    }
    this.#joinTurn();
    if (!this.queue.isEmpty || this.#state !== "untilEmpty") return;
    // All pending replies have arrived, so resume running commands. If those replies have filled the output buffer, wait until
    // the end of the turn instead. The socket write there shows whether the client is reading.
    if (this.hasRoomFor("next")) this.#resume();
    else this.#state = "untilTurnEnd";
  }

  onTurnEnd(reply: ReplyWriter, error: string | undefined, lapse: Lapse | undefined): void {
    this.#isInTurn = false;
    if (this.#state === "closed") return;
    const output = this.#output;
    const hadShare = this.#hasFilledTurn || this.#isOverTime || output.turnBytes > TURN_OUTPUT_BYTES;
    this.#hasFilledTurn = false;
    this.#turnMs = 0;
    if (lapse !== undefined) this.queue.putBack(output.takeHeld(reply, lapse));
    const fromMs = this.#deps.clock.monotonicMs();
    const revokedCount = output.write(reply, error);
    this.#time.chargeWrite(fromMs);
    if (error !== undefined) this.onRevoked(error, revokedCount);
    if (this.queue.hasUnlogged) this.queue.settle(error, lapse);
    if (!this.#checkOutput()) return;
    this.#memory.note();
    if (!this.queue.isEmpty) this.session.lane.goOn();
    this.#ending.drainIfAnswered();
    if (this.#state === "closing") {
      this.#input.adjust();
      if (this.queue.isEmpty && !this.#isInTurn) this.#ending.finish();
    } else if (this.#pressure.isOutputFull && !this.#mustRunOn()) {
      const state = this.#state;
      if (state === "ready" || state === "untilTurnEnd" || state === "untilShare") this.#state = "untilDrained";
      this.#input.adjust();
    } else if (this.#state === "untilTurnEnd") {
      if (hadShare && this.#decoder.bufferedBytes > 0 && !this.#deps.backlog.shares.isContended) {
        this.#state = "untilWoken";
        this.#deps.backlog.add(() => this.wake(), this.session.access.table.id);
      } else this.#resume();
    }
  }

  /**
   * Whether to resume commands at the end of this turn although the output buffer is full (see `Backpressure.mustRun`).
   * This applies only in the state "untilTurnEnd". In other states, Backpressure's timer checks again later.
   */
  #mustRunOn(): boolean {
    return this.#state === "untilTurnEnd" && this.#pressure.mustRun();
  }

  get outputLimitBytes(): number {
    return replyCutoffBytes(this.#deps.outputLimits(this.session), this.#maxReplyBytes);
  }

  get #isOverTime(): boolean {
    const lateMs = this.lastActiveMs - this.#time.endMs;
    if (lateMs <= 0 && this.#turnMs <= SLICE_MS) return false;
    return this.#decoder.bufferedBytes > (lateMs > SLICE_MS ? 0 : UNBROKEN_INPUT_BYTES);
  }

  #resume(): void {
    this.#state = "ready";
    this.#run();
  }

  #onData(chunk: Buffer): void {
    if (this.#isDroppingInput) return;
    this.#source.feed(chunk, this.#state === "ready");
    this.#deps.statistics.inputBytes += chunk.length;
    this.#deps.statistics.readCount++;
    this.hasNewInput = true;
    if (this.#source.refused !== undefined) this.#memory.note();
    if (this.#state === "ready") this.#run();
    else if (this.#pressure.mustRun()) this.goOn();
    // All commands that could run have run. Account for the input that the decoder still holds.
    if (this.#decoder.heldBytes > 0) {
      // `detach` lets the decoder release the input chunk. Skip it if no input is left and the last command is only waiting for
      // the disk. That command ends soon, and keeps the chunk alive until then anyway.
      if (this.#decoder.bufferedBytes > 0 || !this.session.lane.isWorking) this.#decoder.detach();
      this.#memory.note();
      this.#input.adjust();
    }
    this.#input.noteRead(chunk.length, this.#time.shareId);
    noteChunk(chunk);
  }

  /** Runs the buffered commands until one has to wait or the connection's share of the turn is used up. */
  #run(): void {
    const { turn, clock } = this.#deps;
    if (turn.isFull) {
      // Other connections have filled this turn's reply buffer, so run in the next turn.
      this.#state = "untilTurnEnd";
      this.#joinTurn();
      return;
    }
    const decoder = this.#decoder;
    const time = this.#time;
    this.lastActiveMs = clock.monotonicMs();
    if (!time.begin(this.lastActiveMs) && this.#source.hasMore) {
      this.#state = "untilShare";
      time.wait();
      return;
    }
    turn.isWriting = true;
    this.#isRunning = true;
    const { reply } = turn;
    const { lane, access } = this.session;
    let isTimed = false;
    let start = reply.length;
    let count = 0;
    while (this.#state === "ready") {
      const got = this.#source.next();
      if (got === "error") count += this.#fail(decoder.error);
      if (got === "more" || got === "error") break;
      const mark = reply.begin();
      const isSkipped = this.session.replyMode === "skip";
      reply.protocol = this.session.protocol;
      lane.dependency = NO_DEPENDENCY;
      const result = got === "command" ? this.#command.dispatch(decoder.argv, mark) : this.#refuse();
      reply.end();
      isTimed = result === "done";
      if (result === "done") {
        this.#count(mark);
        if (access.table !== time.table) time.switchTable(this.lastActiveMs);
        if (this.session.replyMode !== "on") this.#mute(mark, isSkipped);
        else if (lane.dependency === NO_DEPENDENCY && !this.#command.mayUseData) {
          this.#output.addRange(start, mark, count);
          this.#addFinalReply(mark);
          start = reply.length;
          count = 0;
        } else if (this.queue.isEmpty) {
          turn.dependencies.add(mark, reply.length, lane.dependency);
          count++;
        } else {
          this.#output.addRange(start, mark, count);
          this.queue.addUnlogged({
            bytes: Buffer.from(reply.buf.subarray(mark, reply.length)),
            dependency: lane.dependency,
            count: 1,
          });
          reply.rewind(mark);
          start = reply.length;
          count = 0;
          if (this.queue.heldBytes > HIGH_WATER_BYTES) this.#state = "untilEmpty";
        }
        if (this.session.isClosing) this.#state = "closing";
        else if (reply.length - start > TURN_OUTPUT_BYTES || this.#isOverTime || turn.isFull) {
          this.#hasFilledTurn = turn.isFull;
          if (this.#state === "ready") this.#state = "untilTurnEnd";
        }
      } else this.#stall(result, isSkipped);
      if (this.#ownPushes !== undefined) {
        this.#output.addRange(start, reply.length, count);
        start = reply.length;
        count = 0;
        for (const bytes of this.#ownPushes) this.#placePush(bytes);
        this.#ownPushes = undefined;
      }
    }
    this.#isRunning = false;
    time.end(isTimed ? this.lastActiveMs : clock.monotonicMs());
    if (this.#ending.hasEnded) this.#closeIfStopped();
    this.#output.addRange(start, reply.length, count);
    if (this.#output.turnBytes > 0 || this.queue.hasUnlogged || this.#state !== "ready") this.#joinTurn();
    turn.isWriting = false;
    if (this.#ending.hasEnded) this.#ending.leaveBlocked();
    if (this.#state === "ready" && this.#socket.isPaused()) this.#input.adjust();
  }

  /**
   * Adds the reply that starts at `mark` as final: it is sent even if the turn's writes cannot be logged.
   * Such a failure does not undo SELECT, MULTI or the queuing of a command, so an error reply would mislead the client.
   */
  #addFinalReply(mark: number): void {
    const { reply } = this.#deps.turn;
    if (this.queue.isEmpty) {
      this.#output.addRange(mark, reply.length, 0);
      if (this.#state === "ready" && this.#output.turnBytes > TURN_OUTPUT_BYTES) this.#state = "untilTurnEnd";
      return;
    }
    this.queue.addFinal(reply.buf.subarray(mark, reply.length));
    reply.rewind(mark);
    if (this.queue.heldBytes > HIGH_WATER_BYTES) this.#state = "untilEmpty";
  }

  /** Counts and times the command whose reply has just been written from `mark` on. */
  #count(mark: number): void {
    const nowMs = this.#deps.clock.monotonicMs();
    const elapsedMs = nowMs - this.lastActiveMs;
    this.lastActiveMs = nowMs;
    this.#turnMs += elapsedMs;
    this.#command.count(mark, elapsedMs);
    if (elapsedMs > SLOW_COMMAND_MS && this.session.lane.world.local.readAhead.hasReadDisk()) this.#source.readAhead();
  }

  /** Sends the error reply for a command that was discarded without running, because it was too large or memory ran out. */
  #refuse(): DispatchResult {
    this.#admission.release();
    return this.#command.refuse(this.#source.refused?.error ?? this.#decoder.refusal);
  }

  #stall(result: Exclude<DispatchResult, "done">, isSkipped: boolean): void {
    const hasPlace = result === "later" || result === "stall";
    if (hasPlace && this.session.replyMode !== "on") {
      if (this.queue.last !== undefined) this.queue.last.isMuted = true;
      if (isSkipped) this.session.endSkip();
    }
    if (result === "later") return;
    if (result === "stall") this.#ending.stalledPlace = this.queue.last;
    const waitsForDisk = result === "stall" ? this.session.lane.isWorking : this.session.missCount > 0;
    if (waitsForDisk) this.#source.readAhead();
    this.#source.isDeferred = !hasPlace;
    this.#state = result === "retry" ? "untilWoken" : "untilEmpty";
  }

  /** Discards the reply that starts at `mark`, for CLIENT REPLY OFF or SKIP. */
  #mute(mark: number, isSkipped: boolean): void {
    this.#deps.turn.reply.rewind(mark);
    if (isSkipped) this.session.endSkip();
  }

  /** Replies with a protocol error and starts to close. Returns the number of replies added to the turn's buffer, 0 or 1. */
  #fail(text: string): number {
    this.#state = "closing";
    this.#deps.statistics.protocolErrors++;
    if (this.queue.isEmpty) {
      this.#deps.turn.reply.error(text);
      return 1;
    }
    this.queue.add().answer([errorReply(text)]);
    return 0;
  }

  #joinTurn(): void {
    if (this.#isInTurn) return;
    this.#isInTurn = true;
    this.#deps.turn.join(this);
  }

  /** Enforces the output limits. Returns false if it closed the connection. */
  #checkOutput(): boolean {
    const outputBytes = this.#output.unsentBytes + this.queue.heldBytes;
    const why = this.#guard.check(outputBytes, this.#deps.outputLimits(this.session), this.#deps.clock);
    if (why === undefined) return true;
    this.#deps.statistics.outputLimitCloses++;
    this.close(why);
    return false;
  }

  #onDrain(): void {
    if (this.#state === "closed") return;
    this.#memory.note();
    this.session.lane.goOn();
    if (this.#state === "untilDrained") this.#resume();
  }

  get isClosed(): boolean {
    return this.#state === "closed";
  }

  onInputEnd(): void {
    this.#closeIfStopped();
    this.#input.adjust();
    this.#joinTurn();
  }

  /**
   * Starts to close a connection whose input has ended, if no command is left or CLIENT PAUSE holds the next one.
   * Redis drops a paused command too. Its client has usually given up, and may have repeated it on another server.
   */
  #closeIfStopped(): void {
    const isPaused =
      this.#state === "untilWoken" && this.#source.isDeferred && this.#deps.dispatcher.awaitsUnpause(this);
    if (this.#state === "ready" || isPaused) this.#state = "closing";
  }

  release(): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#ending.stop();
    this.#deps.dispatcher.departures.forget(this);
    this.#pressure.stop();
    this.#source.refused?.stop();
    this.#admission.release();
    this.session.release();
    this.#memory.note(0);
    this.#deps.onClosed(this);
  }
}
