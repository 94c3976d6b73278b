/** Creates a node's `Calls` with stub dependencies, and single calls for testing the forwarding client on its own. */

import type { Argv } from "../../../node/base/argv.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { Calls, type CallsDeps } from "../../../node/calls/calls.ts";
import type { AskedCall } from "../../../node/calls/forwarding/asked-runs.ts";
import { type CallTarget, commandCall } from "../../../node/calls/slot-call.ts";
import { TableView } from "../../../node/calls/tables.ts";
import { commandNamed } from "../../../node/commands/registry.ts";
import { tableId } from "../../../node/meta/ids.ts";
import { hashLayout } from "../../../node/meta/slot.ts";
import { KeyChanges } from "../../../node/shard/changes/key-changes.ts";
import { testMemory } from "../limits/test-memory.ts";
import { nodeIdOf } from "../topology-arbitrary.ts";

/** Answers WAIT and WAITAOF at once, as a node without followers whose log is synced. */
export const waitForNobody: CallsDeps["waitFollowers"] = ({ sync }) => Promise.resolve(sync ? [1, 0] : 0);

/** Creates a `Calls`. With the default dependencies, it has no slots and no topology, so it refuses every call from a peer. */
export function createCalls(deps: Partial<CallsDeps> = {}): Calls {
  return new Calls({
    self: nodeIdOf(1),
    clock: new SystemClock(),
    log: silentLogger,
    executors: {
      memory: testMemory,
      find: () => undefined,
      leading: () => [],
      openLoads: () => {
        throw new Error("no command runs without slots");
      },
      endTurn: () => undefined,
      lease: { isHeld: true, nowMs: () => 0 },
      changes: new KeyChanges(),
      onServing: () => () => {},
    },
    topology: { isConfirmed: false, current: () => undefined, onChange: () => () => {} },
    waitFollowers: waitForNobody,
    writeDelayMs: () => 0,
    seed: 1,
    fatal: (error) => {
      throw error;
    },
    ...deps,
  });
}

const TARGET: CallTarget = { table: new TableView(tableId(1), "default", hashLayout(1)), slot: 0, protocol: 2 };
let lastLane = 0;

/** Returns a call to forward, in its own lane. `onResult` receives the raw reply, "refused" or "lost". */
export function askedCall(argv: Argv, onResult: (result: string) => void, target: Partial<CallTarget> = {}): AskedCall {
  return {
    call: commandCall({ ...TARGET, ...target }, commandNamed(argv.text(0).toLowerCase()), argv),
    epoch: 1,
    laneNumber: ++lastLane,
    recall: undefined,
    onReply: (buf, start, end) => onResult(buf.toString("latin1", start, end)),
    onLongReply: (reply) => onResult(Buffer.concat(reply).toString("latin1")),
    onRefused: () => onResult("refused"),
    onLost: () => onResult("lost"),
  };
}
