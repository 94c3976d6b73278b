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
/** An I/O thread stops reading a socket while the command thread has this many unconsumed bytes from it. */
export const INPUT_WINDOW_BYTES = 128 * 1024;
/** The number of socket ids, chosen so that they stay small integers. Ids wrap around, skipping those in use. */
export const ID_COUNT = 2 ** 30 - 1;
/** The socket id for records that do not concern a particular socket, such as `ORDER.poll`. */
export const NO_SOCKET = ID_COUNT;

/** The kinds of records that the command thread sends to an I/O thread. */
export const ORDER = {
  /** Bytes to write to the socket, with no confirmation. If the I/O thread has to buffer them, it sends `REPORT.heldOutput`. */
  write: 1,
  /** Bytes to write to the socket. The I/O thread confirms them with `REPORT.written`. */
  writeConfirmed: 2,
  /** The payload is the number of input bytes that the command thread has consumed. The I/O thread may read that many more. */
  credit: 3,
  /** Closes the sending side of the socket. The I/O thread confirms with `REPORT.finished`. */
  end: 4,
  destroySoon: 5,
  destroy: 6,
  /** Enables TCP keepalive. The payload is the delay in seconds. */
  keepAlive: 7,
  /** Reports that the time for the socket's first byte or TLS handshake has run out. */
  expire: 8,
  /** Makes the thread poll all its sockets and answer `polled`. The record's id is NO_SOCKET. */
  poll: 9,
} as const;

/** The kinds of records that an I/O thread sends to the command thread. */
export const REPORT = {
  data: 1,
  /** Confirms `ORDER.writeConfirmed`. The payload is the number of bytes that the kernel has accepted. */
  written: 2,
  /** Reports how many bytes from `ORDER.write` the I/O thread has buffered, because the kernel has not accepted them yet. */
  heldOutput: 3,
  /**
   * Reports how many bytes of input the I/O thread has buffered. Both threads lower this number by the size of each later `data`
   * record, so a decrease needs no new report.
   */
  heldInput: 4,
  /** The client has closed its sending side. */
  ended: 5,
  finished: 6,
  /** The socket has closed. No further record about it follows. */
  closed: 7,
  polled: 8,
} as const;

export type OrderMessage =
  | { readonly type: "adopt" | "screen"; readonly id: number; readonly socket: Socket }
  /**
   * The TLS certificate for handshakes.
   * It is sent just before a `screen` message, if the I/O thread does not have the current one yet.
   */
  | { readonly type: "certificate"; readonly material: TlsMaterial }
  | { readonly type: "stop" };

export type ReportMessage =
  | { readonly type: "ready" }
  | {
      readonly type: "passed";
      readonly id: number;
      readonly isEncrypted: boolean;
      readonly certificateChain: string | undefined;
      readonly certificateFault: string | undefined;
    }
  | { readonly type: "handshakeFailed"; readonly address: string; readonly why: string };
