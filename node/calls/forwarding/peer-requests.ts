/**
 * Turns the requests of peers into calls. A command is rejected if its keys do not belong to the slot that the peer names.
 * It would otherwise write the keys to a slot in which no read finds them.
 */

import type { Argv } from "../../base/argv.ts";
import { readyCommand } from "../../commands/blocking/ready.ts";
import { keyPieceCommand } from "../../commands/keys/key-piece.ts";
import { deleteOfTypeCommand } from "../../commands/keys/pattern-delete.ts";
import { CommandRegistry, commandNamed, dataCommands } from "../../commands/registry.ts";
import type { DataCommand } from "../../commands/table/command.ts";
import { mayBlock } from "../../commands/table/command.ts";
import { NO_KEYS, SEVERAL_SLOTS, slotOfKeys, UNCLEAR_KEYS } from "../../commands/table/key-slots.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { BatchStep } from "../../shard/executor.ts";
import type { Forward } from "../../wire/forwarding/forward.ts";
import { decodeBy, RECEIPT_QUESTION } from "../../wire/forwarding/receipts.ts";
import { type ReplicaWaits, readWaitLimits } from "../multi-slot/replica-waits.ts";
import type { SplitCalls } from "../multi-slot/split.ts";
import { RECEIPTS, type ReceiptCalls } from "../receipts/receipt-calls.ts";
import type { Routes } from "../routes.ts";
import { acrossCall, batchCall, type CallTarget, commandCall, LED_SLOTS, type SlotCall } from "../slot-call.ts";
import type { Watch } from "../watch.ts";

const PEER_COMMANDS = [...dataCommands, readyCommand, keyPieceCommand, deleteOfTypeCommand];
const KEYS = commandNamed("keys");
const MISPLACED =
  "ERR the keys of a forwarded command do not belong to the slot that it was sent to: nothing was executed";

/**
 * The result of checking a peer's request. A call is to be executed, and a string is sent as an error reply.
 * Undefined means that the request goes back to the peer unexecuted, to be routed again.
 */
export type Requested = SlotCall | string | undefined;

interface PeerRequestsDeps {
  readonly routes: Routes;
  readonly split: SplitCalls;
  readonly waits: ReplicaWaits;
  readonly receipts: ReceiptCalls;
}

export class PeerRequests {
  readonly #deps: PeerRequestsDeps;
  readonly #registry = new CommandRegistry<never>(PEER_COMMANDS);
  /** The slot of the keys that were checked last. */
  #lastSlot = 0;

  constructor(deps: PeerRequestsDeps) {
    this.#deps = deps;
  }

  /** Validates one command from a batch of forwarded commands (a run), and turns it into a call. */
  ofRun(target: CallTarget, argv: Argv): Requested {
    const command = this.#check(target, argv);
    if (typeof command !== "object") return command;
    return mayBlock(command, argv)
      ? "ERR a blocking command cannot be forwarded in a batch"
      : this.#callOf(target, command, argv);
  }

  ofForward(target: CallTarget, forward: Forward, watch: Watch | undefined): Requested {
    const { routes, split, waits, receipts } = this.#deps;
    // `since` marks an EXEC whose watch must be checked against the log. Refuse it if the peer's topology is older than ours.
    // The peer may not know of a failover that has lost writes since the WATCH.
    if (forward.since !== undefined && forward.epoch < routes.epoch) return undefined;
    if (forward.isExec) return this.#ofExec(target, forward.commands, watch);
    const argv = forward.commands[0] as Argv;
    if (argv.count === 2 && argv.text(0) === RECEIPTS)
      return receipts.callOf(target, routes.self, decodeBy(RECEIPT_QUESTION, argv.view(1)));
    const limits = readWaitLimits(argv);
    if (limits !== undefined) {
      if (target.slot === LED_SLOTS && forward.epoch !== routes.epoch) return undefined;
      // Refuse a peer with an older topology. It cannot know whether a later failover has lost the writes that WAIT asks about.
      if (forward.epoch < routes.epoch) return undefined;
      const isValid = limits.count >= 0 && limits.timeoutMs >= 0 && (limits.sync?.leaderCount ?? 0) >= 0;
      return isValid ? waits.callOf(target, routes.self, limits) : ERRORS.notInteger;
    }
    if (argv.count === 3 && target.slot === LED_SLOTS && argv.text(0) === "KEYS" && argv.text(2) === "SNAPSHOT")
      return split.callOfSnapshot({ ...target, command: KEYS, argv: argv.derive("KEYS", argv.view(1)) }, routes.self);
    const command = this.#check(target, argv);
    if (typeof command !== "object") return command;
    if (target.slot !== LED_SLOTS) return this.#callOf(target, command, argv);
    if (command === keyPieceCommand) return split.callOfPiece({ ...target, command, argv });
    if (command.fanOut?.over !== "leaders") return ERRORS.crossSlot;
    // Both nodes must have the same epoch. Otherwise they may disagree on which slots this node leads, and some slots would be
    // missed or visited twice.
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

  /** Builds the call for the command that `#check` has just accepted. */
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
    // Accept keys in several slots here, without checking that the table is `Together`.
    // The command is checked again when it runs, and gets CROSSSLOT if the table is `Spread` by then.
    return (slot === SEVERAL_SLOTS && target.slot !== LED_SLOTS) || (takesAnySlot && slot >= 0) ? command : MISPLACED;
  }
}
