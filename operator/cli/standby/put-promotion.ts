/**
 * Requests a promotion directly from the managers, which store the request with the table.
 * The request therefore survives a restart of `pika up`, and later manifests do not undo it (standby-declaration.ts).
 */

import { OperatingError } from "../../../node/base/errors.ts";
import type { PutTableRequest, TableReply } from "../../../node/meta/api/manager-api.ts";
import type { Promotion } from "../../../node/meta/api/standby-api.ts";
import { type StepDeps, untilAnswered } from "../steps/at-epoch.ts";

interface TableSource {
  table(name: string): Promise<Pick<TableReply, "owner" | "generation" | "spec" | "heldQuota">>;
  putTable(name: string, request: PutTableRequest): Promise<unknown>;
}

/** Matches a Kubernetes UID. If the operator manages a table, the table's `owner` is the UID of its PikaTable. */
const KUBERNETES_UID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/**
 * Sets `replicaOf.promote` in the table's spec at the managers.
 * @throws OperatingError if the operator manages the table, or if the managers refuse the change.
 */
export async function putPromotion(
  managers: TableSource,
  { table, promotion }: { readonly table: string; readonly promotion: Promotion },
  deps: StepDeps,
): Promise<void> {
  const put = async (): Promise<void> => {
    const { owner, generation, spec, heldQuota } = await managers.table(table);
    if (KUBERNETES_UID.test(owner)) {
      const text = `table ${table} belongs to a PikaTable: run \`kubectl pika promote ${table}\`, or set its spec.replicaOf.promote`;
      throw new OperatingError("OtherOwner", text);
    }
    if (spec.replicaOf === undefined) {
      const text = `the managers have lost spec.replicaOf of table ${table}: apply its manifest first`;
      throw new OperatingError("NotSupported", text);
    }
    const replicaOf = { ...spec.replicaOf, promote: promotion };
    await managers.putTable(table, { owner, generation, spec: { ...spec, replicaOf }, heldQuota });
  };
  // Retry if a `pika apply` changes the generation between the read and the write.
  await untilAnswered(deps, put, "GenerationTooOld");
}
