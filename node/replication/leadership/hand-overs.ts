/**
 * Hands over the slots for which the topology names a successor.
 * The leader waits for the successor to catch up, fences the slot, steps down, and notifies the manager.
 *
 * Invariants
 * 1. A leader steps down only when the successor has every entry,
 *    and the topology that names the successor is on this node's disk.
 *    After a restart, that topology keeps the replica from leading again on its own.
 *    So a delayed report of the step-down is still true.
 * 2. A fence ends by itself at a deadline. After a step-down, the slot has no leader until it gets a new term.
 * 3. A fence begins only right after the manager has answered. So no leader steps down while no manager could assign that term.
 * 4. In a `Together` table, all slots that have a successor step down in one turn, or none does.
 * 5. In a synchronous table, a leader steps down only when all entries of the slot are confirmed.
 */

import { assert } from "../../base/assert.ts";
import { type Clock, delay, nextTurn } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { type HandedSlot, MAX_HANDED_SLOTS } from "../../meta/api/leadership-api.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import type { FitnessReports } from "../../meta/reports/fitness.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { WantedReplica } from "../core/replica-roles.ts";
import type { SyncLeaders } from "../in-sync/sync-leaders.ts";
import type { ManagerPort } from "../manager-port.ts";
import type { ReplicaFinder } from "../shown-replicas.ts";
import type { ReplicationFollower } from "../streams/follower.ts";
import { waitForProgress } from "../streams/follower-waits.ts";
import type { ReplicationLeader } from "../streams/leader.ts";
import type { ApplyCalls } from "./apply-calls.ts";
import type { LeaseRenewer } from "./lease-renewer.ts";

export interface HandOversDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly host: ReplicaFinder;
  readonly leader: ReplicationLeader;
  readonly follower: ReplicationFollower;
  readonly syncLeaders: Pick<SyncLeaders, "isConfirmed" | "onConfirmed">;
  readonly applies: ApplyCalls;
  readonly grants: Pick<LeaseRenewer, "askManager">;
  readonly manager: ManagerPort;
  readonly diskReports?: () => Pick<FitnessReports, "diskSpeed">;
}

/**
 * A successor is close enough for the fence if one round of catching up takes at most this long.
 * The limit doubles with each round, to allow for slow machines.
 */
const NEAR_MS = 5;
/** The timeout of each wait for the successor to catch up, before the slot is fenced. */
const CATCH_UP_MS = 1000;
/** How long a fenced leader waits for its successor. It limits how long a failed hand-over stalls clients. */
const FENCE_MS = 300;
const AGAIN_MS = 100;
/**
 * Replaces NEAR_MS, CATCH_UP_MS and FENCE_MS on a leader with a slow disk. Its own syncs delay every answer of the
 * successor, and its clients wait that long anyway.
 */
const SLOW_DISK_MS = 2000;

interface Handed extends WantedReplica {
  readonly log: ReplicaLog;
}

export class HandOvers {
  readonly #deps: HandOversDeps;
  /** The nodes to which a hand-over is running. They proceed in parallel, so that a slow node delays no other. */
  readonly #running = new Set<NodeId>();
  #marked: readonly WantedReplica[] = [];
  #isStopped = false;

  constructor(deps: HandOversDeps) {
    this.#deps = deps;
  }

  /** Stops all hand-overs: after this call, they fence no more slots and make no leader step down. */
  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Starts the hand-overs that are due.
   * @param led the slots that this node leads. Omit it if they have not changed.
   */
  startDue(led: readonly WantedReplica[] = this.#marked): void {
    this.#marked = led.filter(({ successor }) => successor !== undefined);
    for (const node of new Set(this.#marked.flatMap(({ successor }) => successor?.node ?? []))) {
      if (!this.#running.has(node)) void this.#run(node);
    }
  }

  async #run(node: NodeId): Promise<void> {
    const { clock, grants } = this.#deps;
    assert(!this.#running.has(node), "one hand-over to a node runs at a time");
    this.#running.add(node);
    for (let due = this.#dueTo(node); due.length > 0; due = this.#dueTo(node)) {
      const near = await this.#catchUp(node, due);
      const left = near.length > 0 && (await grants.askManager()) ? await this.#fenceAndStepDown(near) : [];
      if (left.length > 0) await this.#report(node, left);
      else await delay(clock, AGAIN_MS);
    }
    this.#running.delete(node);
  }

  #dueTo(node: NodeId): Handed[] {
    const { host, manager } = this.#deps;
    const due = this.#marked.flatMap((wanted) => {
      const { table, slot, term, successor } = wanted;
      const kept = manager.kept?.assignments.get(table)?.[slot];
      const log = host.find(table, slot);
      const isKept = successor?.node === node && kept?.term === term && kept.successor === successor.id;
      return isKept && log !== undefined ? [{ ...wanted, log }] : [];
    });
    const led = due.filter(this.#isLed);
    const last = led[MAX_HANDED_SLOTS - 1]?.table;
    return this.#wholeTables(
      led.filter(({ table }, i) => i < MAX_HANDED_SLOTS || (table === last && this.#isTogether(table))),
    );
  }

  get #hasSlowDisk(): boolean {
    return this.#deps.diskReports?.().diskSpeed?.isSlow === true;
  }

  #isTogether(table: TableId): boolean {
    return this.#deps.manager.kept?.tables.get(table)?.leaders === "Together";
  }

  /**
   * Filters `slots`, so that a `Together` table is handed over completely or not at all.
   * If `slots` lacks any of the table's slots that are due to go to the same node, all of the table's slots are removed.
   */
  #wholeTables(slots: readonly Handed[]): Handed[] {
    const node = slots[0]?.successor?.node;
    const countMarked = (table: TableId) =>
      this.#marked.filter((one) => one.table === table && one.successor?.node === node).length;
    return [...Map.groupBy(slots, ({ table }) => table)].flatMap(([table, its]) =>
      this.#isTogether(table) && its.length < countMarked(table) ? [] : its,
    );
  }

  readonly #isLed = ({ log, term }: Handed): boolean => !this.#isStopped && log.role === "leader" && log.term === term;

  /** Waits for the successor to catch up. Returns the slots in which it has executed nearly the whole log. */
  async #catchUp(node: NodeId, slots: readonly Handed[]): Promise<readonly Handed[]> {
    const { clock, applies } = this.#deps;
    if (this.#hasSlowDisk) {
      const acknowledged = await this.#acknowledged(slots, SLOW_DISK_MS);
      return (await applies.ask(node, acknowledged, SLOW_DISK_MS)) ? acknowledged : [];
    }
    let near = slots;
    for (let nearMs = NEAR_MS; nearMs < CATCH_UP_MS; nearMs *= 2) {
      const fromMs = clock.monotonicMs();
      near = await this.#acknowledged(near, CATCH_UP_MS);
      if (near.length === 0 || !(await applies.ask(node, near, CATCH_UP_MS))) break;
      if (clock.monotonicMs() - fromMs <= nearMs) return near;
    }
    return [];
  }

  /** Fences the slots, and steps down in those whose successor has every entry. Returns those slots. The others are served again. */
  async #fenceAndStepDown(slots: readonly Handed[]): Promise<readonly Handed[]> {
    const { leader, follower, syncLeaders } = this.#deps;
    const fenced = slots.filter(this.#isLed);
    for (const { log } of fenced) log.setFenced(true);
    // A read of this turn that has found a key expired still adds an entry, when the turn ends.
    await nextTurn();
    const whole = await this.#acknowledged(fenced, this.#hasSlowDisk ? SLOW_DISK_MS : FENCE_MS);
    // Wait one turn, so that replies that waited for the same acknowledgements are sent before the step-down.
    await nextTurn();
    const isSettled = (one: Handed) => syncLeaders.isConfirmed({ ...one, index: one.log.appendedIndex });
    const left = this.#wholeTables(whole.filter(this.#isLed).filter(isSettled));
    for (const { log, table, slot, term } of left) {
      leader.unlead(table, slot);
      log.becomeFollower(term);
      follower.noteWhole(log);
    }
    for (const { log } of fenced) log.setFenced(false);
    return left;
  }

  /**
   * Waits until the successor has acknowledged each slot's current last entry, and no reply waits for that entry any more.
   * Returns the slots for which that happened within `timeoutMs`.
   */
  async #acknowledged(slots: readonly Handed[], timeoutMs: number): Promise<readonly Handed[]> {
    const { leader, syncLeaders, clock } = this.#deps;
    const targets = slots.map((one) => ({ ...one, index: Math.max(one.log.applied.index, one.log.appendedIndex) }));
    const hasAll = (target: (typeof targets)[number]) =>
      leader.countFollowersAt(target, target.successor?.id) === 1 && syncLeaders.isConfirmed(target);
    const onProgress = (changed: () => void) => {
      const subscriptions = [leader.onProgress(changed), syncLeaders.onConfirmed(changed)];
      return () => {
        for (const forget of subscriptions) forget();
      };
    };
    await waitForProgress(() => targets.every(hasAll), { timeoutMs }, { source: { onProgress }, clock });
    return this.#wholeTables(targets.filter(hasAll));
  }

  async #report(node: NodeId, slots: readonly Handed[]): Promise<void> {
    const { manager, clock, logger } = this.#deps;
    const handedSlots = slots.map(({ table, slot, term }): HandedSlot => [table, slot, term]);
    while (!(await manager.reportSteppedDown(handedSlots))) {
      if (this.#isStopped || slots.every(({ log, term }) => log.term > term)) return;
      await delay(clock, AGAIN_MS);
    }
    logger.info({ slots: slots.length, node }, "slots were handed over");
  }
}
