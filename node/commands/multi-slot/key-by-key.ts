/**
 * A blocking pop or a read of streams over several keys, taken apart into commands over one key each. Pure.
 * A command that takes something keeps its blocking form with the shortest timeout. So its reply is the client's as it is,
 * and it goes on at the next leader where that of one slot would.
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
  /** For a stream: the id after which it is read, once a leader has resolved it. */
  start?: string | undefined;
}

export interface KeyByKey {
  /** A read answers from all keys that have something, a pop from the first. */
  readonly isRead: boolean;
  /** How many elements it takes at most. 0 where it leaves them to others. */
  readonly appetite: number;
  /** The READY (ready.ts) for a key. */
  ask(key: KeyPart, mode: "NOW" | "WAIT"): Argv;
  /** The command over that key alone. */
  take(key: KeyPart, isWoken: boolean): Argv;
  /** For XREADGROUP: the write that notes its consumer in a key that has nothing. */
  readonly note?: ((key: KeyPart) => Argv) | undefined;
  /** For a pop: the write that undoes the one with this reply. */
  putBack?(reply: Buffer): Argv;
}

/** Whether `splitKeyByKey` knows the command. */
export function goesKeyByKey(command: DataCommand): boolean {
  return command.overKey !== undefined;
}

/** The arguments must make sense, which `timeoutMs` of the command checks. */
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
      // Backwards, a list gets its old order again, and each score stands before its member.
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

/** The bulk strings and doubles of a reply, out of their arrays. */
function readTexts(reply: Buffer): Buffer[] {
  const texts: Buffer[] = [];
  for (let at = 0; at < reply.length; ) {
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
