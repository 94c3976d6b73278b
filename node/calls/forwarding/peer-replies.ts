/**
 * Sends replies back to the peer that forwarded the calls.
 * - The commands of a batch (a run) that finish at once are answered together, after the turn's log write.
 * - A command that finishes later gets its own message.
 * - A large reply is sent so that smaller messages can overtake it.
 * - An empty reply means that the call was refused, and not executed.
 */

import type { PeerLink } from "../../peers/peer-link.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { isNilReply } from "../../resp/reply-scan.ts";
import { forwardReplyPieces } from "../../wire/forwarding/forward-reply.ts";
import { runReplyPieces } from "../../wire/forwarding/forward-run.ts";
import { MAX_MESSAGE_BYTES } from "../../wire/frame.ts";
import { sizeOfPieces } from "../../wire/pieces.ts";
import { errorReply } from "../replies/refusals.ts";
import { joined, type Reply, settledForPeer } from "../replies/replies.ts";
import type { Lapse, TurnParticipant } from "../scheduling/turn.ts";
import { LARGE_BYTES } from "../slot-call.ts";

/** Leaves room in the message for the header fields that precede the reply. */
const MAX_REPLY_BYTES = MAX_MESSAGE_BYTES - 1024;
const TOO_LARGE: Reply = [errorReply("ERR the command was executed, but its reply is too large to be forwarded")];

/** Identifies the request to answer. `epoch` is this node's topology epoch, which the peer gets with a refusal. */
export interface ReplyAddress {
  readonly link: Pick<PeerLink, "send" | "sendLarge">;
  readonly id: number;
  readonly epoch: number;
}

/**
 * Answers a Forward message.
 * @param isWatched the call is an EXEC under a watch. Its nil reply is sent as `watchBroken`.
 */
export function sendForwardReply({ link, id, epoch }: ReplyAddress, reply: Reply, isWatched: boolean): void {
  const sizeBytes = sizeOfPieces(reply);
  if (sizeBytes === 0) link.send("forwardReply", id, { kind: "refused", epoch });
  else if (sizeBytes > LARGE_BYTES) link.sendLarge("forwardReply", id, forwardReplyPieces(fitted(reply)));
  else if (isWatched && isNilReply(joined(reply))) link.send("forwardReply", id, { kind: "watchBroken" });
  else link.send("forwardReply", id, { kind: "reply", buf: joined(reply), start: 0, end: sizeBytes });
}

/** The replies to consecutive commands of a run, which are also contiguous in the turn's buffer. */
interface Stretch {
  readonly first: number;
  readonly start: number;
  end: number;
  readonly lengths: number[];
}

export class RunReplies implements TurnParticipant {
  readonly #address: ReplyAddress;
  readonly #hasTickets: boolean;
  readonly #stretches: Stretch[] = [];
  #last: Stretch | undefined;

  /** @param hasTickets whether the run's writes have tickets. */
  constructor(address: ReplyAddress, hasTickets: boolean) {
    this.#hasTickets = hasTickets;
    this.#address = address;
  }

  /**
   * Records that the reply to the batch's command `index` is at bytes [start, end) of the turn's buffer.
   * It is sent when the turn ends.
   */
  add(index: number, start: number, end: number): void {
    let last = this.#last;
    if (last?.end !== start || last.first + last.lengths.length !== index || end - last.start > LARGE_BYTES) {
      last = { first: index, start, end, lengths: [] };
      this.#stretches.push(last);
      this.#last = last;
    }
    last.lengths.push(end - start);
    last.end = end;
  }

  /** Returns a function that sends the reply to command `index`, for a command that finishes later. */
  senderOf(index: number): (reply: Reply) => void {
    return (reply) => this.#sendAlone(index, reply);
  }

  onTurnEnd({ buf }: ReplyWriter, error: string | undefined, lapse: Lapse | undefined): void {
    const { link, id, epoch } = this.#address;
    for (const stretch of this.#stretches) {
      const { first, start, end, lengths } = stretch;
      if (lapse?.dependencies.isHeld(start, end, lapse.gate)) this.#hold(stretch, buf, lapse);
      else if (error !== undefined) {
        for (const [i, length] of lengths.entries()) this.#sendAlone(first + i, length > 0 ? [errorReply(error)] : []);
      } else if (end - start > LARGE_BYTES) this.#sendAlone(first, [Buffer.from(buf.subarray(start, end))]);
      else link.send("forwardRunReply", id, { first, epoch, count: lengths.length, lengths, buf, start });
    }
  }

  /** Sends each run of replies that wait for the same commit as one message, when that commit has come. */
  #hold({ first, start, end, lengths }: Stretch, buf: Buffer, { dependencies, gate }: Lapse): void {
    const { link, id, epoch } = this.#address;
    let at = 0;
    for (const { bytes, dependency } of dependencies.cut({ buf, start, end }, gate)) {
      const from = at;
      for (let sizeBytes = 0; sizeBytes < bytes.length; at++) sizeBytes += lengths[at] as number;
      const its = lengths.slice(from, at);
      gate.hold(dependency, (error) => {
        if (error !== undefined) {
          const failed = settledForPeer([], error, this.#hasTickets);
          for (const [i, length] of its.entries()) this.#sendAlone(first + from + i, length > 0 ? failed : []);
        } else if (bytes.length > LARGE_BYTES) this.#sendAlone(first + from, [bytes]);
        else
          link.send("forwardRunReply", id, {
            first: first + from,
            epoch,
            count: its.length,
            lengths: its,
            buf: bytes,
            start: 0,
          });
      });
    }
    for (; at < lengths.length; at++) this.#sendAlone(first + at, []);
  }

  #sendAlone(first: number, reply: Reply): void {
    const { link, id, epoch } = this.#address;
    const sizeBytes = sizeOfPieces(reply);
    // Send a large reply under a separate message type. The link keeps messages of the same type and id in order.
    // With a single type, the batch's small replies would wait until all fragments of the large one were sent.
    if (sizeBytes > LARGE_BYTES)
      link.sendLarge("forwardRunLargeReply", id, runReplyPieces(first, epoch, fitted(reply)));
    else
      link.send("forwardRunReply", id, { first, epoch, count: 1, lengths: [sizeBytes], buf: joined(reply), start: 0 });
  }
}

function fitted(reply: Reply): Reply {
  return sizeOfPieces(reply) > MAX_REPLY_BYTES ? TOO_LARGE : reply;
}
