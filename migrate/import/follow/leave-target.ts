/** The last steps of a following import that stops unfinished. They let its next run see whether others have written since. */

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
 * Stops the writes in the same tick, waits for their replies, releases the claims and reads the logs. It never rejects.
 * There is no reading if a write stays unanswered, because it could arrive later and pass for another client's.
 */
export async function leaveTarget(
  { runId, keyspaces, writers, reason }: Leaving,
  clock: Clock,
): Promise<LogReading | undefined> {
  const drained = Promise.all(writers.map((server) => server.drain(reason)));
  const { ends, plan } = keyspaces.at(0);
  const fresh = keyspaces.targets.map(({ address }) => new Server(address, clock));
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
    // The next run then says that it could not check the time in between.
    return undefined;
  } finally {
    deadline.cancel();
    close();
  }
}
