/**
 * Keeps a socket readable after a write has failed. By default Node.js destroys the socket, which loses any input that is still
 * in the kernel's buffer. The failure is still noticed: the connection is broken, so reading soon reaches its end.
 */

import type { Socket } from "node:net";

/**
 * Patches the socket so that a failed write reports success.
 * Node.js then does not destroy the socket, and its unread input survives.
 */
export function ignoreWriteErrors(socket: Socket): void {
  const write = socket._write.bind(socket);
  const writev = socket._writev?.bind(socket);
  socket._write = (chunk, encoding, done) => write(chunk, encoding, () => done());
  if (writev !== undefined) socket._writev = (chunks, done) => writev(chunks, () => done());
}
