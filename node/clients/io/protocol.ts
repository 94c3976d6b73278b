/**
 * The protocol between the command thread and an I/O thread. A record's id identifies a socket. Records for a socket that the
 * receiver has closed are ignored. Both threads run the same build, so the protocol has no version.
 */

import type { Socket } from "node:net";
import type { TlsMaterial } from "../../base/tls/credentials.ts";

/** The size of each of a thread's two rings. */
export const RING_BYTES = 1024 * 1024;
/** The most bytes in one record. */
export const RECORD_BYTES = 64 * 1024;
/** An I/O thread stops reading a socket when so many of its bytes have not been consumed. */
export const INPUT_WINDOW_BYTES = 128 * 1024;
/** The number of socket ids, chosen so that they stay small integers. Ids wrap around, skipping those in use. */
export const ID_COUNT = 2 ** 30 - 1;
/** The id in a record that is about no socket. */
export const NO_SOCKET = ID_COUNT;

/** Records to an I/O thread. */
export const ORDER = {
  /** Bytes to send without confirmation. If the kernel does not take them, the I/O thread reports them in `heldOutput`. */
  write: 1,
  /** Bytes to send, which `written` confirms. */
  writeConfirmed: 2,
  /** A count of input bytes that were consumed. */
  credit: 3,
  /** Closes the sending side, which `finished` confirms. */
  end: 4,
  destroySoon: 5,
  destroy: 6,
  /** Enables TCP keepalive. The payload is the delay in seconds. */
  keepAlive: 7,
  /** The socket's TLS screening has timed out. */
  expire: 8,
  /** Makes the thread poll all its sockets and answer `polled`. The record's id is NO_SOCKET. */
  poll: 9,
} as const;

/** Records to the command thread. */
export const REPORT = {
  data: 1,
  /** A count of bytes of `writeConfirmed` that the kernel has taken. */
  written: 2,
  /** How many bytes of `write` the thread holds now. */
  heldOutput: 3,
  /** How many bytes of input the I/O thread has buffered. Both threads subtract later `data` records from this count. */
  heldInput: 4,
  /** The client has closed its sending side. */
  ended: 5,
  finished: 6,
  /** The last record of each socket. */
  closed: 7,
  polled: 8,
} as const;

export type OrderMessage =
  | { readonly type: "adopt" | "screen"; readonly id: number; readonly socket: Socket }
  /** The TLS certificate. It is sent before the first `screen`, and before the next `screen` after each renewal. */
  | { readonly type: "certificate"; readonly material: TlsMaterial }
  | { readonly type: "stop" };

export type ReportMessage =
  | { readonly type: "ready" }
  | {
      readonly type: "passed";
      readonly id: number;
      readonly isEncrypted: boolean;
      readonly certificateFault: string | undefined;
    }
  | { readonly type: "handshakeFailed"; readonly address: string; readonly why: string };
