/** The loads of large-values.ts. All their keys are in one slot, so they have the same leader. */

import { randomBytes } from "node:crypto";
import { type Request, request } from "./client.ts";

export interface Scenario {
  readonly title: string;
  /** The node that the clients connect to: the leader of their keys, or another node. */
  readonly at: "leader" | "other";
  /** Returns the commands that create the data. They are sent before the measurement starts. */
  readonly fill?: () => Iterable<Request>;
  /** Whether to restart the servers between the fill and the load. */
  readonly restarts?: boolean;
  /** Returns one list of commands per client. Each client sends its whole list as one pipeline. */
  readonly load: () => Request[][];
  /** How long to keep measuring after the last reply. Defaults to one second. */
  readonly afterMs?: number;
  /** Whether the scenario runs only when it is named on the command line, because it is slow. */
  readonly isOptional?: boolean;
}

export const LARGE_KEY = "{large}";
const MB = 1_000_000;

function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => make(index));
}

/** Returns random bytes as a string, so that the database cannot compress the value. */
const textOf = (sizeBytes: number) => randomBytes(sizeBytes).toString("latin1");

function* fillHash(sizeBytes: number): Iterable<Request> {
  for (let first = 0; first < sizeBytes / 1000; first += 500) {
    yield request(["HSET", LARGE_KEY, ...times(500, (i) => [`field:${first + i}`, textOf(1000)]).flat()]);
  }
}

function fillList(count: number, elementBytes: number): Request[] {
  const push = request(["RPUSH", LARGE_KEY, ...times(1000, () => textOf(elementBytes))]);
  return times(count / 1000, () => push);
}

function same(clientCount: number, pipeline: number, parts: readonly string[]): Request[][] {
  const command = request(parts);
  return times(clientCount, () => times(pipeline, () => command));
}

function sets(clientCount: number, pipeline: number, sizeBytes: number): Request[][] {
  const value = randomBytes(sizeBytes);
  return times(clientCount, (client) => times(pipeline, (i) => request(["SET", `${LARGE_KEY}${client}:${i}`, value])));
}

function pushes(elementBytes: number): Request[][] {
  return same(40, 1, ["RPUSH", LARGE_KEY, ...times(20_000, () => textOf(elementBytes))]);
}

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  idle: { title: "no load", at: "leader", load: () => [], afterMs: 2000 },
  "get-cold": {
    title: "40 clients GET 20 MB after a start",
    at: "leader",
    fill: () => [request(["SET", LARGE_KEY, randomBytes(20 * MB)])],
    restarts: true,
    load: () => same(40, 1, ["GET", LARGE_KEY]),
  },
  rpush: { title: "40 clients RPUSH 20,000 × 100 B", at: "leader", load: () => pushes(100) },
  "hgetall-clients": {
    title: "40 clients HGETALL 20 MB, forwarded",
    at: "other",
    fill: () => fillHash(20 * MB),
    load: () => same(40, 1, ["HGETALL", LARGE_KEY]),
  },
  "hgetall-pipeline": {
    title: "pipeline of 30 HGETALL of 20 MB, forwarded",
    at: "other",
    fill: () => fillHash(20 * MB),
    load: () => same(1, 30, ["HGETALL", LARGE_KEY]),
  },
  "set-pipeline": { title: "pipeline of 150 SET of 1 MB, forwarded", at: "other", load: () => sets(1, 150, MB) },
  "set-clients": { title: "12 clients SET 20 MB, forwarded", at: "other", load: () => sets(12, 1, 20 * MB) },
  "set-100": { title: "SET of 100 MB", at: "leader", load: () => sets(1, 1, 100 * MB) },
  "set-100-forwarded": { title: "SET of 100 MB, forwarded", at: "other", load: () => sets(1, 1, 100 * MB) },
  "over-cache": {
    title: "LRANGE of 300 MB, more than the cache",
    at: "leader",
    fill: () => fillList(300_000, 1000),
    load: () => same(1, 1, ["LRANGE", LARGE_KEY, "0", "-1"]),
  },
  del: {
    title: "DEL of a list of ten million",
    at: "leader",
    fill: () => fillList(10_000_000, 8),
    load: () => same(1, 1, ["DEL", LARGE_KEY]),
    afterMs: 2000,
  },
  expire: {
    title: "EXPIRE of a list of ten million",
    at: "leader",
    fill: () => fillList(10_000_000, 8),
    load: () => same(1, 1, ["EXPIRE", LARGE_KEY, "1"]),
    afterMs: 3000,
  },
  "rpush-1k": { title: "40 clients RPUSH 20,000 × 1 kB", at: "leader", load: () => pushes(1000), isOptional: true },
};
