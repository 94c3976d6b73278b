/** The interface through which the dispatcher and ClientList use a connection. connection/connection.ts implements it. */

import type { BlockingCall } from "../calls/blocking/blocking-call.ts";
import type { ReplyQueue } from "./state/reply-queue.ts";
import type { ClientSession, PushReceiver } from "./state/session.ts";

/**
 * The result of dispatching a command.
 * - `done`: the reply is in the turn's buffer.
 * - `later`: the reply has a reserved place in the client's reply queue. The next command may run.
 * - `stall`: like `later`, but no further command runs until the queue is empty.
 * - `whenEmpty`: the command did not run. Dispatch it again when the queue is empty.
 * - `retry`: the command did not run. Dispatch it again when `wake` is called.
 */
export type DispatchResult = "done" | "later" | "stall" | "whenEmpty" | "retry";

/** What CLIENT LIST shows of a connection's buffers. */
export interface BufferUse {
  readonly inputBytes: number;
  readonly outputBytes: number;
  readonly pendingCount: number;
}

export interface Client extends PushReceiver {
  readonly session: ClientSession;
  readonly queue: ReplyQueue;
  /** The client's last blocking command, WAIT or WAITAOF. Its `isBlocked` says whether it is still waiting. */
  blocking: Pick<BlockingCall, "isBlocked" | "blockedCommand" | "unblock"> | undefined;
  /** The remote and the local `host:port` of the connection. */
  readonly address: string;
  readonly localAddress: string;
  readonly bufferUse: BufferUse;
  /** Whether input has arrived behind the command that is being dispatched. */
  readonly hasMoreInput: boolean;
  /** Monotonic ms of the last command. */
  readonly lastActiveMs: number;
  readonly connectedMs: number;
  /** Name of the command that runs, or ran last. */
  lastCommand: string;
  /** Whether input has arrived since this client last waited for the I/O threads to poll their sockets (see departure-gate.ts). */
  hasNewInput: boolean;
  /** Dispatches the waiting command again, after its last dispatch returned "retry". */
  wake(): void;
  /** Answers every further command with this error, and closes after `delayMs`. */
  refuseAll(error: string, delayMs: number): void;
  /** Closes at once; `why` is logged where given. */
  close(why?: string): void;
}
