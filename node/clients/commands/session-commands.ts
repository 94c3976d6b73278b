/** The list of all session commands: those about the connection, the node and the cluster. registry.ts lists the data commands. */

import type { SessionCommand } from "../../commands/table/command.ts";
import { aclCommands } from "./acl/acl.ts";
import { clusterCommands } from "./cluster/cluster.ts";
import { sentinelCommands } from "./cluster/sentinel.ts";
import { clientCommands } from "./connection/client.ts";
import { connectionCommands } from "./connection/connection.ts";
import { pubsubCommands } from "./connection/pubsub.ts";
import { monitorCommands } from "./connection/tracking.ts";
import { transactionCommands } from "./connection/transactions.ts";
import { waitCommands } from "./connection/waits.ts";
import { jsonHelpCommands } from "./json-help.ts";
import { objectHelpCommands } from "./object-help.ts";
import { restoreCommands } from "./restore.ts";
import { scriptingCommands } from "./scripting.ts";
import { commandTableCommands } from "./server/command-table.ts";
import { compactCommands } from "./server/compact.ts";
import { debugCommands } from "./server/debug.ts";
import { habitCommands } from "./server/habits.ts";
import { latencyCommands } from "./server/latency.ts";
import { memoryCommands } from "./server/memory-report.ts";
import { moduleCommands } from "./server/modules.ts";
import { serverCommands } from "./server/server.ts";
import type { Session } from "./session.ts";
import { streamHelpCommands } from "./stream-help.ts";

export const sessionCommands: readonly SessionCommand<Session>[] = [
  ...connectionCommands,
  ...clientCommands,
  ...aclCommands,
  ...transactionCommands,
  ...pubsubCommands,
  ...serverCommands,
  ...debugCommands,
  ...habitCommands,
  ...compactCommands,
  ...waitCommands,
  ...commandTableCommands,
  ...clusterCommands,
  ...sentinelCommands,
  ...objectHelpCommands,
  ...jsonHelpCommands,
  ...streamHelpCommands,
  ...latencyCommands,
  ...monitorCommands,
  ...memoryCommands,
  ...moduleCommands,
  ...scriptingCommands,
  ...restoreCommands,
];
