/**
 * KEYPIECE, an internal command that reads the next keys of a search from the ordered index. No client can send it.
 *
 *     request: KEYPIECE FORWARD|REVERSE low high type count maxSkipped slots [pattern]
 *     reply:   [next | nil, skipped, [key…]]
 *
 * An empty `high` means no upper bound, and an empty `type` means any type. A node sends the command in two ways:
 * - To one of its own slots, with `slots` empty. The slot examines `count` keys.
 * - To another leader, with `slots` as a list of u16. The leader merges the keys of these slots, until it has found `count` keys
 *   or skipped `maxSkipped`.
 */

import type { Argv } from "../../base/argv.ts";
import { matchesGlob } from "../../datatypes/glob.ts";
import { noteExpired } from "../../datatypes/record.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { headerNumber, lineEnd } from "../../resp/reply-scan.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { createRecord } from "../table/command-rows.ts";
import { encodeBulk, readBulks } from "./key-list.ts";
import { bytesOf, END, type KeySearch, textOf } from "./key-search.ts";

/** The error from a slot whose ordered index is incomplete. The caller then scans the records instead, so no client sees it. */
export const NO_INDEX = "NOINDEX the slot's ordered index is not complete";
/** The limits for one KEYPIECE reply from a slot. */
export const SLOT_PIECE = { keys: 512, bytes: 32 * 1024 };
/** The limits for one KEYPIECE reply from a leader, which merges several slots. */
export const LEADER_PIECE = { keys: 16_384, bytes: 2 * 1024 * 1024, skipped: 65_536 };
/**
 * The engine may stop a scan early, for example after passing many deleted keys.
 * To count that work against `maxSkipped`, each such stop counts as this many skipped keys.
 */
const EARLY_STOP_KEYS = 250;
const REVERSE = optionWord("reverse");
const [LOW, HIGH, TYPE, COUNT, MAX_SKIPPED, SLOTS, PATTERN] = [2, 3, 4, 5, 6, 7, 8] as const;

export interface PieceRequest {
  readonly search: KeySearch;
  readonly count: number;
  readonly maxSkipped: number;
}

/** One batch of a search's results, in the search's order. It has all matching keys from where the request started up to `next`. */
export interface KeyPiece<Keys = readonly string[]> {
  readonly keys: Keys;
  /** The position at which the search continues. Undefined at its end. */
  readonly next: string | undefined;
  /** The number of keys that were examined but not returned. */
  readonly skippedCount: number;
}

/** Looks at up to `count` keys of a slot whose index is complete. It may throw MISS. */
export function readPiece(tx: Transaction, { search, count }: PieceRequest): KeyPiece {
  const { isReverse, type } = search;
  const pattern = search.pattern && { buf: search.pattern, start: 0, end: search.pattern.length };
  const lt = search.high === END ? undefined : bytesOf(search.high);
  const keys: string[] = [];
  let [seenCount, seenBytes, wantsMore] = [0, 0, true];
  const rest = tx.scanKeys({ gte: bytesOf(search.low), lt, isReverse, expectedCount: count }, (key, found, endMs) => {
    if ((type === undefined || found === type) && (pattern === undefined || matchesGlob(pattern, key))) {
      if (endMs !== 0 && endMs <= tx.nowMs) noteExpired(endMs);
      else keys.push(textOf(key));
    }
    seenBytes += key.end - key.start;
    wantsMore = ++seenCount < count && seenBytes < SLOT_PIECE.bytes;
    return wantsMore;
  });
  const skippedCount = seenCount - keys.length + (rest !== undefined && wantsMore ? EARLY_STOP_KEYS : 0);
  const next = rest && (isReverse ? (rest.lt?.toString("latin1") ?? END) : rest.gte.toString("latin1"));
  const isOver = next === undefined || (isReverse ? next <= search.low : next >= search.high);
  return { keys, next: isOver ? undefined : next, skippedCount };
}

/** Builds the KEYPIECE command for a request, in the same database as `asked`. */
export function pieceQuestion(asked: Argv, request: PieceRequest, slots: readonly number[] = []): Argv {
  const { low, high, isReverse, type, pattern } = request.search;
  const list = Buffer.allocUnsafe(2 * slots.length);
  for (const [index, slot] of slots.entries()) list.writeUInt16BE(slot, 2 * index);
  return asked.derive(
    ...["KEYPIECE", isReverse ? "REVERSE" : "FORWARD", bytesOf(low), bytesOf(high === END ? "" : high), type ?? ""],
    ...[request.count, Math.min(request.maxSkipped, LEADER_PIECE.skipped), list, ...(pattern ? [pattern] : [])],
  );
}

/** Parses a KEYPIECE command, and caps its counts at LEADER_PIECE. Returns undefined if the arguments are invalid. */
export function readPieceQuestion(argv: Argv): (PieceRequest & { readonly slots: readonly number[] }) | undefined {
  const type = argv.lengthOf(TYPE) === 0 ? undefined : readClampedInteger(argv, TYPE);
  const count = Math.min(readClampedInteger(argv, COUNT) ?? 0, LEADER_PIECE.keys);
  const maxSkipped = Math.min(readClampedInteger(argv, MAX_SKIPPED) ?? 0, LEADER_PIECE.skipped);
  if (count < 1 || maxSkipped < 1 || argv.lengthOf(SLOTS) % 2 !== 0) return undefined;
  const pattern = argv.count > PATTERN ? argv.view(PATTERN) : undefined;
  const bounds = { low: argv.text(LOW), high: argv.text(HIGH) || END };
  const slots: number[] = [];
  for (let at = argv.start(SLOTS); at < argv.end(SLOTS); at += 2) slots.push(argv.buf.readUInt16BE(at));
  return { search: { ...bounds, isReverse: isWord(argv, 1, REVERSE), pattern, type }, count, maxSkipped, slots };
}

/** Encodes the part of a KEYPIECE reply that precedes the array of keys. The position END is encoded as an empty string. */
export function encodePieceHead({ next, skippedCount }: KeyPiece<unknown>): string {
  return `*3\r\n${next === undefined ? "$-1\r\n" : encodeBulk(next === END ? "" : next)}:${skippedCount}\r\n`;
}

/** Parses a successful reply of KEYPIECE. */
export function parsePiece(reply: Buffer, { isReverse }: KeySearch): KeyPiece {
  const nextAt = lineEnd(reply, 0);
  const nextBytes = headerNumber(reply, nextAt);
  const start = lineEnd(reply, nextAt);
  const skippedAt = nextBytes < 0 ? start : start + nextBytes + 2;
  const next = nextBytes < 0 ? undefined : reply.toString("latin1", start, start + nextBytes);
  const keys = readBulks(reply, lineEnd(reply, lineEnd(reply, skippedAt)));
  return { keys, next: isReverse && next === "" ? END : next, skippedCount: headerNumber(reply, skippedAt) };
}

function execute({ argv, reply, tx }: DataContext): void {
  const request = readPieceQuestion(argv);
  if (request === undefined) reply.error(ERRORS.syntax);
  else if (!tx.hasKeyIndex()) reply.error(NO_INDEX);
  else {
    const piece = readPiece(tx, { ...request, count: Math.min(request.count, SLOT_PIECE.keys) });
    reply.raw(bytesOf(`${encodePieceHead(piece)}*${piece.keys.length}\r\n${piece.keys.map(encodeBulk).join("")}`));
  }
}

export const keyPieceCommand: DataCommand = createRecord(
  {
    name: "keypiece",
    arity: -8,
    flags: ["readonly"],
    execute,
    docs: "7.0.0 | O(log N) plus the keys that it looks at | Reads the next keys of a search from the ordered index.",
  },
  { scope: "data", group: "generic" },
);
