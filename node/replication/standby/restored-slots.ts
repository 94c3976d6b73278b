/**
 * Lets a restore load whole slot copies into the slots that this node leads.
 * Invariant: a copy replaces a slot's data only while `findCopyBlocker` allows it.
 * In particular, the table must be closed for a restore, and have the source's slot count and hash seed.
 */

import { present } from "../../base/assert.ts";
import type { HashKey } from "../../base/bytes/hash.ts";
import type { TableId } from "../../meta/ids.ts";
import { type CopyShape, findCopyBlocker } from "../../meta/tables/restore-copies.ts";
import type { SlotReplica } from "../../shard/replica/slot-replica.ts";
import { refusal } from "../../shard/standby/refusal.ts";
import { type CopyRequest, RestoredCopy, type RestoredSlots } from "../../shard/standby/restored-copy.ts";
import { type ConfirmDeps, confirmFollowers } from "./confirm-followers.ts";

export interface LedRestoredSlotsDeps extends ConfirmDeps {
  readonly host: { find(table: TableId, slot: number): SlotReplica | undefined };
  readonly hashKeyOf: (table: TableId) => HashKey | undefined;
}

export class LedRestoredSlots implements RestoredSlots {
  readonly #deps: LedRestoredSlotsDeps;

  constructor(deps: LedRestoredSlotsDeps) {
    this.#deps = deps;
  }

  async open(table: TableId, request: CopyRequest): Promise<{ readonly copy: RestoredCopy; readonly term: number }> {
    const { slot, slots, sizeBytes } = request;
    this.#checkTable(table, request);
    const log = this.#findServing(table, slot);
    const check = (): void => {
      this.#checkTable(table, request);
      if (log.isConsistent) throw refusal("OutOfStep", "the table is consistent");
    };
    check();
    // Make sure that the log has an entry. Switching to the copy records where the previous term ended,
    // and an empty log has no such position.
    log.begin();
    if (log.appendedIndex === 0) throw refusal("NoRoom", `slot ${slot} cannot begin its log`);
    const { term, last: position } = log;
    const hashKey = present(this.#deps.hashKeyOf(table), "the hash key of a table in the topology");
    const copy = await log.openCopy({ position, sizeBytes, nowMs: 0, keyCount: 0, expiringCount: 0 });
    return { copy: new RestoredCopy(copy, { slot, slots, hashKey, check }), term };
  }

  async confirm(table: TableId, { slot, term }: { slot: number; term: number }, timeoutMs: number): Promise<number> {
    const log = this.#findServing(table, slot);
    if (log.term !== term) throw refusal("NotLeading", `slot ${slot} has had another leader since its copy`);
    return await confirmFollowers(log, timeoutMs, this.#deps);
  }

  #checkTable(id: TableId, shape: CopyShape): void {
    const table = this.#deps.topology()?.tables.get(id);
    const blocker = table === undefined ? "was deleted" : findCopyBlocker(table, shape);
    if (blocker !== undefined) throw refusal("OutOfStep", `the table ${blocker}`);
  }

  #findServing(table: TableId, slot: number): SlotReplica {
    const log = this.#deps.host.find(table, slot);
    if (!log?.isServing) throw refusal("NotLeading", `this node does not serve slot ${slot} now`);
    return log;
  }
}
