/** Runs a Pub/Sub subscriber on each of the first three nodes, for every sequence whose writes publish their numbers. */

import { delay, SystemClock } from "../../../node/base/clock.ts";
import type { Subscription } from "../checks/messages.ts";
import { clientPortOf } from "../cluster/ports.ts";
import type { Sequence } from "../plan/plan.ts";
import { type Setup, tableSettings } from "../plan/setup.ts";
import { logIn } from "./connection-kinds.ts";
import { WORKLOADS } from "./workloads.ts";

const clock = new SystemClock();
const RECONNECT_MS = 250;

/**
 * Starts the subscribers, which reconnect until the test process exits. The returned list grows by an entry for each connection.
 */
export function startSubscribers(sequences: readonly Sequence[], setup: () => Setup): readonly Subscription[] {
  const subscriptions: Subscription[] = [];
  const listen = async ({ table, key }: Sequence, node: number) => {
    const login = {
      table: tableSettings(setup(), table),
      database: 0,
      kinds: node === 0 ? [] : (["resp3", "tls"] as const),
    };
    const connection = await logIn(clientPortOf(node), login);
    const closed = new Promise((resolve) => connection.socket.once("close", resolve));
    const values: number[] = [];
    connection.onPush = (push) => values.push(Number((push as string[]).at(-1)));
    try {
      await connection.ask(node === 2 ? "PSUBSCRIBE" : "SUBSCRIBE", key);
      const subscription = { table, key, node, values, sinceMs: clock.monotonicMs(), isOpen: true };
      subscriptions.push(subscription);
      await closed;
      subscription.isOpen = false;
    } finally {
      connection.close();
    }
  };
  const run = async (sequence: Sequence, node: number) => {
    for (; ; await delay(clock, RECONNECT_MS)) await listen(sequence, node).catch(() => undefined);
  };
  for (const sequence of sequences.filter(({ workload }) => WORKLOADS[workload].publishes))
    for (const node of [0, 1, 2]) void run(sequence, node);
  return subscriptions;
}
