/** The loads for side-by-side comparisons of servers. Each is one of redis-benchmark's built-in tests. */

import type { Load } from "./side-by-side.ts";

const COMMANDS = ["get", "set", "incr", "hset", "lpush", "zadd"] as const;

/** Requests per round, by pipeline depth. A round takes a few seconds at most at 100,000 to 500,000 requests per second. */
const REQUESTS: Readonly<Record<number, number>> = { 1: 100_000, 16: 500_000, 100: 500_000 };

export function loadsOf(pipeline: number): Load[] {
  return COMMANDS.map((command) => ({
    name: `${command.toUpperCase()} P=${pipeline}`,
    what: ["-t", command],
    requests: REQUESTS[pipeline] ?? 100_000,
    pipeline,
    keyspace: 100_000,
  }));
}
