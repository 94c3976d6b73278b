/** Counts the sequential round trips of forwarded calls, without measuring time. The nodes must run in the test's process. */

import { vi } from "vitest";
import { AskedPeer } from "../../../node/calls/forwarding/asked-peer.ts";
import type { OpenCall } from "../../../node/calls/open-call.ts";
import type { SlotCall } from "../../../node/calls/slot-call.ts";

export interface RoundTrips<Result> {
  readonly result: Result;
  /** The number of sequential round trips: the longest chain of calls in which each was sent after the previous one's reply. */
  readonly tripCount: number;
  readonly calls: readonly SlotCall[];
}

export async function countRoundTrips<Result>(work: () => Promise<Result>): Promise<RoundTrips<Result>> {
  const { send } = AskedPeer.prototype;
  const calls: SlotCall[] = [];
  const inFlight = new Map<OpenCall, number>();
  let answeredTrip = 0;
  const spy = vi.spyOn(AskedPeer.prototype, "send").mockImplementation(function (this: AskedPeer, asked) {
    for (const [open, trip] of inFlight) {
      if (open.state === "sent") continue;
      answeredTrip = Math.max(answeredTrip, trip);
      inFlight.delete(open);
    }
    inFlight.set(asked as OpenCall, answeredTrip + 1);
    calls.push(asked.call);
    send.call(this, asked);
  });
  try {
    const result = await work();
    return { result, tripCount: calls.length === 0 ? 0 : answeredTrip + 1, calls };
  } finally {
    spy.mockRestore();
  }
}
