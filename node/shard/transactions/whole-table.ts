/**
 * Runs whole-table commands (DBSIZE, KEYS, SCAN, RANDOMKEY, FLUSHDB) inside a multi-slot transaction.
 * Each command is a generator, which yields when it must wait for the disk or has done one step's work.
 * So only a small part of the table is in memory at a time, however many keys the table has.
 */

import type { Argv } from "../../base/argv.ts";
import { readOrderedScan, slotsOfSearch } from "../../commands/keys/key-search.ts";
import { hashCursorOf } from "../../commands/keys/scan-cursors.ts";
import { readCursor, readScanOptions, type ScanOptions } from "../../commands/keys/scan-options.ts";
import { joinLeaders } from "../../commands/multi-slot/leader-join.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { checkReplyRoom, type Protocol, type ReplyWriter } from "../../resp/reply.ts";
import { isNilReply } from "../../resp/reply-scan.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { BatchStep } from "../executor.ts";
import { HashWalk } from "./hash-walk.ts";
import { IndexWalk } from "./index-walk.ts";
import { askSlot, render, type TableSlots, type TableWalk } from "./table-walk.ts";

const IN_STEPS = "ERR this command reads all slots in steps, so it cannot be part of a transaction or script";

export function* walkTable(run: TableSlots, step: BatchStep, protocol: Protocol): TableWalk {
  const { command, argv } = step;
  const ordered = readOrderedScan(command, argv, run.reach);
  if (typeof ordered === "string") return (reply) => reply.error(ordered);
  if (ordered?.kind === "scan") {
    const answer = yield* new IndexWalk(run, argv).scan(ordered);
    return answer ?? (yield* scan(run, argv, new Set(slotsOfSearch(run.reach, ordered.search))));
  }
  if (ordered !== undefined) return yield* new IndexWalk(run, argv).list(ordered);
  const { fanOut } = command;
  const { slots } = run.reach;
  const ask = (slot: number) => askSlot(run, { slot, protocol }, step);
  if (fanOut?.over !== "leaders") return yield* scan(run, argv);
  const { join } = fanOut;
  if (join === "arrays") return yield* listKeys(run, argv);
  if (join === "keyRange" && slots > 1) return (reply) => reply.error(IN_STEPS);
  if (join === "keyRange" || join === "anyValue") {
    const first = run.drawSlot(argv.database);
    let found = yield* ask(first);
    for (let i = 1; i < slots && isNilReply(found); i++) found = yield* ask((first + i) % slots);
    return (reply) => reply.raw(found);
  }
  const replies: Buffer[] = [];
  for (let slot = 0; slot < slots; slot++) replies.push(yield* ask(slot));
  return (reply) => joinLeaders({ join, pick: 0 }, replies, reply);
}

function* listKeys(run: TableSlots, argv: Argv): TableWalk {
  const filter = readScanOptions(argv.derive("match", argv.view(1)), { from: 0, allowsType: false }) as ScanOptions;
  const found = new FoundKeys(run.memory);
  const count = Number.POSITIVE_INFINITY;
  yield* new HashWalk(run, { ...filter, count, database: argv.database, keep: found.keep }).walk();
  return (reply) => found.write(reply);
}

function* scan(run: TableSlots, argv: Argv, slots?: ReadonlySet<number>): TableWalk {
  const cursor = readCursor(argv, 1);
  const options = cursor === undefined ? ERRORS.invalidCursor : readScanOptions(argv, { from: 2, allowsType: true });
  if (typeof options === "string") return (reply) => reply.error(options);
  const found = new FoundKeys(run.memory);
  const walk = new HashWalk(run, { ...options, slots, database: argv.database, keep: found.keep });
  const next = yield* walk.walk(hashCursorOf(cursor ?? 0));
  return (reply) => {
    reply.array(2);
    reply.bulkText(String(next));
    found.write(reply);
  };
}

/** Collects the keys that a `HashWalk` finds, already encoded as RESP for the reply. */
class FoundKeys {
  readonly #pieces: Buffer[] = [];
  #keyCount = 0;
  #sizeBytes = 0;
  readonly #memory: WorkingMemory;

  constructor(memory: WorkingMemory) {
    this.#memory = memory;
  }

  readonly keep = (keys: readonly Buffer[]): undefined => {
    const piece = render(this.#memory, 2, (reply) => {
      for (const key of keys) reply.bulk(key);
    });
    this.#pieces.push(piece);
    this.#keyCount += keys.length;
    this.#sizeBytes += piece.length;
    checkReplyRoom(this.#memory, this.#sizeBytes);
  };

  write(reply: ReplyWriter): void {
    reply.array(this.#keyCount);
    for (const piece of this.#pieces) reply.raw(piece);
  }
}
