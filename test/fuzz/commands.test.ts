/**
 * Sends random commands over real sockets to a node. Use `TEST_BUDGET=20` for a long run.
 * Each command must get exactly one well-formed reply, and the node must log no error.
 * Replaying the node's log into a second data plane (engine, binlog and replicas) must produce the same data.
 */

import { setTimeout as wait } from "node:timers/promises";
import { afterEach, expect, test } from "vitest";
import { RespClient } from "../support/clients/resp-client.ts";
import { LiveNode } from "../support/nodes/live-node.ts";
import { seeds } from "../support/random-budget.ts";
import { RandomSource } from "../support/random-commands/family.ts";
import { hostileCommand, transactionCommand } from "../support/random-commands/hostile.ts";

const CLIENTS = 4;
const BATCHES = 40;
const BATCH_COMMANDS = 25;
/** The replay needs a log of more entries than this. If a seed has drawn few valid writes, the clients send further batches. */
const MIN_ENTRIES = 100;
const MAX_BATCHES = 3 * BATCHES;

let node: LiveNode | undefined;
afterEach(() => node?.stop());

/** Sends batches of random commands, and checks that each gets one reply. A second connection unblocks any blocking command. */
async function attack(live: LiveNode, protocol: 2 | 3, seed: number): Promise<void> {
  const random = new RandomSource(seed);
  const client = await RespClient.connect(live.port, { protocol, timeoutMs: 30_000 });
  const control = await RespClient.connect(live.port, { protocol: 2 });
  if (protocol === 3) await client.ask("hello", 3);
  const id = Number(await client.ask("client", "id"));
  for (let batch = 0; batch < (live.entryCount > MIN_ENTRIES ? BATCHES : MAX_BATCHES); batch++) {
    const commands = Array.from({ length: random.integer(1, BATCH_COMMANDS) }, () =>
      random.chance(0.12) ? transactionCommand(random) : hostileCommand(random),
    );
    const replies = client.exchange(commands);
    while (!(await Promise.race([replies, wait(2)]))) await control.call(["client", "unblock", id]);
    for (const [i, reply] of (await replies).entries()) {
      if (reply.includes("internal error")) throw new Error(`${JSON.stringify(commands[i])} → ${reply}`);
    }
  }
  await client.call(["reset"]);
  expect(await client.call(["echo", `end ${seed}`])).toBe(`end ${seed}`);
  expect(client.pushes).toEqual([]);
  client.close();
  control.close();
}

for (const seed of seeds({ first: 1, count: 4 })) {
  const protocol = seed % 2 === 0 ? 3 : 2;
  const slots = (seed - 1) % 4 < 2 ? 1 : 4;
  test(`random commands cause no internal error, and replay to the same data (seed ${seed}, RESP${protocol}, ${slots} slots)`, async () => {
    node = await LiveNode.start({ slots });
    const live = node;
    await Promise.all(Array.from({ length: CLIENTS }, (_, i) => attack(live, protocol, 1000 * seed + i)));
    expect(live.complaints).toEqual([]);
    expect(live.entryCount).toBeGreaterThan(MIN_ENTRIES);
    const { live: own, replayed } = await live.digests();
    expect(replayed).toEqual(own);
    expect(live.complaints).toEqual([]);
  });
}
