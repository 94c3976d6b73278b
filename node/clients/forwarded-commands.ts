/**
 * Commands of clients that are on their way to the leaders of their slots.
 * Invariants: a command that was sent is never sent again unless the peer refused it; commands of one connection for
 * one slot are executed in their order: refused ones are tried again one after the other when nothing of the
 * connection is on its way any more, and not at all where a later one for the same slot was executed meanwhile.
 */

import type { Argv } from "../base/argv.ts";
import type { Clock } from "../base/clock.ts";
import type { ForwardedOne, Forwarder, ForwardResult } from "../calls/forwarding.ts";
import type { RefusedForward } from "../calls/forwards-in-flight.ts";
import { errorReply, LEADER_LOST, outcomeUnknownText } from "../calls/refusals.ts";
import type { Routes } from "../calls/routes.ts";
import type { TableView } from "../calls/tables.ts";
import type { NodeId, TableId } from "../meta/ids.ts";
import type { Protocol } from "../resp/reply.ts";
import { releaseReply } from "./blocking.ts";
import type { Client, Verdict } from "./client.ts";
import type { CommandPlan } from "./command-plan.ts";
import type { PendingReply } from "./reply-queue.ts";
import { type SlotRunner, type TableCommand, waitEndOf } from "./slot-runner.ts";

const OVERTAKEN =
  "TRYAGAIN not executed: the slot's leader changed while commands of this connection were on their way";

export interface ForwardTarget {
  readonly plan: CommandPlan;
  /** Read before `send` returns: it puts its own copy here. */
  argv: Argv;
  readonly table: TableView;
  readonly slot: number;
  readonly node: NodeId;
}

export interface ForwardedCommandsDeps {
  readonly clock: Clock;
  readonly forwarder: Forwarder;
  readonly routes: Routes;
  readonly slots: SlotRunner;
}

export class ForwardedCommands {
  readonly deps: ForwardedCommandsDeps;

  constructor(deps: ForwardedCommandsDeps) {
    this.deps = deps;
  }

  /** Sends a command and takes its place in the client's replies. */
  send(client: Client, target: ForwardTarget): Verdict {
    const { forwards } = client;
    if (forwards.count === 0) forwards.epoch = this.deps.routes.epoch;
    forwards.count++;
    target.argv = target.plan.isBlocking ? target.argv.own() : target.argv.shared();
    const sent = new ForwardedCommand(this, client, target);
    const { forwarder } = this.deps;
    if (!target.plan.isBlocking) {
      forwarder.forwardOne(target.node, sent);
      return "later";
    }
    const { table, slot, epoch, protocol, argv } = sent;
    const request = { table, scope: { slot }, epoch, protocol, commands: [argv], isExec: false, watchId: undefined };
    const pending = forwarder.forward(target.node, request, sent);
    client.blocked = {
      cancel: () => {
        pending.cancel();
        return true;
      },
      unblock: (how) => {
        sent.released = how;
        pending.recall();
      },
    };
    return "stall";
  }

  /** Whether another command may go out, or run here, beside those on their way. */
  isSteady(client: Client, epoch: number): boolean {
    const { forwards } = client;
    return !forwards.hasRefused && (forwards.count === 0 || forwards.epoch === epoch);
  }
}

class ForwardedCommand implements ForwardedOne, RefusedForward {
  readonly place: PendingReply;
  readonly target: ForwardTarget;
  readonly #owner: ForwardedCommands;
  readonly #client: Client;
  /** By CLIENT UNBLOCK: what it is answered with, unless the peer has served it meanwhile. */
  released: "timeout" | "error" | undefined;

  constructor(owner: ForwardedCommands, client: Client, target: ForwardTarget) {
    this.#owner = owner;
    this.#client = client;
    this.target = target;
    this.place = client.queue.add();
  }

  get table(): TableId {
    return this.target.table.id;
  }

  get slot(): number {
    return this.target.slot;
  }

  get epoch(): number {
    return this.#client.forwards.epoch;
  }

  get protocol(): Protocol {
    return this.#client.session.protocol;
  }

  get argv(): Argv {
    return this.target.argv;
  }

  async retry(isOvertaken: boolean): Promise<Buffer> {
    if (isOvertaken) return errorReply(OVERTAKEN);
    if (this.target.plan.isBlocking) return errorReply(LEADER_LOST);
    const { clock, slots } = this.#owner.deps;
    const deadlineMs = waitEndOf(this.#client, clock.monotonicMs());
    return await slots.run(this.tableCommand, this.target.slot, deadlineMs);
  }

  answer(reply: Buffer): void {
    this.place.answer(reply);
  }

  get tableCommand(): TableCommand {
    const { plan, argv, table } = this.target;
    const { protocol } = this.#client.session;
    return { table, command: plan.data as NonNullable<CommandPlan["data"]>, argv, protocol };
  }

  onForwardReply(buf: Buffer, start: number, end: number): void {
    const { forwards } = this.#client;
    forwards.count--;
    forwards.noteExecuted(this.target.slot, end - start);
    this.place.answerRange(buf, start, end);
    if (forwards.count === 0 && forwards.hasRefused) void forwards.retryRefused();
  }

  onForwardResult(result: ForwardResult): void {
    const { forwards } = this.#client;
    forwards.count--;
    if (this.target.plan.isBlocking) this.#client.blocked = undefined;
    switch (result.kind) {
      case "reply":
        forwards.noteExecuted(this.target.slot, result.end - result.start);
        this.place.answerRange(result.buf, result.start, result.end);
        break;
      case "unknown":
        this.place.answer(errorReply(outcomeUnknownText(result.error)));
        break;
      case "refused":
      case "unreachable":
      case "watchBroken":
        if (this.released === undefined) forwards.addRefused(this);
        else this.place.answer(releaseReply(this.tableCommand, this.released));
        break;
    }
    if (forwards.count === 0 && forwards.hasRefused) void forwards.retryRefused();
  }
}
