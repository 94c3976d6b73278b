/**
 * Prepares an elected leader's hand-over, so that no client sees an error.
 * The successor catches up and applies its log, the leader stops taking commands (the fence), and the pending writes are committed.
 */

import { delay, nextTurn } from "../../base/clock.ts";
import type { Voter } from "./core/electorate.ts";
import type { GroupWorld } from "./group-world.ts";
import type { LedGroup } from "./led-group.ts";

/** Before the leader is fenced, the successor must reach the leader's current index within this time, and then apply its log. */
const CATCH_UP_MS = 1000;
/**
 * How long a fenced leader waits for its last commits, and then again for its successor.
 * It limits how long a failed hand-over stalls clients.
 */
const FENCE_MS = 300;
const POLL_MS = 2;

/**
 * Returns true once the leader is fenced, holds no reply, and the successor has every entry.
 * Returns false on a timeout, and the leader then keeps serving.
 */
export async function prepareHandOver(world: GroupWorld, led: LedGroup, successor: Voter): Promise<boolean> {
  const catchUp = (timeoutMs: number): Promise<boolean> => {
    const indexes = led.logs.map(({ applied }) => applied.index);
    return waitFor(world, () => led.isKeptBy(successor, indexes), timeoutMs);
  };
  if (!(await catchUp(CATCH_UP_MS))) return false;
  // A successor with a replay backlog would win the election, and then serve nothing until it has applied its log.
  const slots = led.logs.map(({ table, slot }) => ({ table, slot }));
  if (!(await world.applies.ask(successor.node, slots, CATCH_UP_MS))) return false;
  if ((await drain(world, led)) && (await catchUp(FENCE_MS))) return true;
  led.lift();
  return false;
}

/** Fences the leader. Returns whether all its held replies were sent within `FENCE_MS`. */
export async function drain(world: GroupWorld, led: LedGroup): Promise<boolean> {
  led.fence();
  await nextTurn();
  return await waitFor(world, () => led.queue.isEmpty, FENCE_MS);
}

async function waitFor({ clock }: GroupWorld, isOver: () => boolean, timeoutMs: number): Promise<boolean> {
  const endMs = clock.monotonicMs() + timeoutMs;
  while (!isOver() && clock.monotonicMs() < endMs) await delay(clock, POLL_MS);
  return isOver();
}
