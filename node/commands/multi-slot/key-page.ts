/**
 * Collects one page of results for a command such as PKSCANRANGE. The keys come from SCAN replies, or from other nodes' pages.
 * Pure: calls/multi-slot/key-range-walk.ts sends the requests.
 */

import type { Argv } from "../../base/argv.ts";
import { type BufferRange, viewOf } from "../../base/bytes/bytes.ts";
import { NO_BYTES, type Shortlist } from "../../datatypes/zset/shortlist.ts";
import { checkReplyRoom, type ReplyWriter } from "../../resp/reply.ts";
import { headerNumber, lineEnd } from "../../resp/reply-scan.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import { createPage, isInRange, replyPage } from "../elements/name-range.ts";
import type { KeyRange } from "../keys/key-ranges.ts";

/** The COUNT of each SCAN that is sent to a slot. The engine reads 1,024 records at a time, so one read is enough for each SCAN. */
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

  /** Merges in another leader's result, in the format of `write`. Its next-page key is a matching key too, so it is added as well. */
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
    for (let at = lineEnd(reply, head.end + 2); at < reply.length;) {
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
