/**
 * Reserves the keys of a blocked pop during an offer, while the leader asks whether the pop's client is still there (offer.ts).
 * Redis serves a blocked pop before it runs the next command. To give the same results, a call that may use a reserved key waits
 * here until the key's offers have ended.
 *
 * Invariants
 * 1. The only write allowed on a reserved key is a push at the other end, such as RPUSH during an offer to BLPOP. If pushes
 *    waited too, a job queue could deliver only one job per network round trip.
 * 2. Some writes, such as scripts and FLUSHDB, may change keys that they do not name. They wait for every offer in the slots
 *    that they can reach.
 * 3. A write does not overtake a call that waits here if it may cause an offer that would delay that call again. So a busy job
 *    queue cannot starve that call.
 * 4. A write to a queue does not overtake a waiting call that names the same key. So a delayed pop does not see elements that
 *    were pushed after it arrived.
 * 5. No other call waits. In particular, a waiting script delays no write to a key on which no pop is blocked.
 */

import type { DataCommand } from "../../commands/table/command.ts";
import type { CommandGroup } from "../../commands/table/flags.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";
import type { TableId } from "../../meta/ids.ts";
import { nameOf, nameOfKey } from "../../meta/tables/databases.ts";
import type { BatchStep, SlotExecutor } from "../../shard/executor.ts";
import { stepsOf } from "../scripts/sliced-call.ts";
import { mayLeaveSlot, type SlotCall } from "../slot-call.ts";
import { AwaitedKeys } from "./awaited-keys.ts";

const QUEUE_GROUPS: ReadonlySet<CommandGroup> = new Set([
  "list",
  "sorted-set",
  "geo",
  "stream",
  "generic",
  "scripting",
]);

/** A command that only adds elements at one end of its key. */
type Push = "lpush" | "rpush" | "xadd";

interface Reservation {
  readonly slot: number;
  offerCount: number;
  /**
   * The push command that may run on this key despite the reservation, because it changes none of the offered elements.
   * Undefined if there is none.
   */
  safePush: Push | undefined;
}

/** The keys that a call may use. */
interface KeyUse {
  readonly table: TableId;
  /** The only slot that the call can access, or undefined if it can access any slot. */
  readonly slot: number | undefined;
  /** The keys that the call names. A key maps to a push command if that push is all that the call does to the key. */
  readonly named: Map<string, Push | undefined>;
  readonly mayWriteAnyKey: boolean;
  /** Whether the call may add elements to a key, which causes an offer if a pop is blocked on that key. */
  readonly mayFillQueue: boolean;
}

interface TableReservations {
  readonly byName: Map<string, Reservation>;
  /** The calls that wait for reservations to end, oldest first. Each lane has at most one. */
  readonly waiting: { readonly call: SlotCall; readonly use: KeyUse; readonly resume: () => void }[];
}

export class ReservedKeys {
  isAny = false;
  readonly #tables = new Map<TableId, TableReservations>();
  /**
   * Calls that have already waited and were resumed. If such a call must wait again, for example after a disk read, it goes to
   * the front of the queue.
   */
  readonly #resumed = new WeakSet<SlotCall>();
  readonly #awaited = new AwaitedKeys();

  /** Records that a pop has blocked, so that a write to its keys may cause an offer. Returns a function that undoes this. */
  noteBlocked(table: TableId, pop: BatchStep): () => void {
    const names = namesOf(pop);
    // A command without `overKey` waits only for its first key. A second key is the destination of a command such as BLMOVE.
    const keys =
      pop.command.overKey === undefined
        ? { sources: names.slice(0, 1), destination: names[1] }
        : { sources: names, destination: undefined };
    this.#awaited.count(table, keys, 1);
    return () => this.#awaited.count(table, keys, -1);
  }

  /**
   * Reserves the pop's keys, and returns a function that releases them.
   * The release runs in a microtask, so never inside a command.
   */
  reserve({ table, slot }: Pick<SlotExecutor, "table" | "slot">, pop: BatchStep): () => void {
    const { byName } = this.#tables.getOrInsertComputed(table, () => ({ byName: new Map(), waiting: [] }));
    const names = namesOf(pop);
    for (const [i, name] of names.entries()) {
      // Only the source key can have a push that is allowed during the reservation.
      // A second key is the destination of a command such as BLMOVE.
      const safePush = i === 0 ? findSafePush(pop) : undefined;
      const reservation = byName.getOrInsert(name, { slot, offerCount: 0, safePush });
      reservation.offerCount++;
      if (reservation.safePush !== safePush) reservation.safePush = undefined;
    }
    this.isAny = true;
    return () => queueMicrotask(() => this.#release(table, names));
  }

  holds(call: SlotCall): boolean {
    if (call.kind === "command" && !mayUseQueue(call)) return false;
    const table = this.#tables.get(call.table.id);
    if (table === undefined) return false;
    return this.#mustWait(table, keyUseOf(call), this.#resumed.has(call) ? 0 : table.waiting.length);
  }

  /** Calls `resume` when a call that is held may be tried again. */
  wait(call: SlotCall, resume: () => void): void {
    const waiting = this.#tables.get(call.table.id)?.waiting;
    if (waiting === undefined || !this.holds(call)) queueMicrotask(resume);
    else waiting.splice(this.#resumed.has(call) ? 0 : waiting.length, 0, { call, use: keyUseOf(call), resume });
  }

  #release(id: TableId, names: readonly string[]): void {
    const table = this.#tables.get(id) as TableReservations;
    const { byName, waiting } = table;
    const sizeBefore = byName.size;
    for (const name of names) if (--(byName.get(name) as Reservation).offerCount === 0) byName.delete(name);
    if (byName.size === sizeBefore) return;
    // Resume each call that no longer has to wait. `resume` runs the call synchronously, which can add reservations and extend
    // `waiting`. So each iteration reads both again.
    for (let at = 0, next = waiting[0]; next !== undefined; next = waiting[at]) {
      if (this.#mustWait(table, next.use, at)) at++;
      else {
        waiting.splice(at, 1);
        this.#resumed.add(next.call);
        next.resume();
      }
    }
    if (byName.size === 0) this.#tables.delete(id);
    this.isAny = this.#tables.size > 0;
  }

  /**
   * Whether a call that uses these keys must wait, either for a reservation or behind an earlier waiting call.
   * @param place the number of entries in `waiting` that are ahead of the call.
   */
  #mustWait({ byName, waiting }: TableReservations, use: KeyUse, place: number): boolean {
    if (use.mayWriteAnyKey && byName.values().some(({ slot }) => mayShareSlot(use.slot, slot))) return true;
    for (const [name, push] of use.named) {
      const reservation = byName.get(name);
      if (reservation !== undefined && (push === undefined || push !== reservation.safePush)) return true;
    }
    if (!use.mayFillQueue || place === 0) return false;
    const mayCauseOffer = use.named.keys().some((name) => this.#awaited.has(use.table, name));
    return waiting.some((earlier, at) => at < place && this.#mustFollow(earlier.use, use, mayCauseOffer));
  }

  /** Whether a write to a queue must stay behind an earlier waiting call (invariants 3 and 4). */
  #mustFollow(earlier: KeyUse, write: KeyUse, mayCauseOffer: boolean): boolean {
    const mayMeetUnnamed = write.mayWriteAnyKey || (earlier.mayWriteAnyKey && mayCauseOffer);
    if (mayMeetUnnamed && mayShareSlot(earlier.slot, write.slot)) return true;
    // An offer to BLMOVE also reserves its destination, so a push to its source can delay a call that names only the destination.
    const delaying = mayCauseOffer ? this.#awaited.withSources(earlier.table, earlier.named.keys()) : earlier.named;
    return delaying.keys().some((name) => write.named.has(name));
  }
}

function mayShareSlot(a: number | undefined, b: number | undefined): boolean {
  return a === undefined || b === undefined || a === b;
}

function keyUseOf(call: SlotCall): KeyUse {
  const steps = stepsOf(call).filter(mayUseQueue);
  const named = new Map<string, Push | undefined>();
  if (call.kind === "watch") for (const key of call.keys) named.set(nameOf(key), undefined);
  for (const step of steps) {
    const push = pushOf(step);
    for (const name of namesOf(step)) named.set(name, named.has(name) && named.get(name) !== push ? undefined : push);
  }
  const mayWriteAnyKey = steps.some(({ command }) => mayWriteUnnamedKey(command));
  const mayFillQueue =
    mayWriteAnyKey || steps.some(({ command }) => command.isWrite && QUEUE_GROUPS.has(command.group));
  const slot = mayLeaveSlot(call) ? undefined : call.slot;
  return { table: call.table.id, slot, named, mayWriteAnyKey, mayFillQueue };
}

/**
 * Whether the command may read or change a key that a pop waits for.
 * Every write counts, because SET or SUNIONSTORE replaces a key of any type.
 */
function mayUseQueue({ command }: { readonly command: DataCommand }): boolean {
  return command.isWrite || QUEUE_GROUPS.has(command.group);
}

function mayWriteUnnamedKey({ isWrite, keys, traits }: DataCommand): boolean {
  return isWrite && (keys.kind === "none" || traits.includes("script") || traits.includes("acrossDatabases"));
}

function pushOf({ command: { name }, argv }: BatchStep): Push | undefined {
  if (name === "lpush" || name === "rpush") return name;
  // An XADD counts as a push only if it does not trim the stream. Options such as MAXLEN come between the key and the id, so
  // check that the id directly follows the key.
  return name === "xadd" && /^[*\d]/.test(argv.text(2)) ? "xadd" : undefined;
}

/**
 * Returns the push command that cannot change what this blocked pop will get, for example RPUSH for BLPOP. The pop must have one
 * source key. Returns undefined for a sorted set, because any ZADD may change which member is popped next.
 */
function findSafePush({ command: { name }, argv }: BatchStep): Push | undefined {
  if (name === "xreadgroup") return "xadd";
  if (name === "blpop") return "rpush";
  if (name === "brpop" || name === "brpoplpush") return "lpush";
  if (name !== "blmove" && name !== "blmpop") return undefined;
  return argv.text(name === "blmove" ? 3 : 4).toLowerCase() === "left" ? "rpush" : "lpush";
}

function namesOf({ command, argv }: BatchStep): string[] {
  const positions = findKeyPositions(command.keys, argv) ?? [];
  return positions.map((at) => nameOfKey(argv.database, argv.buf, argv.start(at), argv.end(at)));
}
