/**
 * The slots that this node leads in synchronous tables, sorted into groups (sync-group.ts).
 *
 * Invariants
 * 1. A slot has its group before it serves.
 * 2. A reply that waits for a slot survives a change of the slot's term, followers or mode, as long as this node keeps the slot
 *    and its entries. Otherwise it fails, before the node can regain its lease.
 */

import { type Clock, every, nextTurn, type Timer } from "../../base/clock.ts";
import { DurationHistogram } from "../../base/durations.ts";
import type { TableId } from "../../meta/ids.ts";
import { RENEW_MS } from "../../meta/lease-rules.ts";
import type { ReplicaHost } from "../../shard/replica/replica-host.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import { slotKey } from "../channel.ts";
import type { WantedReplica } from "../core/replica-roles.ts";
import type { WaitTarget } from "../streams/follower-waits.ts";
import { SyncGroup } from "./sync-group.ts";
import { SyncSlot, type SyncSlotDeps } from "./sync-slot.ts";

/**
 * A former leader keeps its unconfirmed entries out of its database for this long.
 * By then the new leader has cut them from the log, which is cheaper than the snapshot that a flush would make necessary.
 */
const FLUSH_HOLD_MS = 2000;

export interface SyncLeadersDeps extends Pick<SyncSlotDeps, "leader"> {
  readonly clock: Clock;
  readonly host: Pick<ReplicaHost, "lease" | "leaderships" | "logSync">;
  /** How long replies wait for a group that makes no progress. */
  readonly limitMs: () => number;
  /** Called in each round, before the groups count it. */
  readonly onRound?: () => void;
  /** Called when a new leader has synced the log that it inherited. */
  readonly onSynced?: () => void;
}

interface Led {
  readonly slot: SyncSlot;
  group: SyncGroup;
  /** The groups that the slot has left. Their queues may still have its entries. */
  formerGroups: SyncGroup[];
}

export class SyncLeaders {
  /** How long each table's turns have waited for their confirmation. */
  readonly durations = new Map<TableId, DurationHistogram>();
  readonly #deps: SyncLeadersDeps;
  readonly #led = new Map<number, Led>();
  readonly #groups = new Map<string, SyncGroup>();
  /** The former leaders whose flushes are still held, with the rounds that are left. */
  readonly #held = new Map<ReplicaLog, number>();
  readonly #listeners = new Set<() => void>();
  #rounds: Timer | undefined;
  #forgetLease: (() => void) | undefined;

  constructor(deps: SyncLeadersDeps) {
    this.#deps = deps;
  }

  get groups(): Iterable<SyncGroup> {
    return this.#groups.values();
  }

  /** Whether no reply can still wait for the slot's log up to `index`. */
  isConfirmed({ table, slot, index }: WaitTarget): boolean {
    const led = this.#led.get(slotKey(table, slot))?.slot;
    return led === undefined || !led.hasUnconfirmed || led.confirmedIndex >= index;
  }

  /** Whether this node leads the slot, and has synced the log that it had when its term began. */
  hasSyncedInheritance({ table, slot }: Pick<ReplicaLog, "table" | "slot">): boolean {
    return this.#led.get(slotKey(table, slot))?.slot.isInheritanceSynced === true;
  }

  /** Calls `changed` after turns were confirmed. Returns a function that unsubscribes. */
  onConfirmed(changed: () => void): () => void {
    this.#listeners.add(changed);
    return () => this.#listeners.delete(changed);
  }

  /**
   * Applies the topology to a slot that this node leads. Call it before the replica becomes the leader, and after each change.
   * Returns the listener for its followers' progress, if the slot needs one. Call `retain` after the last slot.
   */
  lead(wanted: WantedReplica, log: ReplicaLog): (() => void) | undefined {
    const key = slotKey(log.table, log.slot);
    let led = this.#led.get(key);
    if (led !== undefined && (led.slot.log !== log || led.slot.state !== "led" || !led.slot.isIntact)) {
      this.#end(led, "lost");
      led = undefined;
    }
    if (!wanted.isConfirming) {
      if (led !== undefined) this.#end(led, "asynchronous");
      return undefined;
    }
    const group = this.#groupOf(wanted);
    const isNewTerm = led?.slot.wanted.term !== wanted.term;
    const isMoved = led?.group !== group;
    const current = led ?? this.#begin(wanted, log, group);
    const { slot } = current;
    slot.use(wanted);
    if (current.group !== group) {
      current.group.remove(slot);
      current.formerGroups.push(current.group);
    }
    current.group = group;
    group.use(slot);
    if (isMoved) log.leadUnder(group, slot);
    const isLeading = log.role === "leader" && log.term === wanted.term;
    if (isNewTerm) slot.isOpened = isLeading;
    if (isMoved && isLeading) group.confirmLog(slot);
    if (isNewTerm) this.#syncInheritance(slot);
    return () => this.#noteFollower(key);
  }

  /** Ends the slots that `wanted` no longer gives to this node, and confirms what the new topology allows. */
  retain(wanted: readonly WantedReplica[]): void {
    if (this.#led.size > 0) {
      const byKey = new Map(wanted.map((one) => [slotKey(one.table, one.slot), one]));
      for (const [key, led] of this.#led) {
        const now = byKey.get(key);
        if (now?.replica !== led.slot.wanted.replica || now.leader?.id !== now.replica) this.#end(led, "lost");
        else if (now.isConsistent) this.#elect(led);
      }
    }
    if (this.durations.size > 0) {
      const tables = new Set(wanted.map(({ table }) => table));
      for (const table of this.durations.keys()) if (!tables.has(table)) this.durations.delete(table);
    }
    this.#advanceAll();
  }

  /** Fails the replies that still wait, and lets all entries be flushed. */
  stop(): void {
    for (const led of this.#led.values()) this.#end(led, "lost");
    for (const log of this.#held.keys()) log.holdAfter(Number.POSITIVE_INFINITY);
    this.#held.clear();
    this.#stopRounds();
  }

  #begin(wanted: WantedReplica, log: ReplicaLog, group: SyncGroup): Led {
    const { host, leader, clock } = this.#deps;
    const led = { slot: new SyncSlot(log, wanted, { leaderships: host.leaderships, leader }), group, formerGroups: [] };
    this.#led.set(slotKey(log.table, log.slot), led);
    this.#held.delete(log);
    log.holdAfter(0, log.appendedIndex);
    host.leaderships.countSyncSlot(log.table, 1);
    this.#rounds ??= every(clock, RENEW_MS, () => this.#round());
    this.#forgetLease ??= host.lease.onRegained(() => this.#advanceAll());
    return led;
  }

  #syncInheritance(slot: SyncSlot): void {
    const { term } = slot.wanted;
    slot.isInheritanceSynced = false;
    const note = (): void => {
      if (slot.wanted.term !== term) return;
      slot.isInheritanceSynced = true;
      this.#deps.onSynced?.();
    };
    // The rejection can be ignored here, because a failed sync stops the node anyway.
    slot.log.whenDurable().then(note, () => undefined);
  }

  #noteFollower(key: number): void {
    const led = this.#led.get(key);
    if (led === undefined) return;
    if (led.formerGroups.length > 0) {
      for (const former of led.formerGroups) former.advance();
      led.formerGroups = led.formerGroups.filter((former) => former.hasEntriesOf(led.slot));
    }
    led.group.advance();
  }

  #elect(led: Led): void {
    const { slot } = led;
    if (!slot.hasUnconfirmed) this.#end(led, "consistent");
    else if (slot.state === "led") {
      slot.state = "electing";
      slot.followers = [];
      slot.log.holdAfter(Number.POSITIVE_INFINITY);
    }
  }

  /** @param next what the slot becomes. In an asynchronous table, its replies no longer wait for followers. */
  #end({ slot, group, formerGroups }: Led, next: "lost" | "asynchronous" | "consistent"): void {
    const { log } = slot;
    const isLost = next === "lost" && slot.hasUnconfirmed;
    this.#led.delete(slotKey(log.table, log.slot));
    this.#deps.host.leaderships.countSyncSlot(log.table, -1);
    slot.state = "over";
    group.remove(slot);
    if (isLost) {
      for (const former of formerGroups) if (former.hasEntriesOf(slot)) former.failReplies();
      group.failReplies();
      this.#held.set(log, FLUSH_HOLD_MS / RENEW_MS);
    } else log.holdAfter(Number.POSITIVE_INFINITY);
    // The replies of this turn must still find the group, to learn that they have failed.
    if (isLost && log.role !== "leader") void nextTurn().then(() => log.leaveLeadership(slot));
    else log.leaveLeadership(slot);
  }

  #groupOf({ table, others, isTogether }: WantedReplica): SyncGroup {
    const { clock, host } = this.#deps;
    const name = isTogether ? `${table}` : `${table} ${others.map(({ node }) => node).toSorted()}`;
    return this.#groups.getOrInsertComputed(name, () => {
      const durations = this.durations.getOrInsertComputed(table, () => new DurationHistogram());
      return new SyncGroup(table, { clock, host, durations, onConfirmed: this.#notify });
    });
  }

  readonly #notify = (): void => {
    for (const changed of this.#listeners) changed();
  };

  #advanceAll(): void {
    for (const group of this.#groups.values()) group.advance();
  }

  #round(): void {
    this.#deps.onRound?.();
    const limitMs = this.#deps.limitMs();
    for (const [name, group] of this.#groups) {
      group.noteRound(limitMs);
      if (group.slots.size === 0 && group.isIdle) this.#groups.delete(name);
    }
    for (const [log, leftRounds] of this.#held) {
      if (leftRounds > 0) this.#held.set(log, leftRounds - 1);
      else if (this.#held.delete(log)) log.holdAfter(Number.POSITIVE_INFINITY);
    }
    if (this.#groups.size + this.#held.size === 0) this.#stopRounds();
  }

  #stopRounds(): void {
    this.#rounds?.cancel();
    this.#rounds = undefined;
    this.#forgetLease?.();
    this.#forgetLease = undefined;
  }
}
