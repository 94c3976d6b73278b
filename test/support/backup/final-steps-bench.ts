/** Runs only the final steps of `pika import --follow` between two servers, without the part that follows changes. */

import { onTestFinished } from "vitest";
import type { FinalOutcome } from "../../../migrate/import/follow/ports.ts";
import { preflight } from "../../../migrate/import/preflight.ts";
import {
  createFinalSteps,
  type FinalStepsOptions,
  type OwnedFinalSteps,
} from "../../../migrate/import/settle/final-steps.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { readAddress } from "../../../operator/redis/address.ts";
import { Server } from "../../../operator/redis/server.ts";

export const SETTLED = { differing: [], resetReason: undefined, losses: [], busyKeys: [] };

export async function startSteps(
  source: string,
  target: string,
  options: Partial<FinalStepsOptions> = {},
): Promise<OwnedFinalSteps> {
  const clock = new SystemClock();
  const addresses = { source: readAddress("source", { url: source }), target: readAddress("target", { url: target }) };
  const ends = { source: new Server(addresses.source, clock), target: new Server(addresses.target, clock) };
  const plan = await preflight(ends);
  const usual = { databases: [0], skipsFunctions: false, deletesExtra: false, isResumed: false };
  const steps = createFinalSteps({ addresses, plan, ...usual, ...options }, { clock });
  const ended = new Error("the test has ended");
  for (const server of Object.values(ends)) server.close(ended);
  onTestFinished(() => steps.stop(ended));
  await steps.start();
  return steps;
}

/**
 * Awaits the outcome, and converts its keys to sorted strings. In the result, `differing` has all keys that must be copied again.
 */
export async function reported(pending: Promise<FinalOutcome>) {
  const { differing, unequal = [], busyKeys = [], ...rest } = await pending;
  const textsOf = (names: FinalOutcome["differing"]) => [...new Set(names.map(({ key }) => String(key)))].sort();
  return { ...rest, differing: textsOf([...differing, ...unequal]), busyKeys: textsOf(busyKeys) };
}
