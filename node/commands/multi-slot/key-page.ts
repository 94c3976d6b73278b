/**
 * KeyPage: one page of a key range, collected from the replies of SCANs or from the pages of other nodes.
 * Pure: calls/multi-slot/key-range-walk.ts asks the slots and the leaders.
 */

import type { Argv } from "../../base/argv.ts";
import { type BufferRange, viewOf } from "../../base/bytes/bytes.ts";
import { NO_BYTES, type Shortlist } from "../../datatypes/zset/shortlist.ts";
import { checkReplyRoom, type ReplyWriter } from "../../resp/reply.ts";
import { headerNumber, lineEnd } from "../../resp/reply-scan.ts";
import { createPage, isInRange, replyPage } from "../elements/name-range.ts";
import type { KeyRange } from "../keys/key-ranges.ts";

/** The records that one SCAN looks at. It fits into a piece of 1,024 that the engine reads from the database. */
export const STEP_RECORDS = 1000;

export class KeyPage {
  readonly #range: KeyRange;
  readonly #page: Shortlist;

  constructor(range: KeyRange) {
    this.#range = range;
    this.#page = createPage(range, checkReplyRoom);
  }

  /** The SCAN that goes on in a slot, in the database of the client's command. */
  question(asked: Argv, cursor: string): Argv {
    const { type, pattern } = this.#range;
    const match = pattern === undefined ? [] : ["MATCH", viewOf(pattern)];
    return asked.derive("SCAN", cursor, "TYPE", type, ...match, "COUNT", STEP_RECORDS);
  }

  /** Takes the reply of a SCAN, and answers its cursor. */
  addScan(reply: Buffer): string {
    return viewOf(this.#addKeys(reply)).toString("latin1");
  }

  /** Takes what `write` has written for other slots. The key that would start their next page competes, too. */
  addPage(reply: Buffer): void {
    const next = this.#addKeys(reply);
    if (next.start < next.end) this.#offer(next);
  }

  /** The keys of the page in their order, and behind them the one that starts the next page, if there is one. */
  keys(): Buffer[] {
    const page = this.#page;
    return Array.from(page.order(), (index) => {
      page.stand(index);
      return viewOf(page.name);
    });
  }

  /** Writes the page without values. */
  write(reply: ReplyWriter): void {
    replyPage(reply, { page: this.#page, limit: this.#range.limit });
  }

  /** Both kinds of reply are `[head, [key…]]`. Answers the head. */
  #addKeys(reply: Buffer): BufferRange {
    const head = bulkAt(reply, lineEnd(reply, 0));
    for (let at = lineEnd(reply, head.end + 2); at < reply.length; ) {
      const key = bulkAt(reply, at);
      this.#offer(key);
      at = key.end + 2;
    }
    return head;
  }

  #offer(name: BufferRange): void {
    if (isInRange(this.#range, name)) this.#page.offer({ score: 0, name, payload: NO_BYTES, note: 0 });
  }
}

function bulkAt(buf: Buffer, at: number): BufferRange {
  const start = lineEnd(buf, at);
  return { buf, start, end: start + headerNumber(buf, at) };
}
