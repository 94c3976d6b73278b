/**
 * How replies go back to a peer. Those of a run that were made at once lie one behind the other in the turn's buffer,
 * and leave after its append in few messages. A reply that comes later goes alone, a large one apart from all.
 * An empty reply stands for a refusal.
 */

import type { PeerLink } from "../../peers/peer-link.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { isNilReply } from "../../resp/reply-scan.ts";
import { forwardReplyPieces } from "../../wire/forwarding/forward-reply.ts";
import { runReplyPieces } from "../../wire/forwarding/forward-run.ts";
import { MAX_MESSAGE_BYTES } from "../../wire/frame.ts";
import { sizeOfPieces } from "../../wire/pieces.ts";
import { LANES_VERSION } from "../../wire/protocol-version.ts";
import { errorReply } from "../replies/refusals.ts";
import { joined, type Reply, settledForPeer } from "../replies/replies.ts";
import type { Lapse, TurnParticipant } from "../scheduling/turn.ts";
import { LARGE_BYTES } from "../slot-call.ts";

/** A message also has a few numbers in front of the reply. */
const MAX_REPLY_BYTES = MAX_MESSAGE_BYTES - 1024;
const TOO_LARGE: Reply = [errorReply("ERR the command was executed, but its reply is too large to be forwarded")];

/** The message that is answered, and the epoch of the topology by which its calls are refused. */
export interface ReplyAddress {
  readonly link: Pick<PeerLink, "send" | "sendLarge" | "version">;
  readonly id: number;
  readonly epoch: number;
}

/** Answers a Forward. @param isWatched it is an EXEC under a watch, whose nil has a message of its own. */
export function sendForwardReply({ link, id, epoch }: ReplyAddress, reply: Reply, isWatched: boolean): void {
  const sizeBytes = sizeOfPieces(reply);
  if (sizeBytes === 0) link.send("forwardReply", id, { kind: "refused", epoch });
  else if (sizeBytes > LARGE_BYTES) link.sendLarge("forwardReply", id, forwardReplyPieces(fitted(reply)));
  else if (isWatched && isNilReply(joined(reply))) link.send("forwardReply", id, { kind: "watchBroken" });
  else link.send("forwardReply", id, { kind: "reply", buf: joined(reply), start: 0, end: sizeBytes });
}

/** Replies to commands that follow each other, in bytes that follow each other. */
interface Stretch {
  readonly first: number;
  readonly start: number;
  end: number;
  readonly lengths: number[];
}

export class RunReplies implements TurnParticipant {
  readonly #address: ReplyAddress;
  readonly #stretches: Stretch[] = [];
  #last: Stretch | undefined;

  constructor(address: ReplyAddress) {
    this.#address = address;
  }

  /** The reply to command `index` is what the turn's buffer holds at [start, end). */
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

  /** What sends the reply to command `index`, which comes later. */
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

  #hold({ first, start, lengths }: Stretch, buf: Buffer, { dependencies, gate }: Lapse): void {
    let at = start;
    for (const [i, length] of lengths.entries()) {
      const [one] = dependencies.cut(buf, at, at + length);
      if (one === undefined) this.#sendAlone(first + i, []);
      else gate.hold(one.dependency, (error) => this.#sendAlone(first + i, settledForPeer([one.bytes], error)));
      at += length;
    }
  }

  #sendAlone(first: number, reply: Reply): void {
    const { link, id, epoch } = this.#address;
    const sizeBytes = sizeOfPieces(reply);
    // No message can pass a cut one of the same type and id, so small replies of this run would wait for it.
    const largeName = link.version >= LANES_VERSION ? "forwardRunLargeReply" : "forwardRunReply";
    if (sizeBytes > LARGE_BYTES) link.sendLarge(largeName, id, runReplyPieces(first, epoch, fitted(reply)));
    else
      link.send("forwardRunReply", id, { first, epoch, count: 1, lengths: [sizeBytes], buf: joined(reply), start: 0 });
  }
}

function fitted(reply: Reply): Reply {
  return sizeOfPieces(reply) > MAX_REPLY_BYTES ? TOO_LARGE : reply;
}
