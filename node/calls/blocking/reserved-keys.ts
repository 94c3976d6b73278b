/**
 * The keys of the pops that have an offer (offer.ts). Redis serves a blocked pop before the next command. To give the same results,
 * a command that names such a key waits here until the offers have ended.
 *
 * Invariants
 * 1. A producer (a push, a script, or a transaction with either) waits only behind another command. If each push waited for the pop
 *    before it, a queue would carry one job for each round trip.
 * 2. The other commands resume before the producers, so a pop that has waited here does not find what was pushed after it.
 * 3. Only order rests on a reservation. An element that somebody else takes makes its offer void.
 */

import { type DataCommand, mayServeBlocked } from "../../commands/table/command.ts";
import type { CommandGroup } from "../../commands/table/flags.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";
import type { TableId } from "../../meta/ids.ts";
import { nameOfKey } from "../../meta/tables/databases.ts";
import type { BatchStep } from "../../shard/executor.ts";
import type { SlotCall } from "../slot-call.ts";

/** A command over several busy queues might never find all of them free. */
const MAX_WAITS = 4;
const QUEUE_GROUPS: ReadonlySet<CommandGroup> = new Set(["list", "sorted-set", "stream", "generic", "scripting"]);

interface Reservation {
  offerCount: number;
  readonly others: (() => void)[];
  readonly producers: (() => void)[];
  /** All keys of the waiting commands that are not producers. */
  readonly awaitedNames: Set<string>;
}

export class ReservedKeys {
  isAny = false;
  readonly #reserved = new Map<string, Reservation>();
  /** Each reservation by its `awaitedNames`. */
  readonly #awaited = new Map<string, Reservation>();
  readonly #waitCounts = new WeakMap<SlotCall, number>();

  /** Returns how to release the pop's keys. That takes effect in a microtask, so never inside a command. */
  reserve(table: TableId, pop: BatchStep): () => void {
    const names = namesOf(table, [pop]);
    for (const name of names) this.#reserved.getOrInsertComputed(name, createReservation).offerCount++;
    this.isAny = true;
    return () => queueMicrotask(() => this.#release(names));
  }

  holds(call: SlotCall): boolean {
    return this.#find(call) !== undefined;
  }

  /** Calls `resume` when a call that is held may be tried again. */
  wait(call: SlotCall, resume: () => void): void {
    const reservation = this.#find(call);
    const steps = queueStepsOf(call);
    this.#waitCounts.set(call, (this.#waitCounts.get(call) ?? 0) + 1);
    if (reservation === undefined) queueMicrotask(resume);
    else if (isProducer(steps)) reservation.producers.push(resume);
    else {
      reservation.others.push(resume);
      for (const name of namesOf(call.table.id, steps)) {
        reservation.awaitedNames.add(name);
        this.#awaited.set(name, reservation);
      }
    }
  }

  #find(call: SlotCall): Reservation | undefined {
    if (call.kind === "command" && !usesQueues(call)) return undefined;
    if (this.#waitCounts.get(call) === MAX_WAITS) return undefined;
    const steps = queueStepsOf(call);
    const reservations = isProducer(steps) ? this.#awaited : this.#reserved;
    if (reservations.size === 0) return undefined;
    const name = namesOf(call.table.id, steps).find((one) => reservations.has(one));
    return name === undefined ? undefined : reservations.get(name);
  }

  #release(names: readonly string[]): void {
    const ended: Reservation[] = [];
    for (const name of names) {
      const reservation = this.#reserved.get(name) as Reservation;
      if (--reservation.offerCount > 0) continue;
      this.#reserved.delete(name);
      for (const one of reservation.awaitedNames) if (this.#awaited.get(one) === reservation) this.#awaited.delete(one);
      ended.push(reservation);
    }
    this.isAny = this.#reserved.size > 0;
    for (const { others } of ended) for (const resume of others) resume();
    for (const { producers } of ended) for (const resume of producers) resume();
  }
}

function createReservation(): Reservation {
  return { offerCount: 0, others: [], producers: [], awaitedNames: new Set() };
}

function usesQueues({ command }: { readonly command: DataCommand }): boolean {
  return QUEUE_GROUPS.has(command.group);
}

function queueStepsOf(call: SlotCall): readonly BatchStep[] {
  if (call.kind === "command") return [call];
  return call.kind === "batch" ? call.steps.filter(usesQueues) : [];
}

/** A move also adds an element, but must not take one that is on offer. */
function isProducer(steps: readonly BatchStep[]): boolean {
  return steps.some(({ command }) => mayServeBlocked(command) && (command.isProgram || command.hasOneKey));
}

function namesOf(table: TableId, steps: readonly BatchStep[]): string[] {
  const names: string[] = [];
  for (const { command, argv } of steps) {
    for (const at of findKeyPositions(command.keys, argv) ?? [])
      names.push(`${table}/${nameOfKey(argv.database, argv.buf, argv.start(at), argv.end(at))}`);
  }
  return names;
}
