/**
 * Splits a blocking pop or a stream read over several keys into single-key commands. Pure.
 *
 * A command that consumes elements stays a blocking command, with the shortest timeout: `BLPOP a b 0` becomes `BLPOP a 0.001`.
 * So its reply has the right format for the client. It also survives a change of leader like any other blocking command.
 */

import { Argv } from "../../base/argv.ts";
import { assert } from "../../base/assert.ts";
import { headerNumber, lineEnd } from "../../resp/reply-scan.ts";
import { readClampedInteger } from "../argument-reader.ts";
import { emptyClaimOf } from "../stream/stream-consumers.ts";
import { RESUMED, readRequest } from "../stream/stream-read-request.ts";
import { WOKEN_COUNT } from "../stream/stream-reads.ts";
import type { DataCommand } from "../table/command.ts";

type Word = string | number | Buffer;

const SHORTEST_SECONDS = "0.001";
const SHORTEST_MS = 1;

/** One key of the command. */
export interface KeyPart {
  /** Where the key is in the arguments. */
  readonly position: number;
  /** For a stream read: the id after which to read. It is set once the key's leader has resolved an id such as `$`. */
  start?: string | undefined;
}

export interface KeyByKey {
  /** True for a stream read, which replies from all keys that have data. False for a pop, which uses only the first such key. */
  readonly isRead: boolean;
  /** The maximum number of elements that the command consumes. 0 for XREAD, which consumes nothing. */
  readonly appetite: number;
  /** Builds the READY command (ready.ts) for a key. */
  ask(key: KeyPart, mode: "NOW" | "WAIT"): Argv;
  /** Builds the client's command for `key` alone. */
  take(key: KeyPart, isWoken: boolean): Argv;
  /** For XREADGROUP: builds the write that registers the consumer in a stream that has nothing to deliver. */
  readonly note?: ((key: KeyPart) => Argv) | undefined;
  /** For a pop: builds the write that restores the elements that were popped into `reply`. */
  putBack?(reply: Buffer): Argv;
}

/** Whether `splitKeyByKey` supports the command. */
export function goesKeyByKey(command: DataCommand): boolean {
  return command.overKey !== undefined;
}

/** Splits a command into single-key commands. The arguments must be valid, which the command's `timeoutMs` hook checks. */
export function splitKeyByKey(command: DataCommand, argv: Argv): KeyByKey {
  return command.reading === undefined ? splitPop(command, argv) : splitRead(argv, command.isWrite);
}

function splitPop({ name, group }: DataCommand, argv: Argv): KeyByKey {
  const isNumbered = name.endsWith("mpop");
  const from = isNumbered ? 3 + (readClampedInteger(argv, 2) ?? 0) : argv.count;
  const options = Array.from({ length: argv.count - from }, (_, i) => argv.view(from + i));
  const isLeft = isNumbered ? argv.text(from).toLowerCase() === "left" : name === "blpop";
  return {
    isRead: false,
    appetite: options.length > 1 ? (readClampedInteger(argv, argv.count - 1) ?? 1) : 1,
    ask: ({ position }, mode) => argv.derive("READY", mode, group === "list" ? "LIST" : "ZSET", argv.view(position)),
    take: ({ position }) =>
      isNumbered
        ? argv.derive(name, SHORTEST_SECONDS, 1, argv.view(position), ...options)
        : argv.derive(name, argv.view(position), SHORTEST_SECONDS),
    putBack: (reply) => {
      const [key, ...popped] = readTexts(reply) as [Buffer, ...Buffer[]];
      // Pass the popped items in reverse. For a list, that restores the original order.
      // For a sorted set, it turns the reply's `member score` pairs into the `score member` pairs that ZADD takes.
      const head = group === "list" ? [isLeft ? "LPUSH" : "RPUSH", key] : ["ZADD", key, "NX"];
      const write = Argv.join([...head.map((word) => Buffer.from(word)), ...popped.reverse()]);
      write.database = argv.database;
      return write;
    },
  };
}

function splitRead(argv: Argv, isOfGroup: boolean): KeyByKey {
  const request = readRequest(argv, isOfGroup);
  assert(typeof request !== "string", "the arguments of a command that is taken apart make sense");
  const { groupIndex, keyCount, maxCount, isAcknowledged, timeoutMs } = request;
  const idOf = ({ position, start }: KeyPart) => (isOfGroup ? undefined : start) ?? argv.view(position + keyCount);
  const group = isOfGroup ? [argv.view(groupIndex)] : [];
  const options: Word[] = isOfGroup ? ["GROUP", ...group, argv.view(groupIndex + 1)] : [RESUMED];
  if (isAcknowledged) options.push("NOACK");
  if (isOfGroup && timeoutMs !== undefined) options.push("BLOCK", SHORTEST_MS);
  return {
    isRead: true,
    appetite: isOfGroup ? maxCount || WOKEN_COUNT : 0,
    ask: (key, mode) => argv.derive("READY", mode, "STREAM", argv.view(key.position), idOf(key), ...group),
    note: isOfGroup ? ({ position }) => emptyClaimOf(argv, groupIndex, position) : undefined,
    take: (key, isWoken) => {
      const count = ["COUNT", maxCount || (isWoken ? WOKEN_COUNT : 0)];
      return argv.derive(argv.view(0), ...options, ...count, "STREAMS", argv.view(key.position), idOf(key));
    },
  };
}

/** Returns all bulk strings and doubles of a reply as one flat list. */
function readTexts(reply: Buffer): Buffer[] {
  const texts: Buffer[] = [];
  for (let at = 0; at < reply.length;) {
    const type = String.fromCharCode(reply[at] as number);
    let end = lineEnd(reply, at);
    if (type === ",") texts.push(reply.subarray(at + 1, end - 2));
    if (type === "$") {
      const size = headerNumber(reply, at);
      texts.push(reply.subarray(end, end + size));
      end += size + 2;
    }
    at = end;
  }
  return texts;
}
