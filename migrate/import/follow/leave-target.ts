/**
 * Cleans up the target when `pika import --follow` stops before it has finished.
 * It also reads the target's log positions, so that the next run can detect whether other clients have written in between.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { Server } from "../../../operator/redis/server.ts";
import { type LogReading, readLogs } from "../../../operator/redis/table-logs.ts";
import type { ServerKeyspaces } from "./server-keyspaces.ts";
import { releaseClaims } from "./target-claim.ts";

export interface Leaving {
  readonly runId: string;
  readonly keyspaces: ServerKeyspaces;
  /** All connections through which the import writes. */
  readonly writers: readonly Server[];
  readonly reason: unknown;
}

const LEAVE_MS = 5000;

/**
 * Stops writing to the target at once, waits for the outstanding replies, and deletes the import's claim keys. It never rejects.
 * Returns the target's log positions, from which the next run can tell whether others have written since.
 * Returns undefined if a write got no reply. That write could still be applied, and would then look like another client's.
 */
export async function leaveTarget(
  { runId, keyspaces, writers, reason }: Leaving,
  clock: Clock,
): Promise<LogReading | undefined> {
  const drained = Promise.all(writers.map((server) => server.drain(reason)));
  const { ends, plan } = keyspaces.at(0);
  const fresh = keyspaces.targets.map(({ address }) => new Server({ ...address, observer: undefined }, clock));
  for (const server of fresh) server.enterAs(ends.target);
  const close = () => {
    for (const server of [...writers, ...fresh]) server.close(reason);
  };
  const deadline = clock.after(LEAVE_MS, close);
  try {
    if ((await drained).includes(false)) return undefined;
    await releaseClaims(fresh, runId);
    return await readLogs(fresh[0] as Server, plan.target);
  } catch {
    // Without log positions, the next run warns that it could not check for writes since this stop.
    return undefined;
  } finally {
    deadline.cancel();
    close();
  }
}
