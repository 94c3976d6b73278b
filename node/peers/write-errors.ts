/**
 * Keeps a socket readable after a write has failed. Node would destroy it, together with all that the kernel has received
 * and this process has not read. A write fails only on a broken connection, so reading reaches the end soon afterwards.
 */

import type { Socket } from "node:net";

/** From now on, failed writes of the socket count as written. */
export function ignoreWriteErrors(socket: Socket): void {
  const write = socket._write.bind(socket);
  const writev = socket._writev?.bind(socket);
  socket._write = (chunk, encoding, done) => write(chunk, encoding, () => done());
  if (writev !== undefined) socket._writev = (chunks, done) => writev(chunks, () => done());
}
