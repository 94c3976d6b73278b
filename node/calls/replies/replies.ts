/** Replies that are not written into the turn's buffer, because they are made or sent at another time. */

import { copyOfRange } from "../../base/bytes/bytes.ts";
import { type Protocol, ReplyWriter } from "../../resp/reply.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import { UNMEASURED_MEMORY } from "../../resp/working-memory.ts";
import type { PopClient } from "../blocking/offer.ts";
import { errorReply, STALE_READ, UNCOMMITTED_READ } from "./refusals.ts";

/** The RESP bytes of one reply, in pieces that nobody changes. A long reply is never joined on its way to a client. */
export type Reply = readonly Buffer[];

/** In place of a reply: the call was not executed, and this node will not execute it. */
export const HANDED_BACK: Reply = [];

/** Takes the reply of a call, once, when it is safe to send. */
export interface ReplyTaker {
  answer(reply: Reply): void;
  /** As `answer`, with bytes that are valid during this call only. */
  answerRange?(buf: Buffer, start: number, end: number): void;
  /** The call was executed here, and its reply is still to come. */
  onExecuted?(): void;
  /** Set for a blocking pop of a peer that answers offers. */
  readonly popClient?: PopClient | undefined;
  /** Closes the connection of a client, which then gets no reply. */
  hangUp?(why: string): void;
}

/**
 * Returns what to send to a peer for a settled reply: the reply or its error.
 * A possibly stale read is handed back instead, so that the peer asks the new leader.
 */
export function settledForPeer(reply: Reply, error: string | undefined): Reply {
  if (error === undefined) return reply;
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
