/**
 * The interfaces through which the command thread uses client sockets. There are two implementations: local-sockets.ts keeps the
 * sockets on the command thread, and node/clients/io moves them to I/O threads.
 */

import type { Socket } from "node:net";
import type { Service } from "../../base/lifecycle.ts";

type SocketEvent = "end" | "close" | "error" | "drain";

/**
 * The part of `net.Socket` that the client port uses, with the same meaning. A `net.Socket` therefore needs no wrapper.
 * No method emits an event or calls back before it returns.
 */
export interface ClientSocket {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
  readonly localAddress?: string | undefined;
  readonly localPort?: number | undefined;
  readonly encrypted?: boolean;
  /** The certificates that the client has presented, as PEM. Set only if the port asks for them. */
  readonly certificateChain?: string | undefined;
  readonly destroyed: boolean;
  readonly bytesRead: number;
  /** The number of bytes that an I/O thread has read, but that were not yet emitted as `data` events. */
  readonly heldInputBytes?: number;
  /** The number of bytes that were read but not yet emitted as `data` events. Set for sockets on the command thread. */
  readonly readableLength?: number;
  /** Output that the kernel has not taken yet. */
  readonly writableLength: number;
  readonly writableNeedDrain: boolean;
  on(event: "data", listener: (chunk: Buffer) => void): this;
  on(event: SocketEvent, listener: () => void): this;
  off(event: "data", listener: (chunk: Buffer) => void): this;
  off(event: SocketEvent, listener: () => void): this;
  pause(): void;
  resume(): void;
  isPaused(): boolean;
  unshift(chunk: Buffer): void;
  write(text: string, encoding: "latin1"): void;
  /** Sends `bytes`, possibly without copying them. The caller must not modify them afterwards. */
  write(bytes: Buffer, onWritten?: () => void): void;
  /**
   * An optional, cheaper form of `write`. It copies as much of `buf[start, end)` as can be sent without waiting, and returns the
   * number of bytes copied. Call `writeShort` instead of using it directly.
   */
  tryWrite?(buf: Buffer, start: number, end: number): number;
  cork(): void;
  uncork(): void;
  end(onEnded?: () => void): void;
  destroySoon(): void;
  destroy(): void;
  setKeepAlive(options: KeepAlive): void;
}

/** The settings of TCP keepalive. Times are in ms. */
export type KeepAlive = ReturnType<typeof keepAliveAfter>;

/** Probes as Redis does, so that an outage must last for about the delay to end a connection. Node's default gives up after 10 s. */
export function keepAliveAfter(delayMs: number) {
  return { enable: true, initialDelay: delayMs, interval: Math.max(1000, delayMs / 3), count: 3 } as const;
}

/** Output up to this size is passed to `write` as a latin1 string, which is cheaper than copying it into a new Buffer. */
export const SHORT_WRITE_BYTES = 16 * 1024;

/** Writes `buf[start, end)`, which must not exceed SHORT_WRITE_BYTES. The bytes are copied, so the caller may reuse `buf` at once. */
export function writeShort(socket: ClientSocket, buf: Buffer, start: number, end: number): void {
  const restStart = start + (socket.tryWrite?.(buf, start, end) ?? 0);
  if (restStart < end) socket.write(buf.toString("latin1", restStart, end), "latin1");
}

/**
 * The callbacks for the end of a new connection's TLS detection and handshake.
 * Exactly one is called, unless `Screening.drop` comes first.
 */
export interface ScreeningEvents {
  /**
   * Called when the socket is ready for commands. None of its RESP input has been consumed.
   * If `certificateFault` is set, it says why the client's certificate must be refused.
   */
  readonly onPassed: (socket: ClientSocket, certificateFault: string | undefined) => void;
  readonly onClosed: () => void;
}

/** A connection whose first byte, or whose TLS handshake, is still awaited. */
export interface Screening {
  /** Handles the timeout. A connection that has sent nothing passes as plaintext. An unfinished TLS handshake is closed. */
  expire(): void;
  drop(): void;
}

export type HandshakeFailed = (address: string, why: string) => void;

/** Takes over sockets that a server has just accepted. The caller must not use those again. */
export interface SocketHost extends Service {
  /** Whether the file descriptors budgeted for clients are used up. Sockets that are still being closed count too. */
  readonly isFull: boolean;
  /** Takes over a socket that was accepted on a port without TLS. */
  adopt(accepted: Socket): ClientSocket;
  /**
   * Takes over a socket that was accepted on a port with TLS. Detects from the first byte whether the client speaks TLS or plain
   * RESP, and runs any handshake.
   */
  screen(accepted: Socket, events: ScreeningEvents): Screening;
  /**
   * Calls `done` after the sockets have emitted all input and closes that arrived before this call.
   * It is implemented only for sockets on I/O threads.
   */
  catchUp?(done: () => void): void;
}
