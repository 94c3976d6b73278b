/**
 * The faults of a soak test. Each fault is over when its function resolves.
 * A restart would hide a leak, so only node-2 is ever restarted. All other processes live through the whole run.
 */

import { delay, SystemClock } from "../../node/base/clock.ts";
import type { Prng } from "../../node/base/prng.ts";
import type { S3Fault } from "../support/backup/s3-proxy.ts";
import { waitFor } from "../support/wait-for.ts";
import { PROCESSES, type Setup } from "./setup.ts";

const RESTARTED = "node-2";
/** How long a process is frozen or the object store fails. This is long enough to trigger a failover. */
const OUTAGE_MS = 12_000;
const clock = new SystemClock({ keepsAlive: true });

type Fault = (setup: Setup) => Promise<void>;

function restart(signal: NodeJS.Signals): Fault {
  return async ({ cluster, pids }) => {
    const old = pids.get(RESTARTED) as number;
    process.kill(old, signal);
    const findNew = () => [cluster.pidOf(RESTARTED)].find((pid) => pid !== old);
    pids.set(RESTARTED, await waitFor(findNew, { timeoutMs: 120_000, what: `${RESTARTED} to run again` }));
  };
}

function freeze(name: string): Fault {
  return async ({ cluster }) => {
    const resume = cluster.pause(name);
    await delay(clock, OUTAGE_MS);
    resume();
  };
}

function breakStore(fault: S3Fault): Fault {
  return async ({ proxies }) => {
    for (const proxy of Object.values(proxies)) proxy.setFault(fault);
    await delay(clock, OUTAGE_MS);
    for (const proxy of Object.values(proxies)) proxy.setFault("none");
  };
}

type NamedFault = readonly [name: string, inject: Fault];

const RESTARTS: readonly NamedFault[] = [
  [`kill ${RESTARTED}`, restart("SIGKILL")],
  [`stop ${RESTARTED}`, restart("SIGTERM")],
];

const OUTAGES: readonly NamedFault[] = [
  ...PROCESSES.map((name) => [`freeze ${name}`, freeze(name)] as const),
  ["the store resets connections", breakStore("down")],
  ["the store answers 503", breakStore("unavailable")],
];

/** Yields all faults in a random order, and then repeats forever with new orders. */
function* shuffle(faults: readonly NamedFault[], random: Prng): Generator<NamedFault, never> {
  for (;;) {
    const left = [...faults];
    while (left.length > 0) yield* left.splice(random.nextBelow(left.length), 1);
  }
}

/**
 * Yields the faults of a run, of which every third is a restart. With irregular restarts, the restarted node's metrics would grow
 * during the longer gaps, which would look like a leak.
 */
export function* drawFaults(random: Prng): Generator<NamedFault, never> {
  const [outages, restarts] = [shuffle(OUTAGES, random), shuffle(RESTARTS, random)];
  for (;;) for (const faults of [outages, outages, restarts]) yield faults.next().value;
}
