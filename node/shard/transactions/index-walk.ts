/**
 * Runs KEYS, SCAN and Pika's range commands on the ordered index, within a transaction or script. They see the transaction's own
 * writes, and open only the slots that their search covers. Outside a transaction, calls/multi-slot/ordered-walk.ts answers them.
 * Followers replay only a script's writes, and never these reads. So their indexes and cursors need not match the leader's.
 */

import type { Argv } from "../../base/argv.ts";
import { encodeBulk, type KeyList, KeySorter } from "../../commands/keys/key-list.ts";
import { type KeyPiece, type PieceRequest, readPiece } from "../../commands/keys/key-piece.ts";
import { bytesOf, type OrderedScan, slotsOfSearch } from "../../commands/keys/key-search.ts";
import { startOfScan } from "../../commands/keys/scan-cursors.ts";
import { requestOf, scanRequestOf, scopeOf, takeNextKey } from "../../commands/keys/scan-pages.ts";
import { mergeSlots, type PieceQuestion } from "../../commands/multi-slot/key-merge.ts";
import { commandNamed } from "../../commands/registry.ts";
import { MISS } from "../../engine/transaction.ts";
import { slotOf } from "../../meta/slot.ts";
import { checkReplyRoom } from "../../resp/reply.ts";
import { HashWalk } from "./hash-walk.ts";
import { type Answer, askSlot, enterSlot, type TableSlots, type TableWalk, walkSteps } from "./table-walk.ts";

/** The walk yields after visiting this many keys, which takes one or two milliseconds. */
const STEP_KEYS = 4096;
/** A seek in a slot, or the read of a value, costs about as much as looking at this many keys. */
const SEEK_KEYS = 16;
const GET = commandNamed("get");

export class IndexWalk {
  readonly #run: TableSlots;
  readonly #argv: Argv;
  #stepKeys = 0;

  constructor(run: TableSlots, argv: Argv) {
    this.#run = run;
    this.#argv = argv;
  }

  /** Runs KEYS or a range command. If the ordered index is incomplete, it scans the records instead and sorts the matching keys. */
  *list(scan: Exclude<OrderedScan, { kind: "scan" }>): TableWalk {
    const request = requestOf(scan);
    const slots = slotsOfSearch(this.#run.reach, scan.search);
    const keys = (yield* this.#merge(request, slots))?.keys ?? (yield* this.#sortRecords(request, slots));
    if (scan.kind === "keys") return (reply) => keys.write(reply);
    const next = takeNextKey(keys, scan.count);
    const write: Answer = scan.hasValues ? yield* this.#readValues(keys) : (reply) => keys.write(reply);
    return (reply) => {
      reply.array(2);
      reply.bulk(bytesOf(next));
      write(reply);
    };
  }

  /**
   * Runs one SCAN on the index. Returns undefined if the scan must fall back to hash order.
   * A transaction cannot wait for a peer, so it knows only this node's cursors.
   */
  *scan(scan: Extract<OrderedScan, { kind: "scan" }>): TableWalk<Answer | undefined> {
    const { cursors, table, reach } = this.#run;
    const scope = scopeOf(table, this.#argv, scan);
    const start = startOfScan(scan.cursor, scope, cursors?.resume(scope, scan.cursor));
    if (cursors === undefined || start === undefined) return undefined;
    const { request, slots } = scanRequestOf(reach, scan, start.position);
    const merged = yield* this.#merge(request, slots);
    if (merged === undefined) return undefined;
    const cursor = merged.next === undefined ? 0 : cursors.issue(scope, { ...start, position: merged.next });
    return (reply) => {
      reply.array(2);
      reply.bulkText(String(cursor));
      merged.keys.write(reply);
    };
  }

  /** Merges the slots' keys in index order. Returns undefined if a slot has no complete index. */
  *#merge(request: PieceRequest, slots: readonly number[]): TableWalk<KeyPiece<KeyList> | undefined> {
    const merge = mergeSlots({ ...request, layout: this.#run.reach, memory: this.#run.memory }, slots);
    let step = merge.next();
    while (!step.done) {
      if (step.value.length === 0 || this.#stepKeys >= STEP_KEYS) yield* this.#pause();
      const pieces = yield* this.#readPieces(step.value);
      if (pieces === undefined) return undefined;
      step = merge.next(pieces);
    }
    return step.value;
  }

  /**
   * Reads a piece from each requested slot. The slots with cache misses are loaded in parallel.
   * Returns undefined if a slot has no complete index.
   */
  *#readPieces(questions: readonly PieceQuestion[]): TableWalk<KeyPiece[] | undefined> {
    const pieces: KeyPiece[] = [];
    for (let hasMissed = true; hasMissed;) {
      hasMissed = false;
      for (const [index, question] of questions.entries()) {
        if (pieces[index] !== undefined) continue;
        const tx = enterSlot(this.#run, question.slots[0] as number, this.#argv.database);
        if (!tx.hasKeyIndex()) {
          // Wait for the pending loads first. They must finish before their slots are read again.
          if (hasMissed) yield* this.#pause();
          return undefined;
        }
        try {
          const piece = readPiece(tx, question);
          pieces[index] = piece;
          this.#stepKeys += SEEK_KEYS + piece.keys.length + piece.skippedCount;
        } catch (thrown) {
          if (thrown !== MISS) throw thrown;
          this.#run.noteMiss();
          hasMissed = true;
        }
      }
      if (hasMissed) yield* this.#pause();
    }
    return pieces;
  }

  *#sortRecords({ search, count }: PieceRequest, slots: readonly number[]): TableWalk<KeyList> {
    const { low, high, isReverse, pattern, type } = search;
    const sorter = new KeySorter(this.#run.memory, count, isReverse);
    const isWithin = (key: Buffer) => key.toString("latin1") >= low && key.toString("latin1") < high;
    const rangeOf = (buf: Buffer) => ({ buf, start: 0, end: buf.length });
    yield* new HashWalk(this.#run, {
      database: this.#argv.database,
      slots: new Set(slots),
      count: Number.POSITIVE_INFINITY,
      pattern: pattern && rangeOf(pattern),
      type,
      keep: (keys) => walkSteps(sorter.add(keys.filter(isWithin).map(rangeOf))),
    }).walk();
    return yield* walkSteps(sorter.finish());
  }

  /** Reads the string values of `keys`. None can have expired since it was listed, because time stands still in a transaction. */
  *#readValues(keys: KeyList): TableWalk {
    const pieces: Buffer[] = [];
    let sizeBytes = keys.sizeBytes;
    for (const batch of keys.batches()) {
      for (const name of batch) {
        if (this.#stepKeys >= STEP_KEYS) yield* this.#pause();
        const key = bytesOf(name);
        const target = { slot: slotOf(key, 0, key.length, this.#run.reach), protocol: 2 as const };
        const value = yield* askSlot(this.#run, target, { command: GET, argv: this.#argv.derive("GET", key) });
        pieces.push(bytesOf(encodeBulk(name)), value);
        this.#stepKeys += SEEK_KEYS + (value.length >>> 10);
        sizeBytes += value.length;
        checkReplyRoom(this.#run.memory, sizeBytes);
      }
    }
    return (reply) => {
      reply.array(pieces.length);
      for (const piece of pieces) reply.raw(piece);
    };
  }

  *#pause(): TableWalk<void> {
    this.#stepKeys = 0;
    yield;
  }
}
