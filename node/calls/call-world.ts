/** The services that all calls of a node share. calls.ts creates them. */

import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import type { AbandonedCalls } from "./abandoned-calls.ts";
import type { AbandonedReads } from "./abandoned-reads.ts";
import type { BlockedCalls } from "./blocking/blocked.ts";
import type { SocketPoll } from "./blocking/socket-poll.ts";
import type { ForwardingClient } from "./forwarding/forwarding-client.ts";
import type { LocalSlots } from "./local-slots.ts";
import type { Doubts } from "./receipts/doubts.ts";
import type { Senders } from "./receipts/senders.ts";
import type { Routes } from "./routes.ts";
import type { Backlog } from "./scheduling/backlog.ts";
import type { LoadWaits } from "./scheduling/load-waits.ts";
import type { LongRuns } from "./scheduling/long-runs.ts";
import type { Turn } from "./scheduling/turn.ts";
import type { Scripting } from "./scripts/scripting.ts";
import type { WatchLimit } from "./watch-limit.ts";

export interface CallWorld {
  readonly memory: WorkingMemory;
  readonly clock: Clock;
  readonly log: Logger;
  readonly turn: Turn;
  readonly backlog: Backlog;
  readonly routes: Routes;
  readonly local: LocalSlots;
  readonly blocked: BlockedCalls;
  readonly loadWaits: LoadWaits;
  readonly longRuns: LongRuns;
  readonly scripting: Scripting;
  readonly forwardingClient: ForwardingClient;
  readonly senders: Senders;
  readonly doubts: Doubts;
  readonly watchLimit: WatchLimit;
  readonly abandoned: AbandonedCalls;
  readonly abandonedReads: AbandonedReads;
  readonly sockets: SocketPoll;
  readonly writeDelayMs: () => number;
}
