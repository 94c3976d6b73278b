/**
 * Limits the total work for all paths of one JSON.GET, JSON.MGET or JSON.MSET.
 *
 * A replay ignores the limit, because earlier releases have logged commands that exceed it.
 * So a refused command must never reach the log, or replicas would execute it.
 * A refusal therefore aborts the whole transaction or script.
 */

import { MAX_WORK, type SharedWork } from "../../datatypes/json/paths/meter.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { refuseWork } from "../steps/work-memory.ts";

const TOO_MUCH_WORK =
  "ERR the JSON paths of this command need too much work together; send fewer paths or keys at once";
/** Copying this many bytes costs one unit of work. Copying a document is much cheaper than scanning it. */
const COPIED_BYTES_PER_UNIT = 32;
/**
 * The units of work that a command's budget gains for each byte of each distinct document that it reads.
 * So a command with simple paths never exceeds its budget, however many documents it reads.
 */
const WORK_PER_DOCUMENT_BYTE = 8;

export class PathBudget implements SharedWork {
  readonly #reply: ReplyWriter;
  #keys: Set<string> | undefined;
  #workLeft = MAX_WORK;

  constructor(reply: ReplyWriter) {
    this.#reply = reply;
  }

  /** @throws as `refuseWork` does, when the budget is used up. */
  spend(work: number): void {
    this.#workLeft -= work;
    if (this.#workLeft < 0) refuseWork(this.#reply, TOO_MUCH_WORK);
  }

  /**
   * Call this before a multi-key command copies a document. The first call for a key increases the budget.
   * If the command names the same key again, each further copy is charged to the budget.
   * @throws as `spend` does.
   */
  noteDocument(key: string, sizeBytes: number): void {
    this.#keys ??= new Set();
    if (this.#keys.has(key)) this.spend(sizeBytes / COPIED_BYTES_PER_UNIT);
    else this.#workLeft += WORK_PER_DOCUMENT_BYTE * sizeBytes;
    this.#keys.add(key);
  }
}
