/**
 * Lists the test programs, which imitate ordinary applications. Every program follows these rules:
 * - It uses one client library with its default settings, and starts with an empty database 0.
 * - It prints results that must be the same on any server.
 * - It fails on any error, even one that its client would hide by retrying.
 *
 * A program reads the environment variables PORT, SCALE (a factor for its counts and sizes), HAS_JSON (`0` for redis-server) and
 * TIMEOUT (seconds that override the client's timeout, or empty).
 */

import type { Client } from "./clients.ts";

/** The node that a program connects to: the table's leader, or one that forwards to it. */
export type Entry = "leader" | "other";

export interface Program {
  readonly name: string;
  readonly client: Client;
  /**
   * The node that the program connects to in the `640Mi` setting.
   * In the `quickstart` setting it connects to the other one, so that two runs cover both settings and both kinds of node.
   */
  readonly entry: Entry;
  /** Whether the program takes only seconds. */
  readonly isShort?: boolean;
}

const PROGRAMS: readonly Program[] = [
  { name: "unread-pipeline", client: "redis-py", entry: "other", isShort: true },
  { name: "transaction-load", client: "redis-py", entry: "leader", isShort: true },
  { name: "large-commands", client: "redis-py", entry: "leader", isShort: true },
  { name: "hash-refresh", client: "redis-py", entry: "leader" },
  { name: "watched-keys", client: "redis-py", entry: "other", isShort: true },
  { name: "script-json", client: "redis-py", entry: "leader", isShort: true },
  { name: "many-keys", client: "redis-py", entry: "other" },
  { name: "one-sadd", client: "redis-py", entry: "leader" },
  { name: "large-blobs", client: "go-redis", entry: "other" },
  { name: "page-cache", client: "go-redis", entry: "other" },
  { name: "score-rollup", client: "go-redis", entry: "leader" },
  { name: "json-documents", client: "go-redis", entry: "leader" },
  { name: "event-stream", client: "go-redis", entry: "other" },
  { name: "mass-expiry", client: "go-redis", entry: "leader" },
  { name: "half-close", client: "ioredis", entry: "other", isShort: true },
  { name: "worker-restarts", client: "ioredis", entry: "other", isShort: true },
  { name: "script-elements", client: "ioredis", entry: "other", isShort: true },
  { name: "many-arguments", client: "ioredis", entry: "other" },
  { name: "audiences", client: "ioredis", entry: "leader" },
  { name: "cancelled-jobs", client: "ioredis", entry: "leader" },
  { name: "broadcast", client: "ioredis", entry: "other" },
  { name: "profile-load", client: "jedis", entry: "other" },
  { name: "leaderboard", client: "jedis", entry: "leader" },
  { name: "long-queue", client: "jedis", entry: "other" },
  { name: "file-value", client: "redis-cli", entry: "other", isShort: true },
  { name: "pipe-and-scan", client: "redis-cli", entry: "leader" },
];

/**
 * Selects programs by program name, by client name, or with the word `short`. An empty list selects all programs.
 * @throws Error if a word matches no program.
 */
export function selectPrograms(words: readonly string[]): Program[] {
  const selects = (word: string, { name, client, isShort }: Program) =>
    word === name || word === client || (word === "short" && isShort === true);
  const unknown = words.find((word) => !PROGRAMS.some((program) => selects(word, program)));
  if (unknown !== undefined) {
    const known = new Set(["short", ...PROGRAMS.map(({ client }) => client), ...PROGRAMS.map(({ name }) => name)]);
    throw new Error(`PROGRAMS names ${unknown}, but the choices are ${[...known].join(", ")}`);
  }
  return PROGRAMS.filter((program) => words.length === 0 || words.some((word) => selects(word, program)));
}
