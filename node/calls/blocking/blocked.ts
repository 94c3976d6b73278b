/**
 * Calls that wait in a blocking command for keys of slots that this node leads.
 * Invariants
 * 1. Waiters of a key are served in the order of their arrival, after the command (or EXEC) that touched the key has
 *    ended, never within it.
 * 2. A waiter is served at most once, and is forgotten at once when it is served, times out, is unblocked or leaves.
 * 3. A waiter whose slot is no longer served here is given back (`onMoved`): nothing was executed for it. That holds at
 *    its timeout too, because another leader may have its data by then.
 * 4. A key that now holds another type than a pop works on does not wake it. A read of streams decides that itself.
 * 5. Once a waiter has found nothing in a key, those of the same queue behind it are not tried. All pops of a type are one
 *    queue. So are the readers of one group, and those that read behind the same id.
 * 6. A pop whose client may have closed unseen takes nothing until it has claimed an offer (offer.ts). Waiters get their offers
 *    together, as far as the elements reach, and pop in their order. A pop does not time out while an offer may still serve it.
 */

import { Argv } from "../../base/argv.ts";
import { present } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { parseReadiness, readyCommand } from "../../commands/blocking/ready.ts";
import { splitKeyByKey } from "../../commands/multi-slot/key-by-key.ts";
import { commandNamed } from "../../commands/registry.ts";
import type { DataCommand } from "../../commands/table/command.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";
import { slotOf } from "../../meta/slot.ts";
import { type DatabaseKey, nameOf } from "../../meta/tables/databases.ts";
import { isErrorReply } from "../../resp/reply-scan.ts";
import type { Executors, Outcome, SlotExecutor } from "../../shard/executor.ts";
import { RESTORING } from "../replies/refusals.ts";
import { type Reply, render } from "../replies/replies.ts";
import type { TableHolds } from "../scripts/table-holds.ts";
import type { CommandCall } from "../slot-call.ts";
import { OFFER_MS, Offer, type PopClient } from "./offer.ts";
import { ReservedKeys } from "./reserved-keys.ts";

/** Learns what becomes of a call that stays on this node for a while: exactly one of these. */
export interface LocalOwner {
  /** It was executed in the current turn. */
  onExecuted(reply: Reply): void;
  /** The slot is not served here any more. */
  onMoved(): void;
  /** @param isShortage the node lacks memory only for now, so the call may be attempted again. */
  fail(text: string, isShortage?: boolean): void;
}

export interface BlockedOwner extends LocalOwner {
  /** Its time is over, and its keys have nothing for it. */
  onTimeout(): void;
}

/** A waiter, as its owner sees it. */
export interface BlockedWait {
  /** Ends the wait without notifying the owner. */
  forget(): void;
  /** Ends the wait as its timeout does. */
  expire(): void;
  /** Answers its offer: the client still waits. */
  claim(): void;
}

export interface BlockedCommand {
  readonly executor: SlotExecutor;
  readonly call: CommandCall;
  /** 0 for ever. */
  readonly timeoutMs: number;
  /** Undefined if it is served without asking. */
  readonly client: PopClient | undefined;
}

const UNBLOCKED = "UNBLOCKED client unblocked via CLIENT UNBLOCK";
/** What TYPE says of a key that each family of blocking commands can be served from. */
const WANTED_TYPES: Readonly<Record<string, string>> = { list: "+list\r\n", "sorted-set": "+zset\r\n" };

/** When to ask again for an expiry that cannot be read now. */
const EXPIRY_RETRY_MS = 100;

/** All who wait for one key, in the order of arrival. */
interface WatchedKey extends DatabaseKey {
  readonly name: string;
  readonly executor: SlotExecutor;
  /** Each with its attempt, once the key has been touched. */
  readonly waiters: Map<Waiter, Retry | undefined>;
  readonly offers: Map<Waiter, Offer>;
  forget: () => void;
  /** Runs until the key expires, where that ends a wait, or until the next node is notified of it. */
  expiry: Timer | undefined;
}

/** What is run for a waiter when one of its keys was touched. */
interface Retry {
  readonly command: DataCommand;
  readonly argv: Argv;
  readonly queue: string;
  /** How many elements it takes at most. Known once it has had an offer. */
  appetite?: number;
}

interface Waiter {
  readonly blocked: BlockedCommand;
  readonly owner: BlockedOwner;
  readonly watched: WatchedKey[];
  timer: Timer | undefined;
  /** The key that has an offer for it. */
  offeredAt: WatchedKey | undefined;
  isOverdue: boolean;
}

/** One walk over the waiters of a key. */
interface Round {
  readonly watched: WatchedKey;
  /** See `serve`. */
  readonly isPolled: boolean;
  /** For each queue with a binding offer: its elements that are not on offer to the waiters so far. */
  readonly freeCounts: Map<string, number>;
  /** The waiters whose offers still have elements. */
  readonly covered: Set<Waiter>;
}

export class BlockedCalls {
  readonly reserved = new ReservedKeys();
  readonly #clock: Clock;
  readonly #holds: Pick<TableHolds, "find" | "wait">;
  readonly #executors: Pick<Executors, "find">;
  /** The command TYPE, by which a woken key is looked at. Without its flags it is no hit or miss of the keyspace. */
  readonly #typeCommand: DataCommand = { ...commandNamed("type"), flags: [], countsLookups: false };
  readonly #ttlCommand: DataCommand = { ...commandNamed("pttl"), flags: [], countsLookups: false };
  /** The reads of streams as they run when woken. */
  readonly #wokenReads = new Map<DataCommand, DataCommand>();
  readonly #keys = new Map<string, WatchedKey>();
  readonly #waiters = new Set<Waiter>();
  #touched = new Set<WatchedKey>();
  /** The keys that a microtask will serve. */
  readonly #due = new Set<WatchedKey>();

  constructor(clock: Clock, executors: Pick<Executors, "find">, holds: Pick<TableHolds, "find" | "wait">) {
    this.#holds = holds;
    this.#executors = executors;
    this.#clock = clock;
  }

  /** Whether `serve` has something to do: to be looked at after each command. */
  get hasTouched(): boolean {
    return this.#touched.size > 0;
  }

  /** Begins to wait. The command has just found nothing. */
  add(blocked: BlockedCommand, owner: BlockedOwner): BlockedWait {
    const waiter: Waiter = { blocked, owner, watched: [], timer: undefined, offeredAt: undefined, isOverdue: false };
    this.#waiters.add(waiter);
    for (const key of awaitedKeys(blocked.call)) {
      const watched = this.#watch({ database: blocked.call.argv.database, key }, this.#executorOf(key, blocked));
      watched.waiters.set(waiter, undefined);
      waiter.watched.push(watched);
      if (needsKey(waiter) && watched.expiry === undefined) this.#awaitExpiry(watched);
    }
    const expire = () => this.#expire(waiter);
    if (blocked.timeoutMs > 0) waiter.timer = this.#clock.after(blocked.timeoutMs, expire);
    return { forget: () => this.#forget(waiter), expire, claim: () => this.#claim(waiter) };
  }

  /**
   * Serves those whose keys were touched, and those who wait for what this changes in turn.
   * @param isPolled a client of this node has touched them, after the I/O threads were polled (clients/dispatch/departure-gate.ts).
   */
  serve(isPolled = false): void {
    while (this.#touched.size > 0) {
      const touched = this.#touched;
      this.#touched = new Set();
      for (const watched of touched) this.#serveKey(watched, isPolled);
    }
  }

  /** Gives back the waiters of slots that are not served here any more, and will not be again by `isOurs`. */
  releaseMoved(isOurs: (executor: SlotExecutor) => boolean): void {
    for (const waiter of [...this.#waiters]) {
      if (waiter.watched.every(({ executor }) => executor.isServing || isOurs(executor))) continue;
      this.#forget(waiter);
      waiter.owner.onMoved();
    }
  }

  /** Ends the waits of the calls for which `errorOf` gives an error. */
  fail(errorOf: (call: CommandCall) => string | undefined): void {
    for (const waiter of [...this.#waiters]) {
      const text = this.#waiters.has(waiter) ? errorOf(waiter.blocked.call) : undefined;
      if (text === undefined) continue;
      this.#forget(waiter);
      waiter.owner.fail(text);
    }
  }

  #expire(waiter: Waiter): void {
    waiter.isOverdue = true;
    if (waiter.offeredAt !== undefined || (waiter.blocked.call.isWrite && waiter.watched.some(hasBindingOffer))) return;
    this.#forget(waiter);
    if (waiter.watched.every(({ executor }) => executor.isServing)) waiter.owner.onTimeout();
    else waiter.owner.onMoved();
  }

  #serveKey(watched: WatchedKey, isPolled: boolean): void {
    if (watched.waiters.size === 0) return;
    this.#listen(watched);
    const emptied = new Set<string>();
    const round: Round = { watched, isPolled, freeCounts: new Map(), covered: new Set() };
    const overdue: Waiter[] = [];
    let isTakerDue = false;
    let hasMissed = false;
    for (const [waiter, known] of [...watched.waiters]) {
      if (!this.#waiters.has(waiter)) continue;
      if (waiter.isOverdue) overdue.push(waiter);
      const { group, reading } = waiter.blocked.call.command;
      if (reading === undefined && emptied.has(group)) continue;
      const retry = known ?? this.#prepareRetry(waiter, watched);
      if (emptied.has(retry.queue)) continue;
      const outcome =
        this.#offerIfNeeded(waiter, retry, round) ??
        (this.#hasType(watched, group) ? this.#serveWaiter(waiter, watched, retry) : "block");
      if (outcome === "offered") continue;
      hasMissed ||= outcome === "miss";
      if (outcome === "miss") this.#serveOnceLoaded(watched);
      // What a refused read would have got is still there for the next one, and no further write need come.
      if (outcome !== "done" && (outcome !== "refused" || reading === undefined)) emptied.add(retry.queue);
      else if (outcome === "done" && reading?.announcesTaker?.(retry.argv)) {
        emptied.add(retry.queue);
        isTakerDue = true;
      }
    }
    if (!hasMissed) {
      this.#voidUncovered(round);
      for (const waiter of overdue) if (this.#waiters.has(waiter)) this.#expire(waiter);
    }
    watched.expiry?.cancel();
    watched.expiry = undefined;
    if (isTakerDue && watched.waiters.size > 0) {
      watched.expiry = this.#clock.after(OFFER_MS, () => this.#serveAgain(watched));
    } else if (watched.waiters.keys().some(needsKey)) this.#awaitExpiry(watched);
  }

  /** Undefined if the waiter's command is to be executed now. `offered`: it waits for an answer, its own or an earlier waiter's. */
  #offerIfNeeded(waiter: Waiter, retry: Retry, round: Round): "offered" | "block" | "miss" | undefined {
    const { watched, freeCounts } = round;
    const { client } = waiter.blocked;
    const known = watched.offers.get(waiter);
    if (waiter.offeredAt !== undefined && (known === undefined || known.state === "void")) return "offered";
    const mustAsk = known ? known.state !== "claimed" : client !== undefined && !(client.isLocal && round.isPolled);
    if (!mustAsk && !freeCounts.has(retry.queue)) return undefined;
    const freeCount = freeCounts.get(retry.queue) ?? countElements(watched, retry);
    if (typeof freeCount !== "number") return freeCount;
    if (freeCount <= 0) return "block";
    const offer = known ?? new Offer();
    if (known === undefined) {
      watched.offers.set(waiter, offer);
      waiter.offeredAt = watched;
      offer.start(mustAsk ? client : undefined, {
        clock: this.#clock,
        reserve: () => this.reserved.reserve(watched.executor, retry),
        onLate: () => this.#serveSoon(watched),
      });
    }
    round.covered.add(waiter);
    if (offer.isBinding) {
      retry.appetite ??= splitKeyByKey(retry.command, retry.argv).appetite;
      freeCounts.set(retry.queue, freeCount - retry.appetite);
    }
    return "offered";
  }

  #voidUncovered({ watched, covered }: Round): void {
    for (const [waiter, offer] of watched.offers) {
      if (covered.has(waiter)) continue;
      if (offer.state === "claimed") this.#endOffer(waiter, waiter.watched);
      else offer.makeVoid();
    }
  }

  #claim(waiter: Waiter): void {
    const watched = waiter.offeredAt;
    const offer = watched?.offers.get(waiter);
    if (watched === undefined || offer === undefined) return;
    if (offer.state === "void") this.#endOffer(waiter, waiter.watched);
    else offer.claim();
    this.#serveSoon(watched);
  }

  /** @param keys are served again, before the commands that have waited for the offer. */
  #endOffer(waiter: Waiter, keys: readonly WatchedKey[]): void {
    const offers = waiter.offeredAt?.offers;
    for (const watched of keys) this.#serveSoon(watched);
    offers?.get(waiter)?.end();
    offers?.delete(waiter);
    waiter.offeredAt = undefined;
  }

  /** Answers that arrive together share one round. */
  #serveSoon(watched: WatchedKey): void {
    if (this.#due.has(watched)) return;
    this.#due.add(watched);
    queueMicrotask(() => {
      this.#due.delete(watched);
      this.#serveAgain(watched);
    });
  }

  /** The waiter's command over the key that was touched, whatever its others hold. */
  #prepareRetry(waiter: Waiter, watched: WatchedKey): Retry {
    const { call } = waiter.blocked;
    const { command } = call;
    const argv = command.overKey?.(call.argv, watched.key) ?? call.argv;
    const retry = { command: this.#wokenOf(command), argv, queue: command.reading?.queueOf(argv) ?? command.group };
    watched.waiters.set(waiter, retry);
    return retry;
  }

  #wokenOf(command: DataCommand): DataCommand {
    if (command.reading === undefined) return command;
    let woken = this.#wokenReads.get(command);
    if (woken === undefined) {
      // Its lookups were counted as hits or misses of the keyspace when it began.
      const flags = command.flags.filter((flag) => flag !== "readonly");
      woken = { ...command, flags, countsLookups: false, execute: command.reading.executeWoken };
      this.#wokenReads.set(command, woken);
    }
    return woken;
  }

  #serveWaiter(waiter: Waiter, { executor }: WatchedKey, retry: Retry): Outcome {
    const { call } = waiter.blocked;
    // Only a move keeps all of its keys when it is tried again.
    const isAcross = call.isAcross && retry.argv === call.argv;
    let outcome = "block" as Outcome;
    const bytes = render(call.protocol, (reply) => {
      reply.isRedis74 = call.table.isRedis74;
      outcome = isAcross
        ? executor.executeAcross(retry, reply, call.table)
        : executor.execute(retry.command, retry.argv, reply);
    });
    if (call.isAcross) call.writtenSlots = isAcross ? executor.writtenSlots : [executor.slot];
    if (outcome === "done") this.#endOffer(waiter, []);
    if (outcome === "done" || outcome === "refused") this.#forget(waiter);
    if (outcome === "done") waiter.owner.onExecuted([bytes]);
    if (outcome === "refused") reportRefusal(executor, waiter.owner);
    return outcome;
  }

  /** The waiter that missed may have left by then, but those behind it were passed over. */
  #serveOnceLoaded(watched: WatchedKey): void {
    void watched.executor.loaded().then(() => this.#serveAgain(watched));
  }

  #serveAgain(watched: WatchedKey): void {
    const { table } = watched.executor;
    // A long script may have taken the same element, and has not committed yet.
    if (this.#holds.find(table) !== undefined) this.#holds.wait(table, () => this.#serveAgain(watched));
    else {
      this.#touched.add(watched);
      this.serve();
    }
  }

  /** No command touches a key when it expires, so a timer stands in for one. */
  #awaitExpiry(watched: WatchedKey): void {
    const ttl = render(2, (reply) => watched.executor.execute(this.#ttlCommand, askOf("PTTL", watched), reply));
    const ttlMs = ttl.length === 0 ? EXPIRY_RETRY_MS : Number(ttl.toString("latin1", 1));
    if (ttlMs !== -1) watched.expiry = this.#clock.after(Math.max(1, ttlMs), () => this.#serveAgain(watched));
  }

  #hasType(watched: WatchedKey, group: string): boolean {
    const wanted = WANTED_TYPES[group];
    if (wanted === undefined) return true;
    const type = render(2, (reply) => watched.executor.execute(this.#typeCommand, askOf("TYPE", watched), reply));
    // Where the type cannot be determined now, the waiter's own command finds out why.
    return type.length === 0 || type.toString("latin1") === wanted;
  }

  /** The command has just read the key there. */
  #executorOf(key: Buffer, { call: { isAcross, table }, executor }: BlockedCommand): SlotExecutor {
    if (!isAcross) return executor;
    return present(this.#executors.find(table.id, slotOf(key, 0, key.length, table)), "the slot of an awaited key");
  }

  #watch(key: DatabaseKey, executor: SlotExecutor): WatchedKey {
    const name = `${executor.table}/${executor.slot}/${nameOf(key)}`;
    const known = this.#keys.get(name);
    if (known !== undefined && known.executor === executor) return known;
    const watched: WatchedKey = {
      name,
      ...key,
      executor,
      waiters: new Map(),
      offers: new Map(),
      forget: () => {},
      expiry: undefined,
    };
    this.#keys.set(name, watched);
    this.#listen(watched);
    return watched;
  }

  #listen(watched: WatchedKey): void {
    watched.forget();
    watched.forget = watched.executor.onTouched(watched, () => this.#touched.add(watched));
  }

  #forget(waiter: Waiter): void {
    if (!this.#waiters.delete(waiter)) return;
    waiter.timer?.cancel();
    if (waiter.offeredAt !== undefined) this.#endOffer(waiter, [waiter.offeredAt]);
    for (const watched of waiter.watched) {
      watched.waiters.delete(waiter);
      if (watched.waiters.size > 0) continue;
      watched.forget();
      watched.expiry?.cancel();
      if (this.#keys.get(watched.name) === watched) this.#keys.delete(watched.name);
    }
  }
}

function hasBindingOffer({ offers }: WatchedKey): boolean {
  return offers.values().some(({ isBinding }) => isBinding);
}

/** How many elements the key has for a pop. Undefined if the pop would be refused or fail, which it then reports itself. */
function countElements({ executor }: WatchedKey, { command, argv }: Retry): number | "block" | "miss" | undefined {
  const position = present(findKeyPositions(command.keys, argv)?.[0], "the key of a blocked pop");
  const question = splitKeyByKey(command, argv).ask({ position }, "WAIT");
  let outcome = "block" as Outcome;
  const answer = render(2, (reply) => {
    outcome = executor.execute(readyCommand, question, reply);
  });
  if (outcome === "block" || outcome === "miss") return outcome;
  return outcome === "done" && !isErrorReply(answer) ? parseReadiness(answer).count : undefined;
}

function askOf(name: string, { database, key }: DatabaseKey): Argv {
  const argv = Argv.of(name, key);
  argv.database = database;
  return argv;
}

/** Whether its wait ends when its key does: a group goes with its stream. */
function needsKey({ blocked: { call } }: Waiter): boolean {
  const { reading } = call.command;
  return reading !== undefined && (call.isWrite || reading.needsKey?.(call.argv) === true);
}

/** Copies of the keys that a command waits for. */
export function awaitedKeys({ command, argv }: Pick<CommandCall, "command" | "argv">): readonly Buffer[] {
  const positions = findKeyPositions(command.keys, argv) ?? [];
  const awaited = command.overKey === undefined ? positions.slice(0, 1) : positions;
  return awaited.map((index) => Buffer.from(argv.view(index)));
}

/** The executor has just refused the owner's command. */
export function reportRefusal({ refusal }: SlotExecutor, owner: LocalOwner): void {
  if (refusal?.reason === "limit") owner.fail(refusal.error, refusal.isShortage);
  else owner.onMoved();
}

/** Why a blocked command is let go. Only a leader that serves its keys may reply to `timeout`. */
export type Release = "timeout" | "error" | "restoring" | { readonly error: string };

/** The reply of a blocked command that is let go without being served. */
export function releaseReply({ command, protocol }: CommandCall, how: Release): Buffer {
  return render(protocol, (reply) => {
    if (typeof how === "object") reply.error(how.error);
    else if (how === "error") reply.error(UNBLOCKED);
    else if (how === "restoring") reply.error(RESTORING);
    else if (command.replyTimeout) command.replyTimeout(reply);
    else reply.nilArray();
  });
}
