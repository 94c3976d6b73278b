/**
 * Finds free ports for processes that cannot listen on port 0. A port is free when it is returned, but is not kept bound.
 * Each test process reserves blocks of ports by listening on each block's first port, so two processes never return the same
 * port. All blocks lie below the ephemeral port range.
 */

import { createServer, type Server } from "node:net";

const FIRST = 10_000;
const BLOCK = 100;
/** The number of blocks that fit below 32,768, where Linux's ephemeral port range begins. */
const BLOCK_COUNT = Math.floor((32_768 - FIRST) / BLOCK);

/** The ports from `next` up to but excluding `end` are the unused rest of this process's current block. */
let next = 0;
let end = 0;
const held: Server[] = [];
let giving: Promise<unknown> = Promise.resolve();

/** Returns a free port that no test process has been given. @throws Error if all blocks of ports are reserved. */
export function freePort(): Promise<number> {
  const given = giving.then(give, give);
  giving = given;
  return given;
}

/** Reserves BLOCK − 1 consecutive ports, and returns the first. This suits a process that derives its ports from a base port. */
export async function freeBlock(): Promise<number> {
  return (await takeBlock()) + 1;
}

async function give(): Promise<number> {
  for (;;) {
    if (next === end) {
      next = (await takeBlock()) + 1;
      end = next + BLOCK - 1;
    }
    const port = next++;
    const server = await listen(port);
    if (!server) continue;
    await new Promise((resolve) => server.close(resolve));
    return port;
  }
}

/** Reserves a block by listening on its first port until this process ends. Returns that port. */
async function takeBlock(): Promise<number> {
  const at = Math.floor(Math.random() * BLOCK_COUNT);
  for (let i = 0; i < BLOCK_COUNT; i++) {
    const first = FIRST + ((at + i) % BLOCK_COUNT) * BLOCK;
    const server = await listen(first);
    if (!server) continue;
    held.push(server.unref());
    return first;
  }
  throw new Error(`no block of ${BLOCK} ports is free from ${FIRST} on`);
}

/** Listens on the port. Resolves to undefined if the port is already in use. */
function listen(port: number): Promise<Server | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) =>
      error.code === "EADDRINUSE" ? resolve(undefined) : reject(error),
    );
    server.listen({ port, host: "127.0.0.1", exclusive: true }, () => resolve(server));
  });
}
