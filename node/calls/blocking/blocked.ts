/**
 * Keeps the commands, such as BLPOP and XREAD, that are blocked on keys of slots that this node leads. They are called waiters.
 *
 * Invariants
 * 1. A key's waiters are served in the order of their arrival. That happens after the command or EXEC that changed the key
 *    has ended, never within it.
 * 2. A waiter is served at most once. It is removed as soon as it is served, times out, is unblocked or leaves.
 * 3. If this node no longer serves a waiter's slot, the waiter is routed again (`onMoved`). It does not even get a timeout
 *    reply here, because the new leader may have data for it.
 * 4. A key of the wrong type does not wake a pop. A stream read is woken, and checks the type itself.
 * 5. Waiters that want the same data form a queue: all pops of one type, the readers of one consumer group, or the readers
 *    that start after the same stream id. Once one waiter finds nothing, the rest of its queue is not tried.
 * 6. If a pop's client may have disconnected unnoticed, the pop takes nothing until an offer has confirmed that the client is
 *    still there (offer.ts). All waiters for which there are elements get their offers at once, but pop in their order.
 * 7. A pop does not time out while it may still get an element that was on offer at its deadline. Later offers do not delay it.
 * 8. No element expires on offer. Once its key has at most `OFFER_MS` left, the pops run without waiting for answers.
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
import type { CallLoads } from "../../shard/misses/call-loads.ts";
import type { Miss } from "../../shard/slot-data.ts";
import { RESTORING } from "../replies/refusals.ts";
import { type Reply, render, renderShort } from "../replies/replies.ts";
import type { TableHolds } from "../scripts/table-holds.ts";
import type { CommandCall } from "../slot-call.ts";
import { OFFER_MS, Offer, type PopClient } from "./offer.ts";
import { ReservedKeys } from "./reserved-keys.ts";

/** Receives the outcome of a call that waits or runs on this node for a while. Exactly one of the methods is called. */
export interface LocalOwner {
  /** Called with the reply, in the turn in which the call was executed. */
  onExecuted(reply: Reply): void;
  /** Called when this node has stopped serving the slot. The call was not executed, and must be routed again. */
  onMoved(): void;
  /**
   * Ends the call with an error.
   * @param isShortage the node is only temporarily short of memory, so the call may be attempted again.
   */
  fail(text: string, isShortage?: boolean): void;
}

export interface BlockedOwner extends LocalOwner {
  /** The call's timeout has expired, and its keys have no data for it. */
  onTimeout(): void;
}

/** The handle with which the owner of a blocked call controls the wait. */
export interface BlockedWait {
  /** Ends the wait without notifying the owner. */
  forget(): void;
  /** Ends the wait as its timeout does. */
  expire(): void;
  /** Confirms that the blocked pop's client is still connected, so that the pop may take the elements offered to it. */
  claim(): void;
}

export interface BlockedCommand {
  readonly executor: SlotExecutor;
  readonly call: CommandCall;
  /** 0 means no timeout. */
  readonly timeoutMs: number;
  /** The client that must claim an offer before the pop runs. Undefined if the command needs no offer. */
  readonly client: PopClient | undefined;
}

const UNBLOCKED = "UNBLOCKED client unblocked via CLIENT UNBLOCK";
/** For each group of blocking commands, the reply of TYPE for a key that the group can pop from. */
const WANTED_TYPES: Readonly<Record<string, string>> = { list: "+list\r\n", "sorted-set": "+zset\r\n" };

/** The delay before another attempt to read a key's TTL, if the TTL cannot be read now. */
const EXPIRY_RETRY_MS = 100;
/** The reply of PTTL for a key that does not expire. */
const NO_TTL = -1;

/** A key on which calls are blocked, with its waiters in the order of arrival. */
interface WatchedKey extends DatabaseKey {
  readonly name: string;
  readonly executor: SlotExecutor;
  /**
   * Maps each blocked command to the command that retries it on this key.
   * The retry command is built on first use, and is undefined until then.
   */
  readonly waiters: Map<Waiter, Retry | undefined>;
  readonly offers: Map<Waiter, Offer>;
  /** How many pops this key has served. */
  popCount: number;
  forget: () => void;
  /**
   * A timer that retries the commands blocked on this key. It has three uses:
   * - It fires `OFFER_MS` before the key expires, if a pop is waiting for the answer to an offer.
   * - It fires when the key expires, if that must end a wait, as for XREADGROUP.
   * - It fires `OFFER_MS` after one node was notified that the key has elements, so that the next node gets its chance.
   */
  expiry: Timer | undefined;
}

/** The command that is run for a waiter when one of its keys was touched. */
interface Retry {
  readonly command: DataCommand;
  readonly argv: Argv;
  readonly queue: string;
  /** The most elements that the command pops, such as the COUNT of BLMPOP. Computed when an offer first reserves elements for it. */
  appetite?: number;
}

interface Waiter {
  readonly blocked: BlockedCommand;
  readonly owner: BlockedOwner;
  readonly watched: WatchedKey[];
  timer: Timer | undefined;
  /** The key at which this waiter has an offer, if any. */
  offeredAt: WatchedKey | undefined;
  /**
   * Set once the waiter's timeout has passed. For each key in `watched`, it has the `popCount` at which the elements that were
   * then on offer are gone.
   */
  overdueUntil: readonly number[] | undefined;
  /** Undoes `ReservedKeys.noteBlocked`. Undefined for a read, which gets no offers. */
  readonly noteEnded: (() => void) | undefined;
  /** Pins the data of the woken command while it misses the cache. */
  loads?: CallLoads | undefined;
}

/** One walk over the waiters of a key. */
interface Round {
  readonly watched: WatchedKey;
  /** Whether this node's clients were just checked for closed connections, so that their pops need no offer. */
  readonly isPolled: boolean;
  /** Whether the key expires too soon to wait for the answer to an offer. */
  readonly isExpiring: boolean;
  /**
   * The number of elements that are left for later waiters, after subtracting those reserved by the offers so far.
   * Keyed by `Retry.queue`. A queue has an entry only once an offer has reserved some of its elements.
   */
  readonly freeCounts: Map<string, number>;
  /** The waiters with an offer for which the key still has enough elements. The other offers are voided at the end of the round. */
  readonly covered: Set<Waiter>;
}

function closeLoads(waiter: Waiter): void {
  if (waiter.loads === undefined) return;
  waiter.loads.close();
  waiter.loads = undefined;
}

export class BlockedCalls {
  readonly reserved = new ReservedKeys();
  readonly #clock: Clock;
  readonly #holds: Pick<TableHolds, "find" | "wait">;
  readonly #executors: Pick<Executors, "find" | "memory" | "openLoads">;
  /** The TYPE command that checks a touched key. Its flags are removed, so that it counts as no keyspace hit or miss. */
  readonly #typeCommand: DataCommand = { ...commandNamed("type"), flags: [], countsLookups: false };
  readonly #ttlCommand: DataCommand = { ...commandNamed("pttl"), flags: [], countsLookups: false };
  /** Maps each blocking stream read to the variant of the command that runs when its waiter is woken. */
  readonly #wokenReads = new Map<DataCommand, DataCommand>();
  readonly #keys = new Map<string, WatchedKey>();
  readonly #waiters = new Set<Waiter>();
  #touched = new Set<WatchedKey>();
  /** The keys that a microtask will serve. */
  readonly #due = new Set<WatchedKey>();

  constructor(
    clock: Clock,
    executors: Pick<Executors, "find" | "memory" | "openLoads">,
    holds: Pick<TableHolds, "find" | "wait">,
  ) {
    this.#holds = holds;
    this.#executors = executors;
    this.#clock = clock;
  }

  /** Whether `serve` has work to do. Check it after each command. */
  get hasTouched(): boolean {
    return this.#touched.size > 0;
  }

  /** Registers a waiter for a blocking command that has just found no data. */
  add(blocked: BlockedCommand, owner: BlockedOwner): BlockedWait {
    const { call } = blocked;
    const waiter: Waiter = {
      blocked,
      owner,
      watched: [],
      timer: undefined,
      offeredAt: undefined,
      overdueUntil: undefined,
      noteEnded: call.isWrite ? this.reserved.noteBlocked(call.table.id, call) : undefined,
    };
    this.#waiters.add(waiter);
    for (const key of awaitedKeys(call)) {
      const watched = this.#watch({ database: call.argv.database, key }, this.#executorOf(key, blocked));
      watched.waiters.set(waiter, undefined);
      waiter.watched.push(watched);
      if (needsKey(waiter) && watched.expiry === undefined) this.#awaitExpiry(watched);
    }
    const expire = () => this.#expire(waiter);
    if (blocked.timeoutMs > 0) waiter.timer = this.#clock.after(blocked.timeoutMs, expire);
    return { forget: () => this.#forget(waiter), expire, claim: () => this.#claim(waiter) };
  }

  /**
   * Retries the commands that are blocked on keys that have changed.
   * A retry such as BLMOVE can change further keys, whose commands are then retried too.
   * @param isPolled true if the sockets were checked for closed connections just before the write that changed the keys
   * (clients/dispatch/departure-gate.ts). Pops of local clients then need no offer.
   */
  serve(isPolled = false): void {
    while (this.#touched.size > 0) {
      const touched = this.#touched;
      this.#touched = new Set();
      for (const watched of touched) this.#serveKey(watched, isPolled);
    }
  }

  /**
   * Ends the wait of each blocked command that has a key in a slot that this node no longer serves. The owner's `onMoved` then
   * routes the command again. A slot is exempt if `isOurs` returns true, which means that this node will soon serve it again.
   */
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
    waiter.overdueUntil ??= waiter.watched.map((watched) => watched.popCount + countBindingOffers(watched));
    if (mayStillPop(waiter)) return;
    this.#forget(waiter);
    if (waiter.watched.every(({ executor }) => executor.isServing)) waiter.owner.onTimeout();
    else waiter.owner.onMoved();
  }

  #serveKey(watched: WatchedKey, isPolled: boolean): void {
    if (watched.waiters.size === 0) return;
    this.#listen(watched);
    const emptied = new Set<string>();
    const mayOffer = watched.offers.size > 0 || watched.waiters.keys().some((one) => needsOffer(one, isPolled));
    const ttlMs = (mayOffer ? this.#readTtl(watched) : undefined) ?? NO_TTL;
    const isExpiring = ttlMs >= 0 && ttlMs <= OFFER_MS;
    const round: Round = { watched, isPolled, isExpiring, freeCounts: new Map(), covered: new Set() };
    const waiters = [...watched.waiters];
    // Nobody is asked before the key expires, so the clients of a stalled node come last.
    if (isExpiring) waiters.sort(([a], [b]) => Number(isStalled(a)) - Number(isStalled(b)));
    const overdue: Waiter[] = [];
    let isTakerDue = false;
    let hasMissed = false;
    let hasOffered = false;
    for (const [waiter, known] of waiters) {
      if (!this.#waiters.has(waiter)) continue;
      if (waiter.overdueUntil !== undefined) overdue.push(waiter);
      const { group, reading } = waiter.blocked.call.command;
      if (reading === undefined && emptied.has(group)) continue;
      const retry = known ?? this.#prepareRetry(waiter, watched);
      if (emptied.has(retry.queue)) continue;
      const outcome =
        this.#offerIfNeeded(waiter, retry, round) ??
        (this.#hasType(watched, group) ? this.#serveWaiter(waiter, watched, retry) : "block");
      hasOffered ||= outcome === "offered";
      if (outcome === "offered") continue;
      hasMissed ||= typeof outcome === "object";
      if (typeof outcome === "object") this.#serveOnceLoaded(watched, outcome);
      // `emptied` lists the queues on which no more waiters are tried in this round. Do not add the queue of a stream read that
      // was refused. Its entries are still there for the next reader, and there may be no further write to wake that reader.
      if (outcome !== "done" && (outcome !== "refused" || reading === undefined)) emptied.add(retry.queue);
      else if (outcome === "done" && reading?.announcesTaker?.(retry.argv)) {
        emptied.add(retry.queue);
        isTakerDue = true;
      }
    }
    if (!hasMissed) {
      for (const [waiter] of waiters) closeLoads(waiter);
      this.#voidUncovered(round);
      for (const waiter of overdue) if (this.#waiters.has(waiter)) this.#expire(waiter);
    }
    watched.expiry?.cancel();
    watched.expiry = undefined;
    const delayMs = Math.min(
      isTakerDue ? OFFER_MS : Number.POSITIVE_INFINITY,
      hasOffered && ttlMs > OFFER_MS ? ttlMs - OFFER_MS : Number.POSITIVE_INFINITY,
    );
    if (Number.isFinite(delayMs) && watched.waiters.size > 0) {
      watched.expiry = this.#clock.after(delayMs, () => this.#serveAgain(watched));
    } else if (watched.waiters.keys().some(needsKey)) this.#awaitExpiry(watched);
  }

  /**
   * Starts an offer (offer.ts) if the blocked pop needs one before it may take elements. Returns:
   * - undefined if the command may be executed now.
   * - `offered` if it must wait for the answer to its own offer, or to an earlier waiter's.
   * - `block` if no element is left for it, or a `Miss` if the key must first be read from disk.
   */
  #offerIfNeeded(waiter: Waiter, retry: Retry, round: Round): "offered" | "block" | Miss | undefined {
    const { watched, freeCounts } = round;
    const { client } = waiter.blocked;
    const known = watched.offers.get(waiter);
    if (round.isExpiring && (known !== undefined || !waiter.offeredAt?.offers.get(waiter)?.isBinding)) return undefined;
    if (waiter.offeredAt !== undefined && (known === undefined || known.state === "void")) return "offered";
    const mustAsk = known ? known.state !== "claimed" : needsOffer(waiter, round.isPolled);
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

  /**
   * Ends the waiter's offer, which releases the commands that waited for its reserved keys.
   * @param keys the keys whose blocked commands are retried first, before the released commands run.
   */
  #endOffer(waiter: Waiter, keys: readonly WatchedKey[]): void {
    const offers = waiter.offeredAt?.offers;
    for (const watched of keys) this.#serveSoon(watched);
    offers?.get(waiter)?.end();
    offers?.delete(waiter);
    waiter.offeredAt = undefined;
  }

  /** Serves the key's waiters in a microtask, so that answers to offers that arrive together share one round. */
  #serveSoon(watched: WatchedKey): void {
    if (this.#due.has(watched)) return;
    this.#due.add(watched);
    queueMicrotask(() => {
      this.#due.delete(watched);
      this.#serveAgain(watched);
    });
  }

  /** Builds and caches the command that retries the waiter on the touched key only, ignoring its other source keys. */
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
      // The read's first attempt has already counted its keyspace hits and misses, so the retry must not count them.
      const flags = command.flags.filter((flag) => flag !== "readonly");
      woken = { ...command, flags, countsLookups: false, execute: command.reading.executeWoken };
      this.#wokenReads.set(command, woken);
    }
    return woken;
  }

  #serveWaiter(waiter: Waiter, watched: WatchedKey, retry: Retry): Outcome {
    const { call } = waiter.blocked;
    // A retry is normally narrowed to the one key that changed, and so to one slot. A command such as BLMOVE keeps its original
    // arguments, and may still span slots. A receipt belongs in the slot to which the call was sent, where its forwarder will ask.
    const isAcross = call.isAcross && (retry.argv === call.argv || call.ticket !== undefined);
    const { executor } = isAcross ? waiter.blocked : watched;
    let outcome = "block" as Outcome;
    const bytes = render(this.#executors.memory, call.protocol, (reply) => {
      reply.isRedis74 = call.table.isRedis74;
      const request = {
        command: retry.command,
        argv: retry.argv,
        table: call.table,
        loads: waiter.loads,
        ticket: call.ticket,
      };
      const execute = () => (isAcross ? executor.executeAcross(request, reply) : executor.execute(request, reply));
      outcome = waiter.loads?.attempt(execute) ?? execute();
    });
    if (typeof outcome === "object") {
      executor.uncountMiss();
      waiter.loads ??= this.#executors.openLoads(call.table, []);
      void waiter.loads.noteMiss();
    }
    if (outcome === "done" && call.isWrite) watched.popCount++;
    if (outcome === "done") this.#endOffer(waiter, []);
    if (outcome === "done" || outcome === "refused") this.#forget(waiter);
    if (outcome === "done") waiter.owner.onExecuted([bytes]);
    if (outcome === "refused") reportRefusal(executor, waiter.owner);
    return outcome;
  }

  /**
   * Serves the key's waiters again once the record is loaded after a cache miss.
   * This is needed even if the waiter that missed has left, because the waiters after it were skipped.
   */
  #serveOnceLoaded(watched: WatchedKey, { loaded }: Miss): void {
    void loaded.then(() => this.#serveAgain(watched));
  }

  #serveAgain(watched: WatchedKey): void {
    const { table } = watched.executor;
    // Wait while a long script holds the table. The script may have popped the same element without having committed yet.
    if (this.#holds.find(table) !== undefined) this.#holds.wait(table, () => this.#serveAgain(watched));
    else {
      this.#touched.add(watched);
      this.serve();
    }
  }

  /**
   * Sets a timer that retries the commands blocked on the key when its TTL runs out.
   * Nothing else would wake them, because no command writes to the key at that moment.
   */
  #awaitExpiry(watched: WatchedKey): void {
    const ttlMs = this.#readTtl(watched) ?? EXPIRY_RETRY_MS;
    if (ttlMs !== NO_TTL) watched.expiry = this.#clock.after(Math.max(1, ttlMs), () => this.#serveAgain(watched));
  }

  /** Returns the reply of PTTL, or undefined if the key cannot be read now. */
  #readTtl(watched: WatchedKey): number | undefined {
    const ttl = renderShort(2, (reply) =>
      watched.executor.execute({ command: this.#ttlCommand, argv: askOf("PTTL", watched) }, reply),
    );
    return ttl.length === 0 ? undefined : Number(ttl.toString("latin1", 1));
  }

  #hasType(watched: WatchedKey, group: string): boolean {
    const wanted = WANTED_TYPES[group];
    if (wanted === undefined) return true;
    const type = renderShort(2, (reply) =>
      watched.executor.execute({ command: this.#typeCommand, argv: askOf("TYPE", watched) }, reply),
    );
    // TYPE writes no reply if it could not run, for example on a cache miss. Return true then.
    // The waiter's own command hits the same problem, and the caller handles it there.
    return type.length === 0 || type.toString("latin1") === wanted;
  }

  /** Returns the executor of the key's slot. It must exist, because the command has just read the key there. */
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
      popCount: 0,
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
    closeLoads(waiter);
    if (!this.#waiters.delete(waiter)) return;
    waiter.timer?.cancel();
    waiter.noteEnded?.();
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

function countBindingOffers({ offers }: WatchedKey): number {
  return offers.values().reduce((count, { isBinding }) => count + Number(isBinding), 0);
}

/** Whether an overdue waiter has an offer, or would get one if earlier waiters declined theirs (invariant 7). */
function mayStillPop({ blocked, offeredAt, watched, overdueUntil }: Waiter): boolean {
  if (offeredAt !== undefined) return true;
  const isOnOffer = (key: WatchedKey, i: number): boolean =>
    key.popCount < (overdueUntil?.[i] ?? 0) && key.offers.values().some(({ isBinding }) => isBinding);
  return blocked.call.isWrite && watched.some(isOnOffer);
}

/** Whether the waiter's client may have closed unnoticed. @param isPolled as in `Round`. */
function needsOffer({ blocked: { client } }: Waiter, isPolled: boolean): boolean {
  return client !== undefined && !(client.isLocal && isPolled);
}

function isStalled({ blocked: { client } }: Waiter): boolean {
  return client !== undefined && client.node.lateCount > 0;
}

/**
 * Returns how many elements the key has for a pop. Returns undefined if the pop would be refused or fail.
 * The pop is then executed, and reports the error itself.
 */
function countElements({ executor }: WatchedKey, { command, argv }: Retry): number | "block" | Miss | undefined {
  const position = present(findKeyPositions(command.keys, argv)?.[0], "the key of a blocked pop");
  const question = splitKeyByKey(command, argv).ask({ position }, "WAIT");
  let outcome = "block" as Outcome;
  const answer = renderShort(2, (reply) => {
    outcome = executor.execute({ command: readyCommand, argv: question }, reply);
  });
  if (outcome === "block" || typeof outcome === "object") return outcome;
  return outcome === "done" && !isErrorReply(answer) ? parseReadiness(answer).count : undefined;
}

function askOf(name: string, { database, key }: DatabaseKey): Argv {
  const argv = Argv.of(name, key);
  argv.database = database;
  return argv;
}

/** Whether the wait must end when its key disappears. For example, a consumer group is deleted with its stream. */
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

/**
 * Handles a command that the executor has just refused. If it exceeded a limit, the call fails with that error.
 * Otherwise this node no longer serves the slot, and `onMoved` routes the call again.
 */
export function reportRefusal({ refusal }: SlotExecutor, owner: LocalOwner): void {
  if (refusal?.reason === "limit") owner.fail(refusal.error, refusal.isShortage);
  else owner.onMoved();
}

/**
 * The reason why a blocked command ends without being served.
 * Only a leader that serves the command's keys may send the reply for `timeout`.
 */
export type Release = "timeout" | "error" | "restoring" | { readonly error: string };

/** Returns the error of a blocked command that ends for another reason than a timeout. */
export function releaseText(how: Exclude<Release, "timeout">): string {
  if (typeof how === "object") return how.error;
  return how === "error" ? UNBLOCKED : RESTORING;
}

/** Returns the reply of a blocked command that ends without being served. */
export function releaseReply({ command, protocol }: CommandCall, how: Release): Buffer {
  return renderShort(protocol, (reply) => {
    if (how !== "timeout") reply.error(releaseText(how));
    else if (command.replyTimeout) command.replyTimeout(reply);
    else reply.nilArray();
  });
}
