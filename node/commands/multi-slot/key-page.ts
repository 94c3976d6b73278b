/**
 * KeyPage: one page of a key range, collected from the replies of SCANs or from the pages of other nodes.
 * Pure: calls/multi-slot/key-range-walk.ts asks the slots and the leaders.
 */

import type { Argv } from "../../base/argv.ts";
import { type BufferRange, viewOf } from "../../base/bytes/bytes.ts";
import { NO_BYTES, type Shortlist } from "../../datatypes/zset/shortlist.ts";
import { checkReplyRoom, type ReplyWriter } from "../../resp/reply.ts";
import { headerNumber, lineEnd } from "../../resp/reply-scan.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import { createPage, isInRange, replyPage } from "../elements/name-range.ts";
import type { KeyRange } from "../keys/key-ranges.ts";

/** The number of records that one SCAN examines. They fit into one batch of 1,024 that the engine reads from the database. */
export const STEP_RECORDS = 1000;

export class KeyPage {
  readonly #range: KeyRange;
  readonly #page: Shortlist;

  constructor(memory: WorkingMemory, range: KeyRange) {
    this.#range = range;
    this.#page = createPage(range, (sizeBytes) => checkReplyRoom(memory, sizeBytes));
  }

  /** Builds the SCAN that continues at `cursor` in a slot, in the database of the client's command. */
  question(asked: Argv, cursor: string): Argv {
    const { type, pattern } = this.#range;
    const match = pattern === undefined ? [] : ["MATCH", viewOf(pattern)];
    return asked.derive("SCAN", cursor, "TYPE", type, ...match, "COUNT", STEP_RECORDS);
  }

  /** Adds the keys of a SCAN reply, and returns its cursor. */
  addScan(reply: Buffer): string {
    return viewOf(this.#addKeys(reply)).toString("latin1");
  }

  /** Adds the keys of a page that `write` produced for other slots, including the key that starts their next page. */
  addPage(reply: Buffer): void {
    const next = this.#addKeys(reply);
    if (next.start < next.end) this.#offer(next);
  }

  /** Returns the page's keys in order, followed by the key that starts the next page, if there is one. */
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

  /** Adds the keys of a reply of the form `[head, [key…]]`. Returns `head`, which is a cursor or the first key of the next page. */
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
