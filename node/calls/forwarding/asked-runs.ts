/**
 * Batches single commands for one peer into runs, and tracks the runs that wait for answers. A run is one message with many
 * commands. It is sent at the end of the turn, when it is full, or ahead of a later message that must not overtake it.
 *
 * Invariants: a command belongs to one run, which is sent once. Each command gets one result.
 */

import { ByteWriter } from "../../base/bytes/byte-writer.ts";
import type { PeerLink } from "../../peers/peer-link.ts";
import {
  type ForwardRunReply,
  MAX_RUN_COMMANDS,
  writeRunCommand,
  writeRunPlace,
} from "../../wire/forwarding/forward-run.ts";
import { protocolError } from "../../wire/protocol-error.ts";
import type { Sender, SentTicket } from "../receipts/senders.ts";
import type { Reply } from "../replies/replies.ts";
import { isBlocking, type SlotCall } from "../slot-call.ts";
import type { ForwardRoom } from "./forward-room.ts";

/** Why a forwarded call will get no answer. */
export interface ReplyLoss {
  readonly why: string;
  /** Whether the peer may still execute the call. */
  readonly isLinkOpen: boolean;
  /** For how long the peer had been silent. That time counts towards a write's wait for a leader. */
  readonly silentMs: number;
}

/** A call that is sent to a peer. It gets exactly one result. */
export interface AskedCall {
  readonly call: SlotCall;
  readonly epoch: number;
  readonly laneNumber: number;
  readonly ticket?: SentTicket | undefined;
  /** Asks the peer to hand the call back unexecuted. Undefined if the call cannot be recalled. */
  recall: (() => void) | undefined;
  /**
   * Called when a blocking pop is sent to a peer.
   * `decline` reports to the peer that the client has stopped sending.
   */
  onSentAsPop?(decline: () => void): void;
  /** The reply is `buf[start, end)`, valid during this call. */
  onReply(buf: Buffer, start: number, end: number): void;
  onLongReply(reply: Reply): void;
  /**
   * Called when the leader has elements for this blocked pop, and asks whether the client is still there before it pops them.
   * Call `answer` exactly once, with true if the client still waits.
   */
  onOffer?(answer: (isWaiting: boolean) => void): void;
  /**
   * Withdraws a waiting pop and sends it again, if its table has got receipts or a later term since it was sent.
   * The next leader could not report its outcome otherwise.
   */
  renewTicket?(): void;
  /**
   * The peer did not execute the call.
   * @param hasBlocked the call is a pop that had blocked at the peer.
   */
  onRefused(hasBlocked?: boolean): void;
  /** No answer will come, because the link broke, or because this node has given up on the peer while the link is open. */
  onLost(loss: ReplyLoss): void;
}

/** Takes the place of a call that has stopped waiting, and drops the answer that the peer still owes. */
export class AbandonedCall implements AskedCall {
  readonly call: SlotCall;
  readonly epoch: number;
  readonly laneNumber: number;
  recall: undefined;

  constructor({ call, epoch, laneNumber }: AskedCall) {
    this.call = call;
    this.epoch = epoch;
    this.laneNumber = laneNumber;
  }

  onReply(): void {}
  onLongReply(): void {}
  onRefused(): void {}
  onLost(): void {}
}

/**
 * A command above this weight gets its own message.
 * Adding it to a run would cost another copy and delay the run's other commands.
 */
const MAX_COMMAND_BYTES = 32 * 1024;
/** A run is sent when it reaches this size, so that the peer does not execute too much at once. */
const FULL_RUN_BYTES = 64 * 1024;

/**
 * A batch of commands that was forwarded in one message.
 * `waiters` has one entry per command, which becomes undefined when the reply arrives.
 */
interface Run {
  readonly waiters: (AskedCall | undefined)[];
  unansweredCount: number;
}

export class AskedRuns {
  readonly #newId: () => number;
  readonly #sent = new Map<number, Run>();
  readonly #body = new ByteWriter(2 * FULL_RUN_BYTES);
  readonly #link: PeerLink;
  readonly #room: ForwardRoom;
  #gathered: AskedCall[] = [];
  /** The sender of the tickets in `#gathered`. */
  #sender: Sender | undefined;
  #isScheduled = false;
  /** Commands that have no answer yet, sent or not. */
  commandCount = 0;
  readonly #atTurnEnd = (): void => {
    this.#isScheduled = false;
    this.send();
    this.#link.flush();
  };

  constructor(link: PeerLink, newId: () => number, room: ForwardRoom) {
    this.#link = link;
    this.#room = room;
    this.#newId = newId;
  }

  has(id: number): boolean {
    return this.#sent.has(id);
  }

  /** Adds a call to the current run. Returns false if the call needs its own message. */
  add(one: AskedCall): boolean {
    const { call, ticket } = one;
    if (call.kind !== "command" || isBlocking(call) || call.weightBytes > MAX_COMMAND_BYTES) return false;
    const first = this.#gathered[0];
    if (first !== undefined && !isAlike(first, one)) this.send();
    if (ticket !== undefined && ticket.owner !== this.#sender) {
      if (this.#sender !== undefined) this.send();
      this.#sender = ticket.owner;
    }
    writeRunPlace(this.#body, call.slot, one);
    writeRunCommand(this.#body, call.argv);
    this.#gathered.push(one);
    this.commandCount++;
    this.#room.add(call, 1);
    if (this.#gathered.length === MAX_RUN_COMMANDS || this.#body.length >= FULL_RUN_BYTES) this.send();
    else if (!this.#isScheduled) {
      this.#isScheduled = true;
      this.#link.atTurnEnd(this.#atTurnEnd);
    }
    return true;
  }

  /** Sends the current run, unless it is empty. */
  send(): void {
    const waiters = this.#gathered;
    const first = waiters[0];
    if (first === undefined) return;
    const { table, protocol } = first.call;
    const id = this.#newId();
    this.#gathered = [];
    this.#sent.set(id, { waiters, unansweredCount: waiters.length });
    this.#link.send("forwardRun", id, {
      table: table.id,
      epoch: first.epoch,
      protocol,
      count: waiters.length,
      lanes: [],
      slots: [],
      commands: [],
      sender: this.#sender,
      body: this.#body,
    });
    this.#sender = undefined;
    this.#body.length = 0;
  }

  /**
   * Passes the peer's replies to the commands of a run.
   * @throws OperatingError PeerProtocolError if one reply is for a command that is not awaited.
   * No reply of the message is delivered then.
   */
  onReply(id: number, reply: ForwardRunReply): void {
    const run = this.#sent.get(id);
    if (run === undefined) throw protocolError(`replies to the run ${id}, which is not awaited`);
    const { first, count, lengths, buf, pieces } = reply;
    for (let i = first; i < first + count; i++) {
      if (run.waiters[i] === undefined) throw protocolError(`a reply to command ${i} of a run, which is not awaited`);
    }
    run.unansweredCount -= count;
    this.commandCount -= count;
    if (run.unansweredCount === 0) this.#sent.delete(id);
    let at = reply.start;
    for (let i = 0; i < count; i++) {
      const one = run.waiters[first + i] as AskedCall;
      const end = at + (lengths[i] as number);
      run.waiters[first + i] = undefined;
      this.#room.add(one.call, -1);
      if (end === at) one.onRefused();
      else if (pieces === undefined) one.onReply(buf, at, end);
      else one.onLongReply(pieces);
      at = end;
    }
  }

  /**
   * Stops waiting for the unanswered commands that match `isChosen`, and returns them.
   * If their replies still arrive, they are dropped.
   */
  abandon(isChosen: (call: SlotCall) => boolean): AskedCall[] {
    this.send();
    const abandoned: AskedCall[] = [];
    for (const { waiters } of this.#sent.values()) {
      for (const [i, one] of waiters.entries()) {
        if (one === undefined || !isChosen(one.call)) continue;
        waiters[i] = new AbandonedCall(one);
        abandoned.push(one);
      }
    }
    return abandoned;
  }

  /** Removes and returns all unanswered commands after the link has closed. The caller must give them their results. */
  takeAll(): { readonly sent: readonly AskedCall[]; readonly unsent: readonly AskedCall[] } {
    const sent: AskedCall[] = [];
    for (const { waiters } of this.#sent.values()) for (const one of waiters) if (one !== undefined) sent.push(one);
    const unsent = this.#gathered;
    this.#sent.clear();
    this.#gathered = [];
    this.#sender = undefined;
    this.#body.length = 0;
    this.commandCount = 0;
    return { sent, unsent };
  }
}

function isAlike(a: AskedCall, b: AskedCall): boolean {
  return a.call.table === b.call.table && a.epoch === b.epoch && a.call.protocol === b.call.protocol;
}
