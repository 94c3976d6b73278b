/** Replies that are not written into the turn's buffer, because they are made or sent at another time. */

import { copyOfRange } from "../../base/bytes/bytes.ts";
import { type Protocol, ReplyWriter } from "../../resp/reply.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import { UNMEASURED_MEMORY } from "../../resp/working-memory.ts";
import { IN_DOUBT } from "../../wire/forwarding/receipts.ts";
import type { PopClient } from "../blocking/offer.ts";
import { errorReply, STALE_READ, UNCOMMITTED_READ, UNCOMMITTED_WRITE, UNCONFIRMED_WRITE } from "./refusals.ts";

/** The RESP bytes of one reply, in pieces that nobody changes. A long reply is never joined on its way to a client. */
export type Reply = readonly Buffer[];

/** The empty reply. It means that this node has not executed the call and never will, so the sender may route it elsewhere. */
export const HANDED_BACK: Reply = [];

/** Takes the reply of a call, once, when it is safe to send. */
export interface ReplyTaker {
  answer(reply: Reply): void;
  /**
   * Like `answer`, for the reply `buf[start, end)`.
   * The buffer is reused after this method returns, so copy the bytes to keep them.
   */
  answerRange?(buf: Buffer, start: number, end: number): void;
  /** Called as soon as the call has been executed on this node. `answer` follows when the reply is safe to send. */
  onExecuted?(): void;
  /**
   * Lets the leader ask whether the client of a forwarded blocking pop is still connected.
   * Undefined for other calls, and if the peer does not support offers.
   */
  readonly popClient?: PopClient | undefined;
  /** Closes the connection of a client, which then gets no reply. */
  hangUp?(why: string): void;
}

/**
 * Returns the final answer to a forwarded call: `reply`, or `error` if it is set. If the error means that a read may be stale,
 * returns `HANDED_BACK` instead. The peer then retries the read at the new leader.
 * @param hasTicket whether the peer can find out the outcome of an unconfirmed write by itself.
 */
export function settledForPeer(reply: Reply, error: string | undefined, hasTicket: boolean): Reply {
  if (error === undefined) return reply;
  if (hasTicket && (error === UNCOMMITTED_WRITE || error === UNCONFIRMED_WRITE)) return [IN_DOUBT];
  return error === STALE_READ || error === UNCOMMITTED_READ ? HANDED_BACK : [errorReply(error)];
}

/** A pool of idle writers. It grows to the deepest nesting of `render` calls. */
const spareWriters: ReplyWriter[] = [];

/**
 * Calls `write` with a temporary writer, and returns the written bytes in their own buffer.
 * @throws OperatingError `CommandRefused`
 */
export function render(memory: WorkingMemory, protocol: Protocol, write: (reply: ReplyWriter) => void): Buffer {
  const reply = spareWriters.pop() ?? new ReplyWriter(memory);
  reply.memory = memory;
  reply.protocol = protocol;
  reply.begin();
  try {
    write(reply);
    return reply.isBufferDisposable ? reply.buf.subarray(0, reply.length) : copyOfRange(reply.buf, 0, reply.length);
  } finally {
    reply.clear();
    reply.outputLimitBytes = Number.POSITIVE_INFINITY;
    spareWriters.push(reply);
  }
}

/** Like `render`, for a reply that is always too short to need a memory check, such as a nil, a number or an error. */
export function renderShort(protocol: Protocol, write: (reply: ReplyWriter) => void): Buffer {
  return render(UNMEASURED_MEMORY, protocol, write);
}

/** Returns the reply as one buffer, for callers that must parse it. */
export function joined(reply: Reply): Buffer {
  return reply.length === 1 ? (reply[0] as Buffer) : Buffer.concat(reply);
}
