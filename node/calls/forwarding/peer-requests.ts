/**
 * Makes calls of what peers send. A command whose keys are not of the slot that the peer names is not executed: it
 * would write them where nobody finds them.
 */

import type { Argv } from "../../base/argv.ts";
import { readyCommand } from "../../commands/blocking/ready.ts";
import { keyPieceCommand } from "../../commands/keys/key-piece.ts";
import { deleteOfTypeCommand } from "../../commands/keys/pattern-delete.ts";
import { CommandRegistry, dataCommands } from "../../commands/registry.ts";
import type { DataCommand } from "../../commands/table/command.ts";
import { mayBlock } from "../../commands/table/command.ts";
import { NO_KEYS, SEVERAL_SLOTS, slotOfKeys, UNCLEAR_KEYS } from "../../commands/table/key-slots.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { BatchStep } from "../../shard/executor.ts";
import type { Forward } from "../../wire/forwarding/forward.ts";
import { type ReplicaWaits, readWaitLimits } from "../multi-slot/replica-waits.ts";
import type { SplitCalls } from "../multi-slot/split.ts";
import type { Routes } from "../routes.ts";
import { acrossCall, batchCall, type CallTarget, commandCall, LED_SLOTS, type SlotCall } from "../slot-call.ts";
import type { Watch } from "../watch.ts";

const PEER_COMMANDS = [...dataCommands, readyCommand, keyPieceCommand, deleteOfTypeCommand];
const MISPLACED =
  "ERR the keys of a forwarded command do not belong to the slot that it was sent to: nothing was executed";

/** A call; or the text of the error that the peer gets; or undefined, where the request is refused. */
export type Requested = SlotCall | string | undefined;

interface PeerRequestsDeps {
  readonly routes: Routes;
  readonly split: SplitCalls;
  readonly waits: ReplicaWaits;
}

export class PeerRequests {
  readonly #deps: PeerRequestsDeps;
  readonly #registry = new CommandRegistry<never>(PEER_COMMANDS);
  /** The slot of the keys that were checked last. */
  #lastSlot = 0;

  constructor(deps: PeerRequestsDeps) {
    this.#deps = deps;
  }

  /** One command of a run. */
  ofRun(target: CallTarget, argv: Argv): Requested {
    const command = this.#check(target, argv);
    if (typeof command !== "object") return command;
    return mayBlock(command, argv)
      ? "ERR a blocking command cannot be forwarded in a batch"
      : this.#callOf(target, command, argv);
  }

  ofForward(target: CallTarget, forward: Forward, watch: Watch | undefined): Requested {
    const { routes, split, waits } = this.#deps;
    // A peer that is behind does not know whether the slot has lost writes since its watch began.
    if (forward.since !== undefined && forward.epoch < routes.epoch) return undefined;
    if (forward.isExec) return this.#ofExec(target, forward.commands, watch);
    const argv = forward.commands[0] as Argv;
    const limits = readWaitLimits(argv);
    if (limits !== undefined) {
      if (target.slot === LED_SLOTS && routes.hasFailover && forward.epoch !== routes.epoch) return undefined;
      // A peer that is behind does not know whether the slot has lost writes since.
      if (routes.hasFailover && forward.epoch < routes.epoch) return undefined;
      const isValid = limits.count >= 0 && limits.timeoutMs >= 0 && (limits.sync?.leaderCount ?? 0) >= 0;
      return isValid ? waits.callOf(target, routes.self, limits) : ERRORS.notInteger;
    }
    const command = this.#check(target, argv);
    if (typeof command !== "object") return command;
    if (target.slot !== LED_SLOTS) return this.#callOf(target, command, argv);
    if (command === keyPieceCommand) return split.callOfPiece({ ...target, command, argv });
    if (command.fanOut?.over !== "leaders") return ERRORS.crossSlot;
    // By another topology this node may lead other slots than the peer means: some would be missed, or asked twice.
    return forward.epoch === routes.epoch ? split.callOfLeader({ ...target, command, argv }, routes.self) : undefined;
  }

  #ofExec(target: CallTarget, commands: readonly Argv[], watch: Watch | undefined): Requested {
    const steps: BatchStep[] = [];
    for (const argv of commands) {
      const command = this.#check(target, argv, target.table.isTogether || steps.length > 0);
      if (typeof command !== "object") return command;
      steps.push({ command, argv });
    }
    return batchCall(target, steps, watch);
  }

  /** The call of the command that was checked last. */
  #callOf(target: CallTarget, command: DataCommand, argv: Argv): SlotCall {
    return (this.#lastSlot === SEVERAL_SLOTS ? acrossCall : commandCall)(target, command, argv);
  }

  #check(target: CallTarget, argv: Argv, takesAnySlot = false): DataCommand | string | undefined {
    if (target.slot >= target.table.slots) return undefined;
    const command = this.#registry.resolve(argv);
    if (typeof command === "string") return command;
    if (command.scope !== "data") return "ERR only data commands can be forwarded";
    const slot = slotOfKeys(command.keys, argv, target.table);
    this.#lastSlot = slot;
    if (slot === target.slot || slot === NO_KEYS || slot === UNCLEAR_KEYS) return command;
    // A call over several slots is checked once more when it runs, and gets a CROSSSLOT if the table was spread meanwhile.
    return (slot === SEVERAL_SLOTS && target.slot !== LED_SLOTS) || (takesAnySlot && slot >= 0) ? command : MISPLACED;
  }
}
