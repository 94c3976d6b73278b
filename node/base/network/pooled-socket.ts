/**
 * A socket that allocates short reads from a shared pool.
 * An ordinary socket allocates 64 KiB for each read, and then a second block of the exact size, which must be garbage-collected.
 * This socket can also send short writes directly, bypassing the stream.
 */

import { writeSync } from "node:fs";
import { type OnReadOpts, Socket, type SocketConstructorOpts } from "node:net";
import { Duplex } from "node:stream";
import { copyRange } from "../bytes/bytes.ts";

/** The read buffer that all sockets of this thread share. Received bytes are copied out at once. */
const landing = Buffer.allocUnsafeSlow(64 * 1024);
/**
 * The size of the blocks from which small socket reads are allocated. Node's shared Buffer pool is not used, because one
 * long-lived buffer there would keep a whole block of finished reads in memory.
 */
const POOL_BYTES = 16 * 1024;
const MAX_POOLED_BYTES = POOL_BYTES / 4;
let pool = Buffer.allocUnsafeSlow(POOL_BYTES);
let usedBytes = 0;

class DirectSocket extends Socket {
  /** The socket's file descriptor, valid until the socket is destroyed. Negative on a platform whose sockets have none. */
  descriptor = -1;

  /**
   * Writes as much of `buf[start, end)` as the kernel accepts without blocking, and returns that byte count.
   * The caller passes the rest to `write`. Returns 0 while earlier output is queued.
   */
  tryWrite(buf: Buffer, start: number, end: number): number {
    if (this.descriptor < 0 || !this.writable || this.writableLength > 0) return 0;
    try {
      return writeSync(this.descriptor, buf, start, end - start);
    } catch {
      // The kernel's buffer is full or the connection is broken. `write` handles both.
      return 0;
    }
  }
}

class PooledSocket extends DirectSocket {
  /**
   * Pauses `data` events but keeps reading from the kernel, so that a disconnect is still noticed.
   * The inherited `Socket.pause` would stop reading at once, because this socket uses the `onread` option.
   */
  override pause(): this {
    return Duplex.prototype.pause.call(this) as this;
  }
}

function allocate(sizeBytes: number): Buffer {
  if (sizeBytes > MAX_POOLED_BYTES) return Buffer.allocUnsafeSlow(sizeBytes);
  if (usedBytes + sizeBytes > POOL_BYTES) {
    pool = Buffer.allocUnsafeSlow(POOL_BYTES);
    usedBytes = 0;
  }
  usedBytes += sizeBytes;
  return pool.subarray(usedBytes - sizeBytes, usedBytes);
}

/** Copies input out of memory that is about to be reused. */
export function copyToPool(buf: Buffer, start: number, end: number): Buffer {
  const chunk = allocate(end - start);
  copyRange(buf, start, end, chunk, 0);
  return chunk;
}

function take(socket: Socket, sizeBytes: number, isLent: boolean): boolean {
  if (socket.readableFlowing !== true || socket.readableLength > 0)
    return socket.push(copyToPool(landing, 0, sizeBytes));
  socket.emit("data", isLent ? landing.subarray(0, sizeBytes) : copyToPool(landing, 0, sizeBytes));
  return true;
}

/**
 * Returns a pooled socket that replaces a newly accepted one. The caller must not use `accepted` afterwards.
 * Servers have no `onread` option, so the connection is moved through Node's undocumented `_handle`.
 * If that is unavailable, `accepted` is returned unchanged.
 */
export function poolReads(accepted: Socket): Socket {
  return replace(accepted, false);
}

/**
 * Like `poolReads`, but the socket emits views of one reused buffer. A chunk is valid only during its `data` event, so the
 * listener must copy it. Unlike with `poolReads`, `pause` stops reading from the kernel at once.
 */
export function lendReads(accepted: Socket): Socket {
  return replace(accepted, true);
}

function replace(accepted: Socket, isLent: boolean): Socket {
  const inner = accepted as { _handle?: { useUserBuffer?: unknown } | null };
  const handle = inner._handle;
  if (typeof handle?.useUserBuffer !== "function") return accepted;
  inner._handle = null;
  accepted.destroy();
  const onread: OnReadOpts = { buffer: landing, callback: (sizeBytes) => take(socket, sizeBytes, isLent) };
  const options = { handle, onread, allowHalfOpen: accepted.allowHalfOpen };
  const socket: DirectSocket = new (isLent ? DirectSocket : PooledSocket)(options as SocketConstructorOpts);
  socket.descriptor = "fd" in handle && typeof handle.fd === "number" ? handle.fd : -1;
  return socket;
}
