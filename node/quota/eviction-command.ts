/**
 * The command with which a leader deletes the keys that it evicts. It differs from DEL in its keyspace events.
 * It is logged as a plain DEL, so followers, archives and WATCH need no special handling for eviction.
 */

import { Argv } from "../base/argv.ts";
import { commandNamed } from "../commands/registry.ts";
import type { DataCommand, DataContext } from "../commands/table/command.ts";
import { hasRecordExpiry } from "../engine/format/record-format.ts";
import { View } from "../engine/transaction.ts";
import { ReplyWriter } from "../resp/reply.ts";
import { headerNumber } from "../resp/reply-scan.ts";
import { UNMEASURED_MEMORY } from "../resp/working-memory.ts";
import type { Outcome, SlotExecutor } from "../shard/executor.ts";
import type { CallLoads } from "../shard/misses/call-loads.ts";

const DEL = commandNamed("del");

export interface Deletion {
  /** The number of keys that were deleted. */
  readonly count: number;
  readonly outcome: Outcome;
  /** Keys that have lost their expiry since they were chosen. If there are any, nothing was deleted. */
  readonly spared: readonly string[];
}

export class EvictionCommand {
  readonly #command: DataCommand;
  readonly #reply = new ReplyWriter(UNMEASURED_MEMORY, { isLimited: false });
  readonly #value = new View("header");
  #spared: string[] = [];

  /** @param isVolatile only keys with an expiry may be deleted. */
  constructor(isVolatile: boolean) {
    this.#command = {
      ...DEL,
      traits: [...DEL.traits, "noTouch"],
      execute: isVolatile ? (context) => this.#deleteVolatile(context) : DEL.execute,
      events: (run) => {
        for (const story of run.stories) if (story.wasLive && !story.isLive) run.emit("e", "evicted", story);
      },
    };
  }

  /** Deletes `keys`, which are latin1 strings with one character per byte. */
  run(
    slot: SlotExecutor,
    { database, keys }: { readonly database: number; readonly keys: readonly string[] },
    loads: CallLoads,
  ): Deletion {
    const argv = Argv.join(["DEL", ...keys].map((key) => Buffer.from(key, "latin1")));
    argv.database = database;
    for (let position = 1; position < argv.count; position++)
      slot.readAhead(argv, position, { need: "header", kind: "eviction" });
    this.#spared = [];
    this.#reply.clear();
    const outcome = slot.execute({ command: this.#command, argv, loads }, this.#reply);
    return { outcome, count: outcome === "done" ? headerNumber(this.#reply.buf, 0) : 0, spared: this.#spared };
  }

  /**
   * Deletes the keys under a `volatile-*` policy.
   * If any key no longer has an expiry, it adds that key to `#spared` and deletes nothing.
   * It cannot delete just the other keys, because the logged DEL names all keys, and a replay would delete them all.
   */
  #deleteVolatile(context: DataContext): void {
    const { argv, tx, reply } = context;
    const value = this.#value;
    for (let i = 1; i < argv.count; i++) {
      const isThere = tx.readRecord(argv.buf, argv.start(i), argv.end(i), value);
      if (isThere && !hasRecordExpiry(value.buf, value.start)) this.#spared.push(argv.text(i));
    }
    if (this.#spared.length === 0) DEL.execute(context);
    else reply.integer(0);
  }
}
