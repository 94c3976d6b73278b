/**
 * Implements `kubectl pika promote` by setting `spec.replicaOf.promote` in the PikaTable.
 * The operator forwards that request to the managers.
 */

import { OperatingError } from "../../node/base/errors.ts";
import type { Promotion } from "../../node/meta/api/standby-api.ts";
import { EXPIRY_MODE_NAMES } from "../../node/meta/tables/expiry-modes.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { tableNameOf } from "./cluster-objects.ts";

/**
 * Writes the promotion to the standby's PikaTable, replacing any earlier one. `table` is the table's name inside the cluster.
 * @throws OperatingError `NotFound` if no PikaTable with `replicaOf` declares the table. Errors of kubectl are passed on.
 */
export async function requestPromotion(
  link: Pick<ClusterLink, "name" | "namespace" | "listMembers"> & {
    readonly kubectl: Pick<ClusterLink["kubectl"], "run">;
  },
  table: string,
  { backup, timeMs, expiries, acceptsLoss }: Promotion,
): Promise<void> {
  const objects = await link.listMembers("pikatables");
  const object = objects.find((one) => tableNameOf(one) === table && one.spec.replicaOf !== undefined);
  if (!object) {
    const problem = `no PikaTable with spec.replicaOf in namespace ${link.namespace} has the table ${table} of ${link.name}`;
    throw new OperatingError("NotFound", `${problem}: create it again with the standby's spec.replicaOf`);
  }
  const { name, uid } = object.metadata;
  const time = timeMs === undefined ? undefined : new Date(timeMs).toISOString();
  const promote = { backup, time, expiries: expiries && EXPIRY_MODE_NAMES[expiries], acceptLoss: acceptsLoss };
  // Use a JSON patch, because a merge patch would keep the fields of an earlier promotion request.
  const patch = [
    { op: "test", path: "/metadata/uid", value: uid },
    { op: "add", path: "/spec/replicaOf/promote", value: promote },
  ];
  await link.kubectl.run(["patch", "pikatables.pika.io", name, "--type=json", `--patch=${JSON.stringify(patch)}`]);
}
