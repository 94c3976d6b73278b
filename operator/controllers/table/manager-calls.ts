/** Polls and calls the managers of a PikaTable's cluster. */

import { assert } from "../../../node/base/assert.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { specInForce } from "../../api/v1alpha1/cluster/stored-spec.ts";
import { keyOf } from "../../kube/core/api-object.ts";
import { PIKA_TABLES } from "../../resources/kinds.ts";
import type { LiveCluster } from "../core/cluster-observation.ts";
import { SUSPENDED } from "../core/conditions.ts";
import { type Blocker, retry } from "../core/task.ts";
import type { Caller } from "../manager-poller.ts";
import type { ManagerPort } from "../manager-port.ts";
import { eventsOfSpec } from "../status/core/status-events.ts";
import { clusterKeyOf, type PlannedTable, type TableContext } from "./context.ts";
import { judgeRefusal } from "./core/plan-table.ts";
import { type LiveTable, type TablesView, tableNameOf } from "./core/table-observation.ts";

/**
 * Identifies the table to the poller, which tracks each object's last write to the managers.
 * All PikaTables of one table count as one caller. Otherwise a successor could still see a table that has just been deleted, and
 * its request to adopt that table would create one without a password.
 */
export function tableCaller(live: LiveTable): Caller {
  return { cluster: clusterKeyOf(live), object: `PikaTable ${tableNameOf(live)}` };
}

/** Returns the leading manager's view of the tables, or the reason why there is none. */
export async function pollManagers(context: TableContext, cluster: LiveCluster | undefined): Promise<TablesView> {
  const { observer, poller, live, signal } = context;
  const unavailable = { kind: "Unavailable", message: "the cluster has no manager yet" } as const;
  if (!cluster) return unavailable;
  const spec = specInForce(cluster);
  if (!spec) return { ...unavailable, message: "this operator does not understand the spec of its PikaCluster" };
  if (spec.suspend) return { ...unavailable, reason: SUSPENDED, message: "its PikaCluster is suspended" };
  // Contact the managers only if `status.epoch` is set. Until then, the cluster has never had a leading manager.
  const port = cluster.status?.epoch !== undefined && (await observer.reach(cluster, spec, signal));
  if (!port) return unavailable;
  try {
    const { cluster: stored, ...poll } = await poller.poll(port, tableCaller(live));
    return { ...poll, kind: "Leads", clusterId: stored.clusterId, isUndeclared: stored.spec === null };
  } catch (error) {
    const code = codeOf(error);
    const isBrief = poller.isBrief(keyOf(cluster), error);
    return { ...unavailable, message: messageOf(error), isBrief, ...(code === undefined ? {} : { code }) };
  }
}

/** Sends a write to the managers. Returns their refusal, or undefined if they accept it. */
export async function callManagers(
  { observer, poller, live, signal }: TableContext,
  cluster: LiveCluster | undefined,
  write: (port: ManagerPort) => Promise<unknown>,
): Promise<Blocker | undefined> {
  const spec = specInForce(cluster);
  const port = cluster && spec && (await observer.reach(cluster, spec, signal));
  if (!port) return retry("ManagerUnavailable", "the operator's credentials for the managers do not exist yet");
  try {
    await write(poller.trackWrites(port, tableCaller(live)));
    return undefined;
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error;
    return judgeRefusal(error, live.status?.conditions);
  }
}

/** Sends the planned spec, and then its fallbacks until the managers accept one. Returns their first refusal. */
export async function sendPlan(context: PlannedTable): Promise<Blocker | undefined> {
  const { live, cluster } = context.observation;
  const { known, desired, fallbacks = [] } = context.plan;
  let firstRefusal: Blocker | undefined;
  for (const request of desired ? [desired, ...fallbacks] : []) {
    const isDeclaredOpen = context.spec.access === "Open";
    assert(
      known !== undefined || isDeclaredOpen || request.spec.passwordHashes.length > 0,
      "no new table is open by omission",
    );
    const refusal = await callManagers(context, cluster, (port) => port.putTable(tableNameOf(live), request));
    firstRefusal ??= refusal;
    if (refusal) continue;
    for (const event of known ? eventsOfSpec(known.spec, request.spec) : [])
      context.runtime.events.record({ resource: PIKA_TABLES, object: live, ...event });
    break;
  }
  return firstRefusal;
}
