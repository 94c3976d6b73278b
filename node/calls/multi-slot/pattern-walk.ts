/**
 * Executes one PKPATTERNMATCHDEL, which deletes up to `max` keys that match a pattern. The client's node resumes where the last
 * command with that pattern stopped, and wraps around after the last slot.
 * It reads a slot's ordered index if the pattern has a prefix, and otherwise uses SCAN. Each step queues in the backlog.
 *
 * Invariants
 * 1. If the reply is less than `max`, the command has read every slot from start to end, and has deleted all matches it found.
 * 2. If any slot returns an error, the client gets that error. Some keys may already have been deleted.
 * 3. Each step is an ordinary call to a slot. So it follows a change of leader, and passes the same checks as a client's DEL.
 * 4. No deletion begins while CLIENT PAUSE holds the client's writes.
 * 5. The position is saved after each step, and the walk stops between two steps once its client has left. So retries neither
 *    pile up nor start again from the first slot. The steps are bounded, so nothing goes on at a peer either.
 */

import { hash } from "node:crypto";
import type { Argv } from "../../base/argv.ts";
import { assert } from "../../base/assert.ts";
import { readBulks } from "../../commands/keys/key-list.ts";
import { keyPieceCommand, NO_INDEX, parsePiece, pieceQuestion, SLOT_PIECE } from "../../commands/keys/key-piece.ts";
import {
  bytesOf,
  hasBounds,
  type KeySearch,
  searchFrom,
  searchOfPattern,
  slotsOfSearch,
} from "../../commands/keys/key-search.ts";
import { deletionOf, type PatternDelete } from "../../commands/keys/pattern-delete.ts";
import { typeName } from "../../commands/keys/type-name.ts";
import { STEP_RECORDS } from "../../commands/multi-slot/key-page.ts";
import { sumOf } from "../../commands/multi-slot/leader-join.ts";
import { commandNamed } from "../../commands/registry.ts";
import { slotOf } from "../../meta/slot.ts";
import { chooseError, isErrorReply, lineEnd } from "../../resp/reply-scan.ts";
import type { CallWorld } from "../call-world.ts";
import type { Pace } from "../local-slots.ts";
import { errorReply } from "../replies/refusals.ts";
import { renderShort } from "../replies/replies.ts";
import { commandCall, type RunningTask, type SlotCall } from "../slot-call.ts";
import type { TableView } from "../tables.ts";
import { Parts } from "./parts.ts";
import type { PatternPositions, SlotCursor } from "./pattern-positions.ts";
import { STOPPED, WalkCalls } from "./walk-calls.ts";

/**
 * A client that stops sending after it has waited this long has timed out. If it stops sooner, it may only have half-closed, and
 * still want the reply.
 */
export const SHORTEST_TIMEOUT_MS = 100;
export const CLIENT_LEFT =
  "ERR PKPATTERNMATCHDEL was stopped because this connection stopped sending, and may have deleted keys: repeat it and keep the connection open";

const SCAN = commandNamed("scan");
const CLIENT_LEFT_REPLY = errorReply(CLIENT_LEFT);
const NO_INDEX_REPLY = errorReply(NO_INDEX);
const SCAN_START: SlotCursor = { kind: "scan", from: "0" };
/** The most slots whose indexes one step reads. The key limit of one piece is divided among them. */
const MAX_STEP_SLOTS = 32;

interface PatternRequest extends PatternDelete {
  readonly table: TableView;
  readonly argv: Argv;
}

export class PatternWalk {
  readonly #world: CallWorld;
  /**
   * The lane of the client that sent the command. The deletions run in other lanes, but use this one to notice that the client
   * has left, to obey CLIENT PAUSE, and to identify the client for CLIENT TRACKING's NOLOOP option.
   */
  readonly #lane: Pace | undefined;
  readonly #positions: PatternPositions;
  readonly #request: PatternRequest;
  readonly #calls: WalkCalls;
  readonly #search: KeySearch;
  readonly #slots: readonly number[];
  readonly #slotStart: SlotCursor;
  /** The name under which the walk's position is saved in `PatternPositions`. */
  readonly #name: string;
  readonly #startMs: number;
  readonly #found: string[];
  #slotIndex: number;
  #cursor: SlotCursor | undefined;
  /**
   * The number of slots that the walk must still finish. If it resumed in the middle of a slot, that slot counts twice, because
   * it is read again from its start after the walk has wrapped around.
   */
  #leftSlots: number;
  /**
   * How many slots the next step reads. It doubles while the indexes have few matching keys,
   * so that many slots take few round trips.
   */
  #stepSlots = 1;
  #deletedCount = 0;

  constructor(world: CallWorld, positions: PatternPositions, request: PatternRequest) {
    const { table, argv, pattern, type } = request;
    this.#world = world;
    this.#lane = world.local.pace;
    this.#positions = positions;
    this.#request = request;
    this.#startMs = world.clock.monotonicMs();
    this.#calls = new WalkCalls(world, table.id);
    const search = { ...searchOfPattern({ buf: pattern, start: 0, end: pattern.length }), type };
    this.#search = search;
    this.#slots = slotsOfSearch(table, search);
    this.#slotStart = table.hasOrderedKeys && hasBounds(search) ? { kind: "index", from: search.low } : SCAN_START;
    this.#name = `${argv.database} ${type} ${hash("sha256", pattern)}`;
    const position = positions.find(table.id, this.#name);
    this.#found = [...(position?.found ?? [])];
    this.#slotIndex = position?.slotIndex ?? 0;
    this.#cursor = position?.cursor;
    this.#leftSlots = this.#slots.length + (this.#cursor === undefined ? 0 : 1);
  }

  start(): RunningTask {
    const noteEnded = this.#positions.noteWalk(this.#request.table.id, this.#name, this);
    return this.#calls.run(() => this.#walk().finally(noteEnded));
  }

  async #walk(): Promise<Buffer> {
    const { table, maxCount } = this.#request;
    const found = this.#found;
    const hasMore = (): boolean => this.#leftSlots > 0 || found.length > 0;
    // Delete the keys of an earlier call first. Otherwise calls that always time out might never delete a few scattered keys.
    let mayRead = found.length === 0;
    while (this.#deletedCount < maxCount && hasMore()) {
      const wantedCount = maxCount - this.#deletedCount;
      const needsKeys = mayRead && found.length < wantedCount && this.#leftSlots > 0;
      const error = await this.#calls.inTurn(() => {
        if (this.#hasClientLeft()) return CLIENT_LEFT_REPLY;
        return needsKeys ? this.#read() : this.#delete(found.splice(0, wantedCount));
      });
      if (error !== undefined) return error;
      mayRead = true;
      if (hasMore())
        this.#positions.save(table.id, this.#name, { slotIndex: this.#slotIndex, cursor: this.#cursor, found });
      else this.#positions.forget(table.id, this.#name);
    }
    assert(this.#deletedCount <= maxCount, "a call deletes at most max keys");
    return renderShort(2, (reply) => reply.integer(this.#deletedCount));
  }

  /**
   * Whether the client has timed out, or has stopped sending and the command has been repeated.
   * A quick command is always finished, like any other write that a client sends before it closes.
   */
  #hasClientLeft(): boolean {
    const waitedMs = this.#lane?.waitedAtInputEndMs;
    if (waitedMs === undefined || this.#world.clock.monotonicMs() - this.#startMs < SHORTEST_TIMEOUT_MS) return false;
    return waitedMs >= SHORTEST_TIMEOUT_MS || !this.#positions.isNewestWalk(this.#request.table.id, this.#name, this);
  }

  /** Finds the next keys, or returns an error reply. */
  async #read(): Promise<Buffer | undefined> {
    const cursor = this.#cursor ?? this.#slotStart;
    const questions = Array.from({ length: Math.min(this.#stepSlots, this.#leftSlots) }, (_, ahead) =>
      this.#questionFor(this.#slotIndex + ahead, cursor),
    );
    for (const reply of await this.#calls.ask(questions)) {
      if (reply.equals(NO_INDEX_REPLY)) this.#cursor = SCAN_START;
      else if (isErrorReply(reply)) return reply;
      else {
        const { keys, next } = cursor.kind === "index" ? parsePiece(reply, this.#search) : parseScan(reply);
        this.#found.push(...keys);
        this.#cursor = next === undefined ? undefined : { kind: cursor.kind, from: next };
      }
      // If this slot has more keys, the walk must stay on it.
      // Discard the replies of the following slots, which a later step reads again.
      if (this.#cursor !== undefined) break;
      this.#slotIndex = (this.#slotIndex + 1) % this.#slots.length;
      this.#leftSlots--;
    }
    const isSparse = cursor === this.#slotStart && cursor.kind === "index" && this.#cursor === undefined;
    this.#stepSlots = isSparse ? Math.min(2 * this.#stepSlots, MAX_STEP_SLOTS) : 1;
    return undefined;
  }

  #questionFor(slotIndex: number, { kind, from }: SlotCursor): SlotCall {
    const { table, argv, pattern, type } = this.#request;
    const target = { table, slot: this.#slots[slotIndex % this.#slots.length] as number, protocol: 2 } as const;
    if (kind === "scan") {
      const ofType = type === undefined ? [] : ["TYPE", typeName(type)];
      return commandCall(target, SCAN, argv.derive("SCAN", from, "MATCH", pattern, ...ofType, "COUNT", STEP_RECORDS));
    }
    const count = SLOT_PIECE.keys / this.#stepSlots;
    const question = pieceQuestion(argv, { search: searchFrom(this.#search, from), count, maxSkipped: count });
    return commandCall(target, keyPieceCommand, question);
  }

  /** Deletes the keys, or returns an error reply. Deletions that have begun are not cancelled when the walk is stopped. */
  async #delete(keys: readonly string[]): Promise<Buffer | undefined> {
    if (this.#calls.isStopped) return STOPPED;
    const { table, argv, type } = this.#request;
    const bySlot = Map.groupBy(keys.map(bytesOf), (key) => slotOf(key, 0, key.length, table));
    const calls = [...bySlot].map(([slot, own]) =>
      commandCall({ table, slot, protocol: 2 }, ...deletionOf(argv, type, own)),
    );
    const findPause = (): Promise<void> | undefined => this.#lane?.findPause?.(calls[0] as SlotCall);
    for (let pause = findPause(); pause !== undefined; pause = findPause()) {
      await this.#calls.waitFor(pause);
      if (this.#calls.isStopped) return STOPPED;
    }
    const replies = await new Parts(this.#world, this.#world.routes.waitMs, this.#lane?.origin).ask(calls);
    const error = chooseError(replies.map((reply) => (reply.length > 0 ? reply : STOPPED)));
    if (error === undefined) this.#deletedCount += sumOf(replies);
    return error;
  }
}

/** Reads `[cursor, [key…]]`. `next` is undefined at the end of the slot. */
function parseScan(reply: Buffer): { readonly keys: readonly string[]; readonly next: string | undefined } {
  const cursorAt = lineEnd(reply, lineEnd(reply, 0));
  const countAt = lineEnd(reply, cursorAt);
  const cursor = reply.toString("latin1", cursorAt, countAt - 2);
  return { keys: readBulks(reply, lineEnd(reply, countAt)), next: cursor === "0" ? undefined : cursor };
}
