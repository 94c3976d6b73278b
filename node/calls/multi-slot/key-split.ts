/**
 * A command whose keys are in several slots, such as MGET. It makes one call (a part) for each slot, and joins their replies.
 * The parts run in one of two ways:
 * - In the client's lane, like pipelined commands. The lane keeps each slot's calls in order, so the client's next command need
 *   not wait for the reply.
 * - As a task, with a lane for each part. The client's other commands wait. This suits a command that needs no round trip, or
 *   that has more parts than the client's lane may have in flight.
 */

import { assert } from "../../base/assert.ts";
import { joinParts, type SlotPart, splitCommand } from "../../commands/multi-slot/fan-out.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { CallWorld } from "../call-world.ts";
import type { Lane } from "../lane.ts";
import { render } from "../replies/replies.ts";
import { type CommandCall, commandCall, LARGE_BYTES, type RunningTask, weigh } from "../slot-call.ts";
import { Parts } from "./parts.ts";
import type { TableCommand } from "./split.ts";
import { STOPPED } from "./walk-calls.ts";

export class KeySplit {
  readonly #world: CallWorld;
  readonly #lane: Lane;
  readonly #what: TableCommand;
  #knownParts: readonly SlotPart[] | undefined;

  /** @param lane the lane of the client that sent the command. */
  constructor(lane: Lane, what: TableCommand) {
    this.#world = lane.world;
    this.#lane = lane;
    this.#what = what;
  }

  get partCount(): number {
    return this.#parts.length;
  }

  /** The command is split on first use. For a large command, that happens in its task, after the checks of time and memory. */
  get #parts(): readonly SlotPart[] {
    const { command, argv, table } = this.#what;
    this.#knownParts ??= splitCommand(command, argv, table);
    return this.#knownParts;
  }

  /** Whether the parts should run in the client's lane now. `callCount` is the number of calls whose replies the client is owed. */
  suitsLane(callCount: number): boolean {
    const { table, command, argv } = this.#what;
    const { window, isHeldUp } = this.#lane;
    const weightBytes = weigh(argv);
    if (isHeldUp || weightBytes > LARGE_BYTES || !window.admitsSmall(weightBytes)) return false;
    const awaitsCommit = table.isConsistent || (command.isWrite && this.#world.local.isSynchronous(table.id));
    const needsRoundTrip = callCount > 0 || awaitsCommit || this.#parts.some((part) => !this.#isLocal(part));
    return needsRoundTrip && window.hasRoomBeside(callCount + this.partCount - 1);
  }

  /**
   * Runs the parts in the client's lane, and resolves with the reply once it is safe to send.
   * @param onHeld is called with each change in the size of the parts' replies that wait to be joined.
   */
  async runInLane(onHeld: (changeBytes: number) => void): Promise<Buffer> {
    // Remote parts go first, so that they are in flight while a local part waits for the disk.
    const parts = this.#parts.toSorted((a, b) => Number(this.#isLocal(a)) - Number(this.#isLocal(b)));
    const replies = await new Parts(this.#world).askInLane(this.#callsOf(parts), this.#lane, onHeld);
    return this.#render(parts, replies);
  }

  /** Runs the parts as a task (`Task.run`). */
  runAsTask(reply: ReplyWriter): RunningTask | undefined {
    const parts = this.#parts;
    const running = new Parts(this.#world);
    const replies = running.run(this.#callsOf(parts));
    if (!(replies instanceof Promise)) {
      this.#join(parts, replies, reply);
      return undefined;
    }
    const later = replies.then((all: readonly Buffer[]) => {
      // Small replies widen the lane's window, so that the client's next commands of this size fit into it.
      for (const one of all) this.#lane.window.noteReply(one.length);
      return this.#render(parts, all);
    });
    return this.#what.command.isWrite ? { reply: later } : { reply: later, finishNow: () => running.cancel() };
  }

  #isLocal({ slot }: SlotPart): boolean {
    return this.#world.routes.isLocal(this.#what.table.id, slot);
  }

  #callsOf(parts: readonly SlotPart[]): CommandCall[] {
    const { table, protocol, command } = this.#what;
    return parts.map(({ slot, argv }) => commandCall({ table, slot, protocol }, command, argv));
  }

  #render(parts: readonly SlotPart[], replies: readonly Buffer[]): Buffer {
    if (replies.some((one) => one.length === 0)) return STOPPED;
    return render(this.#world.memory, this.#what.protocol, (into) => this.#join(parts, replies, into));
  }

  #join(parts: readonly SlotPart[], replies: readonly Buffer[], into: ReplyWriter): void {
    const { fanOut } = this.#what.command;
    assert(fanOut?.over === "keys", "only a command that says so is split by keys");
    const answered = parts.map(({ places }, i) => ({ places, reply: replies[i] as Buffer }));
    joinParts(fanOut.join, answered, into);
  }
}
