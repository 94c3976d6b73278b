/**
 * Runs a blocking pop or stream read whose keys are in several slots, which may have different leaders. The client's node first
 * checks which keys have data. A pop takes from the first such key, and a read from all of them. If no key has data, the command
 * waits until a leader reports data for one of its keys (lookouts.ts), and then takes from that key.
 *
 * Invariants
 * 1. At most one single-key pop is in flight at a time, and its reply is always awaited.
 * 2. A timeout or CLIENT UNBLOCK takes effect only after the pop in flight has found nothing. Neither interrupts the first
 *    check of the keys.
 * 3. The timeout reply is sent only after the leaders of all keys have confirmed once more that they have no data.
 * 4. A client that disconnected before an element arrived takes nothing. If it disconnects while its pop is in flight, the
 *    element is pushed back.
 */

import type { Argv } from "../../base/argv.ts";
import type { Timer } from "../../base/clock.ts";
import { parseReadiness } from "../../commands/blocking/ready.ts";
import { type KeyByKey, type KeyPart, splitKeyByKey } from "../../commands/multi-slot/key-by-key.ts";
import { commandNamed } from "../../commands/registry.ts";
import { mayBlock } from "../../commands/table/command.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";
import { slotOf } from "../../meta/slot.ts";
import { isErrorReply, isNilReply, lineEnd } from "../../resp/reply-scan.ts";
import type { CallWorld } from "../call-world.ts";
import { Parts } from "../multi-slot/parts.ts";
import type { TableCommand } from "../multi-slot/split.ts";
import type { OpenCall } from "../open-call.ts";
import { errorReply, NOT_SERVED } from "../replies/refusals.ts";
import { render, renderShort } from "../replies/replies.ts";
import { type CommandCall, commandCall, LED_SLOTS, type RunningTask, type TaskCall, taskCall } from "../slot-call.ts";
import { releaseReply } from "./blocked.ts";
import { BlockingCall } from "./blocking-call.ts";
import { UNBLOCK_WAIT_MS } from "./blocking-wait.ts";
import {
  beginAlone,
  isUnserved,
  type KeyWaiter,
  type Lookout,
  type Lookouts,
  MAX_LOOKOUTS,
  READY,
} from "./lookouts.ts";
import { noteCall } from "./note-call.ts";

/** Limits the keys of one command, because each key needs its own call and all those calls begin in one turn. */
export const MAX_SPREAD_KEYS = 4096;
const TOO_MANY_KEYS = `ERR a command over several slots can wait for at most ${MAX_SPREAD_KEYS} keys`;
const TOO_MANY_LOOKOUTS = `ERR the clients of this node already wait for this table's share of ${MAX_LOOKOUTS} keys in commands over several slots: wait for fewer keys, or give them one {hash tag}`;
/**
 * How long after its start a command still serves a client that has stopped sending. That client may only have half-closed.
 * Without a limit, a check of the keys that waits out a failover would take a job for a worker that has stopped.
 * If more commands follow, the limit is `UNBLOCK_WAIT_MS`, because they are dropped with the pop.
 */
const HALF_CLOSED_MS = 100;
const NO_REPLY: Buffer = Buffer.alloc(0);

type Release = Exclude<Parameters<BlockingCall["unblock"]>[0], "ended">;

interface SlotKey extends KeyPart {
  readonly slot: number;
}

export interface SpreadWaitDeps {
  readonly world: CallWorld;
  readonly lookouts: Lookouts;
  /** Records for WAIT that the command has written to a slot. The write was routed by the topology of `epoch` or a later one. */
  readonly onWritten: (slot: number, epoch: number) => void;
  /** Closes the client's connection, as after any blocked pop whose outcome is unknown. */
  readonly hangUp: (why: string) => void;
}

export class SpreadWait {
  /** The task that represents this command in the client's lane. */
  readonly call: TaskCall;
  readonly #what: TableCommand;
  readonly #deps: SpreadWaitDeps;
  readonly #outcome = Promise.withResolvers<Buffer>();
  readonly #places: { readonly lookout: Lookout; readonly waiter: KeyWaiter }[] = [];
  #state: "new" | "checking" | "waiting" | "woken" | "done" = "new";
  #released: Release | undefined;
  /** Whether the client's connection is fully closed, as opposed to half-closed. */
  #isGone = false;
  #startMs = 0;
  /** How long after its start the command still serves its client, once that has closed its sending side. */
  #graceMs = Number.POSITIVE_INFINITY;
  /** The in-flight command that pops or reads from one of the keys. */
  #taking: OpenCall | undefined;
  #timer: Timer | undefined;
  /** Checks all keys a last time before the timeout reply. Set when the command starts to wait. */
  #finalCheck: (() => Promise<Buffer | undefined>) | undefined;
  /** How long the last check of the keys (`#finalCheck`) waits for a slot to have a leader. */
  #lastWaitMs = UNBLOCK_WAIT_MS;

  /** @param what the blocking command. Its `argv` is retained for as long as the client waits. */
  constructor(what: TableCommand, deps: SpreadWaitDeps) {
    this.#what = what;
    this.#deps = deps;
    const task = { node: deps.world.routes.self, argv: what.argv, isWrite: false, run: () => this.#run() };
    this.call = taskCall({ ...what, slot: LED_SLOTS }, task);
  }

  get isBlocked(): boolean {
    return this.#state !== "new" && this.#state !== "done" && mayBlock(this.#what.command, this.#what.argv);
  }

  get blockedCommand(): TableCommand | undefined {
    return this.isBlocked ? this.#what : undefined;
  }

  /** Whether the client counts as disconnected, so that nothing may be taken for it. */
  get #hasLeft(): boolean {
    if (this.#isGone || (this.#state === "woken" && this.#released === "silently")) return true;
    return this.#deps.world.clock.monotonicMs() - this.#startMs > this.#graceMs;
  }

  /** Ends the wait. If a pop in flight returns elements, they still become the reply. */
  unblock(given: Release | "ended"): void {
    if (!this.isBlocked) return;
    if (given === "silently") this.#graceMs = HALF_CLOSED_MS;
    else if (given === "ended") this.#graceMs = Math.min(this.#graceMs, UNBLOCK_WAIT_MS);
    // `ended` means that the client has closed its sending side. If the first check of the keys is still running (no
    // `#finalCheck` yet), the client gets the data that this check finds within `#graceMs`, and no later data.
    const ending = this.#finalCheck === undefined ? "timeout" : "silently";
    const how = given === "ended" ? ending : given;
    // Once the wait is ending, ignore further requests to end it, unless the client has left.
    // The final check of the keys may have a pop in flight, which a second timeout must not cancel.
    if (this.#released !== undefined && how !== "silently") return;
    this.#released = how;
    if (this.#state === "waiting") this.#release();
    if (this.#state !== "woken") return;
    if (this.#taking?.state === "waiting") this.#taking.cancel();
    else if (this.#taking instanceof BlockingCall) this.#taking.unblock({ error: NOT_SERVED });
  }

  #timeOut(): void {
    this.#lastWaitMs = this.#deps.world.routes.waitMs;
    this.unblock("timeout");
  }

  /**
   * Ends the wait. Before a timeout reply, all keys are checked once more.
   * The lack of a wake-up does not prove that a key is empty, because its slot may have had no leader.
   */
  #release(): void {
    if (this.#released !== "timeout" || this.#finalCheck === undefined) {
      this.#end(this.#emptyReply());
      return;
    }
    this.#state = "woken";
    this.#finalCheck().then(
      (reply) => this.#end(reply ?? this.#emptyReply()),
      (error: unknown) => this.#fail(error),
    );
  }

  /** Takes from the first key that has data, and returns the reply. Returns undefined if no leader has found data. */
  async #takeAny(split: KeyByKey, keys: readonly SlotKey[]): Promise<Buffer | undefined> {
    const parts = new Parts(this.#deps.world, this.#lastWaitMs);
    const answers = await parts.ask(keys.map((key) => this.#askOf(split, key, "NOW")));
    let error: Buffer | undefined;
    for (const [i, answer] of answers.entries()) {
      if (this.#released === "silently") return undefined;
      const hasData = !isErrorReply(answer) && parseReadiness(answer).count > 0;
      const reply = hasData ? await this.#take(split, keys[i] as SlotKey) : answer;
      if (isErrorReply(reply)) error ??= hasKeyChanged(reply) ? undefined : reply;
      else if (reply.length === 0) error ??= errorReply(NOT_SERVED);
      else if (hasData && !isNilReply(reply)) return reply;
    }
    return this.#released === "silently" ? undefined : error;
  }

  #run(): RunningTask {
    const { command, argv } = this.#what;
    const timeoutMs = command.timeoutMs?.(argv) ?? 0;
    const positions = findKeyPositions(command.keys, argv) ?? [];
    this.#state = "checking";
    this.#startMs = this.#deps.world.clock.monotonicMs();
    if (typeof timeoutMs === "string") this.#end(errorReply(timeoutMs));
    else if (positions.length > MAX_SPREAD_KEYS) this.#end(errorReply(TOO_MANY_KEYS));
    else {
      if (timeoutMs > 0) this.#timer = this.#deps.world.clock.after(timeoutMs, () => this.#timeOut());
      const { table } = this.#what;
      const keys = positions.map((at) => ({
        position: at,
        slot: slotOf(argv.buf, argv.start(at), argv.end(at), table),
      }));
      this.#checkKeys(splitKeyByKey(command, argv), keys).catch((error: unknown) => this.#fail(error));
    }
    const finishNow = () => {
      this.#isGone = true;
      this.unblock("silently");
    };
    return { reply: this.#outcome.promise, finishNow };
  }

  async #checkKeys(split: KeyByKey, keys: readonly SlotKey[]): Promise<void> {
    const reply = await (split.isRead ? this.#readAll(split, keys) : this.#popFirst(split, keys));
    if (reply !== undefined) this.#end(reply);
    else if (this.#released !== undefined || !this.isBlocked) this.#end(this.#emptyReply());
    else this.#join(split, keys);
  }

  /** Pops from the first key that has data, without waiting for the leaders of the later keys. */
  async #popFirst(split: KeyByKey, keys: readonly SlotKey[]): Promise<Buffer | undefined> {
    const asked = keys.map((key) => ({ key, ...beginAlone(this.#deps.world, this.#askOf(split, key, "NOW")) }));
    try {
      for (const { key, reply } of asked) {
        const answer = await reply;
        if (isErrorReply(answer)) return answer;
        if (this.#hasLeft) return undefined;
        const popped = parseReadiness(answer).count > 0 ? await this.#take(split, key) : undefined;
        if (popped !== undefined && !isNilReply(popped)) return popped;
      }
      return undefined;
    } finally {
      for (const { open } of asked) open.cancel();
    }
  }

  /** Reads from all streams that have data. Every key is checked for errors before any consumer group is changed. */
  async #readAll(split: KeyByKey, keys: readonly SlotKey[]): Promise<Buffer | undefined> {
    const { world, onWritten } = this.#deps;
    const { command, protocol } = this.#what;
    const answers = await new Parts(world).ask(keys.map((key) => this.#askOf(split, key, "NOW")));
    const refusal = answers.find(isErrorReply);
    if (refusal !== undefined || this.#hasLeft) return refusal;
    const found = answers.map(parseReadiness);
    for (const [i, key] of keys.entries()) key.start = found[i]?.start;
    const ready = keys.filter((_, i) => found[i]?.count !== 0);
    const { epoch } = world.routes;
    const takes = ready.map((key) => this.#callOf(key, split.take(key, false)));
    const { note } = split;
    const notes = note
      ? keys.filter((_, i) => found[i]?.count === 0).map((key) => noteCall(this.#what, note(key)))
      : [];
    const replies = (await new Parts(world).ask([...takes, ...notes])).slice(0, takes.length);
    if (command.isWrite) for (const { slot } of ready) onWritten(slot, epoch);
    const served = replies.filter((reply) => !isNilReply(reply) && !isErrorReply(reply));
    const error = replies.find(isErrorReply);
    // If one stream returned an error, XREAD fails as a whole. XREADGROUP still returns the entries of the other streams, because
    // they are already marked as delivered.
    if (served.length === 0 || (error !== undefined && !command.isWrite)) return error;
    return render(this.#deps.world.memory, protocol, (reply) => {
      if (protocol === 2) reply.array(served.length);
      else reply.map(served.length);
      for (const one of served) reply.raw(one, lineEnd(one, 0));
    });
  }

  #join(split: KeyByKey, keys: readonly SlotKey[]): void {
    this.#finalCheck = () => this.#takeAny(split, keys);
    const isBusy = () => this.#state !== "waiting";
    for (const key of keys) {
      const waiter: KeyWaiter = {
        get isBusy() {
          return isBusy();
        },
        appetite: split.appetite,
        wake: () => this.#wake(split, key),
        fail: (reply) => this.#end(reply),
      };
      const lookout = this.#deps.lookouts.join(this.#askOf(split, key, "WAIT"), waiter);
      if (lookout === undefined) {
        this.#end(errorReply(TOO_MANY_LOOKOUTS));
        return;
      }
      this.#places.push({ lookout, waiter });
    }
    this.#wait();
  }

  #wait(): void {
    this.#state = "waiting";
    for (const { lookout } of this.#places) lookout.watch();
  }

  async #wake(split: KeyByKey, key: SlotKey): Promise<void> {
    this.#state = "woken";
    const reply = await this.#take(split, key);
    // Since the key was reported ready, it may have changed its type or lost its consumer group (`hasKeyChanged`). Do not send
    // that error to the client. Wait again, and let the lookout's next READY decide whether the change ends the wait.
    if (!isUnserved(reply) && !isNilReply(reply) && !hasKeyChanged(reply)) this.#end(reply);
    else if (this.#released !== undefined) this.#release();
    else this.#wait();
  }

  /**
   * Pops or reads from one key, and returns the reply. The reply is nil if the key had no data, or if the client has left and the
   * popped element was pushed back. Returns an empty buffer if the wait ended before the pop was sent.
   */
  async #take(split: KeyByKey, key: SlotKey): Promise<Buffer> {
    const { world, onWritten, hangUp } = this.#deps;
    const isWoken = this.#state === "woken";
    if (isWoken && this.#what.command.isWrite) {
      const released = this.#released;
      await new Promise<void>((resolve) => world.sockets.catchUp(resolve));
      if (this.#released !== released) return NO_REPLY;
    }
    const taking = beginAlone(world, this.#callOf(key, split.take(key, isWoken)), hangUp);
    this.#taking = taking.open;
    const reply = await taking.reply;
    this.#taking = undefined;
    if (reply.length === 0 || isNilReply(reply) || isErrorReply(reply)) return reply;
    if (this.#what.command.isWrite) onWritten(key.slot, taking.open.epoch);
    if (!this.#hasLeft || split.putBack === undefined) return reply;
    await this.#putBack(key, split.putBack(reply));
    return renderShort(2, (nil) => nil.nilArray());
  }

  async #putBack({ slot }: SlotKey, write: Argv): Promise<void> {
    const { table, protocol } = this.#what;
    const { world } = this.#deps;
    const call = commandCall({ table, slot, protocol }, commandNamed(write.text(0).toLowerCase()), write);
    const reply = await beginAlone(world, call).reply;
    if (!isErrorReply(reply)) return;
    const reason = reply.toString("latin1", 1, reply.length - 2);
    world.log.warn(
      { table: table.name, slot, reason },
      "an element popped for a disconnected client could not be restored",
    );
  }

  #askOf(split: KeyByKey, key: SlotKey, mode: "NOW" | "WAIT"): CommandCall {
    return commandCall({ table: this.#what.table, slot: key.slot, protocol: 2 }, READY, split.ask(key, mode));
  }

  #callOf({ slot }: Pick<SlotKey, "slot">, argv: Argv): CommandCall {
    const { table, protocol, command } = this.#what;
    return commandCall({ table, slot, protocol }, command, argv);
  }

  #emptyReply(): Buffer {
    const how = this.#released ?? "timeout";
    return how === "silently" ? NO_REPLY : releaseReply(this.#callOf({ slot: LED_SLOTS }, this.#what.argv), how);
  }

  #fail(error: unknown): void {
    this.#outcome.reject(error);
    this.#end(NO_REPLY);
  }

  #end(reply: Buffer): void {
    this.#state = "done";
    this.#timer?.cancel();
    for (const { lookout, waiter } of this.#places.splice(0)) lookout.leave(waiter);
    this.#outcome.resolve(reply);
  }
}

/** Whether the error says that the key has another type, or has lost its group. */
function hasKeyChanged(reply: Buffer): boolean {
  return /^-(WRONGTYPE|NOGROUP) /.test(reply.toString("latin1", 0, 16));
}
