/**
 * Runs of single commands to one peer: the one that is being gathered, and those that wait for answers.
 * A run is sent at the end of the turn, when it is full, and before whatever else is sent after it.
 *
 * Invariants: a command is in one run, and that is sent once; each command gets one result.
 */

import { ByteWriter } from "../../base/bytes/byte-writer.ts";
import type { PeerLink } from "../../peers/peer-link.ts";
import {
  type ForwardRunReply,
  MAX_RUN_COMMANDS,
  writeRunCommand,
  writeRunLane,
} from "../../wire/forwarding/forward-run.ts";
import { protocolError } from "../../wire/protocol-error.ts";
import { LANES_VERSION } from "../../wire/protocol-version.ts";
import type { Reply } from "../replies/replies.ts";
import { isBlocking, type SlotCall } from "../slot-call.ts";
import type { ForwardRoom } from "./forward-room.ts";

/** A call that is sent to a peer. It hears exactly one result. */
export interface AskedCall {
  readonly call: SlotCall;
  readonly epoch: number;
  readonly laneNumber: number;
  /** Is set where the peer can be asked to hand the call back. */
  recall: (() => void) | undefined;
  /** For a blocking pop at a peer that makes offers: gets the function that reports that its client has stopped sending. */
  onSentAsPop?(decline: () => void): void;
  /** The reply is `buf[start, end)`, valid during this call. */
  onReply(buf: Buffer, start: number, end: number): void;
  onLongReply(reply: Reply): void;
  /** The peer offers elements to this blocked pop. `answer` must be called once, with whether the client still waits. */
  onOffer?(answer: (isWaiting: boolean) => void): void;
  /** It was not executed. @param hasBlocked it is a pop that had blocked at the peer. */
  onRefused(hasBlocked?: boolean): void;
  /** The link broke before the answer. */
  onLost(why: string): void;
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

/** A heavier command goes alone: its bytes are not worth another copy, nor others the wait for it. */
const MAX_COMMAND_BYTES = 32 * 1024;
/** A run of more bytes is sent: what the peer executes in one go stays short. */
const FULL_RUN_BYTES = 64 * 1024;

/** The commands of one run; undefined where the answer has come. */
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
  readonly #hasLanes: boolean;
  #gathered: AskedCall[] = [];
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
    this.#hasLanes = link.version >= LANES_VERSION;
    this.#newId = newId;
  }

  has(id: number): boolean {
    return this.#sent.has(id);
  }

  /** Takes a call for the run of this turn; false where it has to go alone. */
  add(one: AskedCall): boolean {
    const { call } = one;
    if (call.kind !== "command" || isBlocking(call) || call.weightBytes > MAX_COMMAND_BYTES) return false;
    const first = this.#gathered[0];
    if (first !== undefined && !isAlike(first, one)) this.send();
    if (this.#hasLanes) writeRunLane(this.#body, one.laneNumber);
    writeRunCommand(this.#body, call.slot, call.argv);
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

  /** Sends what was gathered. */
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
      lanes: this.#hasLanes ? [] : undefined,
      slots: [],
      commands: [],
      body: this.#body,
    });
    this.#body.length = 0;
  }

  /** @throws OperatingError PeerProtocolError for a command that is not awaited; then none of the reply counts. */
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

  /** Returns the chosen commands that have no answer yet. Their answers will be dropped. */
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

  /** The link has ended: all commands without an answer, which get none from here any more. */
  takeAll(): { readonly sent: readonly AskedCall[]; readonly unsent: readonly AskedCall[] } {
    const sent: AskedCall[] = [];
    for (const { waiters } of this.#sent.values()) for (const one of waiters) if (one !== undefined) sent.push(one);
    const unsent = this.#gathered;
    this.#sent.clear();
    this.#gathered = [];
    this.#body.length = 0;
    this.commandCount = 0;
    return { sent, unsent };
  }
}

function isAlike(a: AskedCall, b: AskedCall): boolean {
  return a.call.table === b.call.table && a.epoch === b.epoch && a.call.protocol === b.call.protocol;
}
