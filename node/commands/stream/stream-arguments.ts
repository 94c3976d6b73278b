/** Shared argument parsers of the stream commands: ids, intervals, and a key with its group. They return an error as a string. */

import type { Argv } from "../../base/argv.ts";
import type { StreamGroup } from "../../datatypes/stream/consumer-group.ts";
import { MAX_ID, MAX_ID_PART, parseId, type StreamId } from "../../datatypes/stream/id.ts";
import type { Stream } from "../../datatypes/stream/stream.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { DataContext } from "../table/command.ts";

export const INVALID_ID = "ERR Invalid stream ID specified as stream command argument";

const MAX_ID_TEXT_BYTES = 127;
/** An error message shows at most this many bytes of an argument, which is enough for any key. */
const MAX_SHOWN_BYTES = 65_536;

/** An inclusive range of stream ids. */
export interface IdInterval {
  readonly first: StreamId;
  readonly last: StreamId;
}

/** Whether argument `index` is this one character. */
export function isSign(argv: Argv, index: number, sign: string): boolean {
  return argv.lengthOf(index) === 1 && argv.buf[argv.start(index)] === sign.charCodeAt(0);
}

/** Returns the text of an id argument, or an empty string if the argument is too long to be an id. */
export function readIdText(argv: Argv, index: number, extraBytes = 0): string {
  return argv.lengthOf(index) > MAX_ID_TEXT_BYTES + extraBytes ? "" : argv.text(index);
}

/** Parses a numeric id, whose sequence number defaults to 0. Returns undefined if it is invalid. */
export function readStreamId(argv: Argv, index: number): StreamId | undefined {
  return parseId(readIdText(argv, index), 0n);
}

/** Parses ids from argument `first` on, and stops at the first argument that is not an id. */
export function readStreamIds(argv: Argv, first: number): StreamId[] {
  const ids: StreamId[] = [];
  for (let i = first; i < argv.count; i++) {
    const id = readStreamId(argv, i);
    if (id === undefined) break;
    ids.push(id);
  }
  return ids;
}

/** Parses a numeric id, `-` (the smallest id) or `+` (the largest). Returns undefined for anything else. */
export function readAnyId(argv: Argv, index: number, missingSequence: bigint): StreamId | undefined {
  if (isSign(argv, index, "-")) return 0n;
  return isSign(argv, index, "+") ? MAX_ID : parseId(readIdText(argv, index), missingSequence);
}

/** Parses one end of an interval, which is exclusive if it starts with `(`. Returns the inclusive id or an error text. */
export function readBound(argv: Argv, index: number, side: "start" | "end"): StreamId | string {
  const missingSequence = side === "start" ? 0n : MAX_ID_PART;
  const text = readIdText(argv, index, 1);
  if (!text.startsWith("(")) return readAnyId(argv, index, missingSequence) ?? INVALID_ID;
  const excluded = parseId(text.slice(1), missingSequence);
  if (excluded === undefined) return INVALID_ID;
  const id = side === "start" ? excluded + 1n : excluded - 1n;
  return id < 0n || id > MAX_ID ? `ERR invalid ${side} ID for the interval` : id;
}

export function readInterval(argv: Argv, startIndex: number, endIndex: number): IdInterval | string {
  const first = readBound(argv, startIndex, "start");
  if (typeof first === "string") return first;
  const last = readBound(argv, endIndex, "end");
  return typeof last === "string" ? last : { first, last };
}

/** Returns an argument's text, truncated for use in an error message. */
export function showArgument(argv: Argv, index: number): string {
  return argv.view(index).toString("latin1", 0, MAX_SHOWN_BYTES);
}

export function noKeyOrGroupText(argv: Argv, keyIndex: number, groupIndex: number): string {
  return `NOGROUP No such key '${showArgument(argv, keyIndex)}' or consumer group '${showArgument(argv, groupIndex)}'`;
}

/** Returns the error for a subcommand whose stream (argument 2) has no such group (argument 3). */
export function noGroupText(argv: Argv): string {
  return `NOGROUP No such consumer group '${showArgument(argv, 3)}' for key name '${showArgument(argv, 2)}'`;
}

/** Opens the stream in argument 1. Returns its group that argument 2 names, or an error text. */
export function openGroup({ argv, tx }: DataContext, stream: Stream): StreamGroup | string {
  if (!stream.open(tx, argv, 1)) return ERRORS.wrongType;
  return stream.findGroup(argv.view(2)) ?? noKeyOrGroupText(argv, 1, 2);
}

/** Wraps `execute`, so that a string that it returns is written as an error reply. */
export function withErrorText(execute: (context: DataContext) => string | void): (context: DataContext) => void {
  return (context) => {
    const error = execute(context);
    if (typeof error === "string") context.reply.error(error);
  };
}
