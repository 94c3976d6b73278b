/**
 * The requests that the clients of the receipt stories send. Each request has a unique token, which all of its writes store.
 * The final contents of the keys therefore show how often a request has run, and which reply it should have got.
 */

import { LONG_WRITE_ARGUMENTS } from "../../../../node/commands/steps/write-slices.ts";
import type { Decoded } from "../../../support/clients/reply-decoder.ts";

/** The name of the key or channel that each kind of step uses. Every slot has one of each. */
export const PLACES = {
  append: "journal",
  read: "journal",
  add: "marks",
  /** Removes the token of the next request before that request adds it. So it changes nothing, unless the order is reversed. */
  removeAhead: "marks",
  pushLong: "long",
  publish: "news",
  pushJob: "jobs",
  pushMovedJob: "moved-jobs",
  addStreamJob: "stream",
  /** Makes the log grow by `FILLER`. */
  fill: "filler",
} as const;

export type StepKind = keyof typeof PLACES;
export type Step = readonly [kind: StepKind, slot: number];

/** `watch` is a MULTI after a WATCH of a key that nobody changes. */
export type Wrapping = "none" | "multi" | "watch" | "script";

export interface Plan {
  readonly wrapping: Wrapping;
  /** The request is sent to the slot of the first step. */
  readonly steps: readonly Step[];
}

export interface Request extends Plan {
  readonly number: number;
  /** The requests that were sent in one write to the connection, including this one. */
  readonly pipeline: readonly Request[];
  /** `refused` claims that the request has had no effect. `open` remains if the client's node has died. */
  outcome: "open" | "done" | "refused" | "unknown";
  /** The reply to each step, once the request is `done`. */
  replies: readonly Decoded[];
}

export const GROUP = "workers";
const FILLER = "x".repeat(12_000);
const PADDING: readonly string[] = new Array(LONG_WRITE_ARGUMENTS).fill("x");
/** Runs the command ARGV[i + 1] on each KEYS[i], with the token ARGV[1]. */
const SCRIPT = `local replies = {}
for i, key in ipairs(KEYS) do
  if ARGV[i + 1] == 'GET' then replies[i] = redis.call('GET', key) else replies[i] = redis.call(ARGV[i + 1], key, ARGV[1]) end
end
return replies`;

export function alone(kind: StepKind, slot: number): Plan {
  return { wrapping: "none", steps: [[kind, slot]] };
}

export function tokenOf(number: number): string {
  return `<${number}>`;
}

/** Returns the tokens in a reply of any shape. */
export function tokensIn(reply: Decoded | undefined): string[] {
  return JSON.stringify(reply ?? "").match(/<\d+>/g) ?? [];
}

/** Returns the request's commands. The last one's reply is the request's. */
export function commandsOf(
  { wrapping, steps, number }: Request,
  keyOf: (name: string, slot: number) => string,
): string[][] {
  const commands = steps.map(([kind, slot]) => commandOf(kind, keyOf(PLACES[kind], slot), number));
  if (wrapping === "none") return commands;
  if (wrapping === "script") {
    const [names, keys] = [commands.map(([name = ""]) => name), commands.map(([, key = ""]) => key)];
    return [["EVAL", SCRIPT, String(keys.length), ...keys, tokenOf(number), ...names]];
  }
  const watch = wrapping === "watch" ? [["WATCH", keyOf("watched", steps[0]?.[1] ?? 0)]] : [];
  return [...watch, ["MULTI"], ...commands, ["EXEC"]];
}

function commandOf(kind: StepKind, key: string, number: number): string[] {
  const token = tokenOf(number);
  switch (kind) {
    case "append":
      return ["APPEND", key, token];
    case "read":
      return ["GET", key];
    case "add":
      return ["SADD", key, token];
    case "removeAhead":
      return ["SREM", key, tokenOf(number + 1)];
    case "pushLong":
      return ["RPUSH", key, ...PADDING, token];
    case "publish":
      return ["PUBLISH", key, token];
    case "pushJob":
    case "pushMovedJob":
      return ["LPUSH", key, token];
    case "addStreamJob":
      return ["XADD", key, "*", "job", token];
    case "fill":
      return ["SET", key, FILLER];
  }
}
