/**
 * Produces the large reply of a read command in parts. The first step takes a snapshot of the key.
 * Each step then executes the command on that snapshot, and writes the next part of the reply.
 */

import { ReplyPart } from "../../commands/steps/reply-part.ts";
import { lookups } from "../../datatypes/record.ts";
import { MISS } from "../../engine/transaction.ts";
import type { ValueSnapshot } from "../../engine/transactions/value-snapshot.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { StepOutcome } from "../executor.ts";
import { peekRecord } from "../slot-data.ts";
import { SlotRun } from "./long-run.ts";

export class LongRead extends SlotRun {
  readonly #part = new ReplyPart("steps");
  #snapshot: ValueSnapshot | undefined;

  protected advance(reply: ReplyWriter): StepOutcome {
    // Unless the table is asynchronous, pause while a script holds it. A step that finds an expired field makes the slot log the
    // current time (replica/leaderships.ts), and the slot cannot do that while the table is held.
    if (this.host.leadership !== undefined && this.node.heldTables.has(this.host.log.table)) return "more";
    this.host.noteUse();
    this.#snapshot ??= this.#openSnapshot();
    const tx = this.#snapshot;
    if (tx === undefined || tx.isLost) return this.host.refuseForNow();
    const part = this.#part;
    const mark = reply.begin();
    tx.beginStep();
    lookups.found = 0;
    lookups.absent = 0;
    try {
      this.command.execute({ argv: this.argv, reply, tx, part });
    } catch (thrown) {
      reply.rewind(mark);
      if (thrown !== MISS) throw thrown;
      return this.waitFor(tx.load());
    } finally {
      reply.end();
    }
    part.from = part.to;
    if (part.to < part.count) return "more";
    this.node.countLookups(this.host.keyspace);
    return "done";
  }

  protected release(): void {
    this.#snapshot?.close();
  }

  #openSnapshot(): ValueSnapshot | undefined {
    const { data } = this.host;
    const nowMs = this.host.nowMs();
    const value = peekRecord(data, { database: this.argv.database, key: this.argv.view(1) }, { nowMs });
    return value === MISS ? undefined : data.openSnapshot({ value, nowMs });
  }
}
