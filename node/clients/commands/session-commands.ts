/** All commands of the connection, the node and the cluster: what registry.ts is for commands over data. */

import type { SessionCommand } from "../../commands/table/command.ts";
import { aclCommands } from "./acl.ts";
import { clientCommands } from "./client.ts";
import { clusterCommands } from "./cluster.ts";
import { commandTableCommands } from "./command-table.ts";
import { connectionCommands } from "./connection.ts";
import { debugCommands } from "./debug.ts";
import { habitCommands } from "./habits.ts";
import { latencyCommands } from "./latency.ts";
import { memoryCommands } from "./memory-report.ts";
import { moduleCommands } from "./modules.ts";
import { objectHelpCommands } from "./object-help.ts";
import { pubsubCommands } from "./pubsub.ts";
import { restoreCommands } from "./restore.ts";
import { scriptingCommands } from "./scripting.ts";
import { sentinelCommands } from "./sentinel.ts";
import { serverCommands } from "./server.ts";
import type { Session } from "./session.ts";
import { streamHelpCommands } from "./stream-help.ts";
import { monitorCommands } from "./tracking.ts";
import { transactionCommands } from "./transactions.ts";
import { waitCommands } from "./waits.ts";

export const sessionCommands: readonly SessionCommand<Session>[] = [
  ...connectionCommands,
  ...clientCommands,
  ...aclCommands,
  ...transactionCommands,
  ...pubsubCommands,
  ...serverCommands,
  ...debugCommands,
  ...habitCommands,
  ...waitCommands,
  ...commandTableCommands,
  ...clusterCommands,
  ...sentinelCommands,
  ...objectHelpCommands,
  ...streamHelpCommands,
  ...latencyCommands,
  ...monitorCommands,
  ...memoryCommands,
  ...moduleCommands,
  ...scriptingCommands,
  ...restoreCommands,
];
