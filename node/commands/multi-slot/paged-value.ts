/**
 * Turns a large value into the PUTPAGES and SETPAGES commands (staged-pages.ts) that recreate it in a slot's log.
 * The value is the result of a multi-slot command's trial run, and must not change until the last command is built.
 * Its pages are copied without being parsed, and only one PUTPAGES is held in memory at a time.
 */

import { Argv } from "../../base/argv.ts";
import { assert } from "../../base/assert.ts";
import { writeU32, writeU48 } from "../../base/bytes/bytes.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { visitTrees } from "../../engine/cleanup/dead-bytes.ts";
import { descriptorsOffset, recordPayloadStart, recordType } from "../../engine/format/record-format.ts";
import { type Transaction, View } from "../../engine/transaction.ts";
import { LEAF_MAX_BYTES } from "../../engine/trees/page.ts";
import { walkPages } from "../../engine/trees/page-walk.ts";
import { DESCRIPTOR_BYTES } from "../../engine/trees/tree-pages.ts";
import { type DatabaseKey, INTERNAL_DATABASE } from "../../meta/tables/databases.ts";
import { PAGE_HEADER_BYTES } from "./staged-pages.ts";

/** The target size of one PUTPAGES command. Pages are added until it is reached, so the last page may exceed it. */
export const PIECE_BYTES = 256 * 1024;

/** Estimates the total size of the pages of a record's value. Inline values and holes have no pages. */
export function pageBytesOf(value: Buffer): number {
  let total = 0;
  visitTrees({ buf: value, start: 0, end: value.length }, (_, sizeBytes) => {
    total += sizeBytes;
  });
  return total;
}

export interface PieceSink {
  /** The name of the stage. */
  readonly stage: Buffer;
  /** Called before memory is allocated for a page that is larger than PIECE_BYTES. */
  readonly admitPage?: (sizeBytes: number) => void;
  /**
   * Receives each PUTPAGES command. The command has its own buffer, so it may be kept.
   * The callback may use the transaction, because `cut` needs none of its Views at this point. `cut` yields after each call.
   */
  readonly put: (piece: Argv) => void;
}

export class PagedValue {
  readonly target: DatabaseKey;
  /** The estimated size of the value's pages. */
  readonly sizeBytes: number;
  readonly #tx: Transaction;
  readonly #value: Buffer;

  /** @param change.value a record's value in tree form, whose trees `tx` can read. */
  constructor(tx: Transaction, { database, key, value }: DatabaseKey & { readonly value: Buffer }) {
    this.target = { database, key };
    this.sizeBytes = pageBytesOf(value);
    this.#tx = tx;
    this.#value = value;
  }

  /**
   * Splits the value's pages into PUTPAGES commands, and passes each to `put`.
   * Returns the SETPAGES command that must follow them.
   * @throws MISS
   */
  *cut({ stage, admitPage, put }: PieceSink): Steps<Argv> {
    const buf = this.#value;
    const record = Buffer.from(buf);
    const first = recordPayloadStart(buf, 0) + descriptorsOffset(recordType(buf, 0));
    const page = new View();
    let offset = 0;
    for (let at = first, tree = 0; at < buf.length; at += DESCRIPTOR_BYTES, tree++) {
      let piece: Piece | undefined;
      const treeOffset = offset;
      for (const number of walkPages(this.#tx, { buf, at }, page)) {
        const sizeBytes = page.end - page.start;
        if (sizeBytes > PIECE_BYTES) admitPage?.(sizeBytes);
        piece ??= new Piece(Argv.of("PUTPAGES", stage, offset, tree));
        offset += piece.add(number, page);
        if (piece.isFull) {
          yield put(piece.finish());
          piece = undefined;
        } else if (isPauseDue(sizeBytes)) yield;
      }
      if (piece !== undefined) yield put(piece.finish());
      assert(offset > treeOffset, "every tree has a root page");
      // Clear the tree id, which has no meaning in another slot.
      writeU48(record, at, 0);
    }
    const last = Argv.of("SETPAGES", this.target.key, stage, offset, record);
    last.database = this.target.database;
    return last;
  }
}

/** Builds one PUTPAGES command, by appending pages to its last argument. */
class Piece {
  readonly #argv: Argv;
  readonly #start: number;
  #end: number;

  constructor(head: Argv) {
    this.#argv = head;
    this.#start = head.buf.length;
    this.#end = this.#start;
    this.#resize(this.#start + PIECE_BYTES + PAGE_HEADER_BYTES + LEAF_MAX_BYTES);
  }

  get isFull(): boolean {
    return this.#end - this.#start >= PIECE_BYTES;
  }

  /** Appends a page, and returns the number of bytes added. */
  add(number: number, page: View): number {
    const at = this.#end;
    const length = page.end - page.start;
    const end = at + PAGE_HEADER_BYTES + length;
    if (end > this.#argv.buf.length) this.#resize(end);
    const { buf } = this.#argv;
    writeU48(buf, writeU32(buf, at, number), length);
    page.buf.copy(buf, at + PAGE_HEADER_BYTES, page.start, page.end);
    this.#end = end;
    return end - at;
  }

  finish(): Argv {
    this.#argv.push(this.#start, this.#end);
    this.#argv.database = INTERNAL_DATABASE;
    return this.#argv;
  }

  #resize(length: number): void {
    const buf = Buffer.allocUnsafe(length);
    this.#argv.buf.copy(buf, 0, 0, this.#end);
    this.#argv.buf = buf;
  }
}
