/** Splits the nodes that a local cluster restarts for a change into batches, as the operator does (`update.maxUnavailable`). */

import { OperatingError } from "../../../node/base/errors.ts";
import type { ManagerClient } from "../../manager/api/client.ts";
import type { LocalNode } from "./plan.ts";

/**
 * The first node goes alone, so that a bad change costs one node. The manager chooses each later batch only when the caller asks for
 * it, which it does once the cluster is ready again. A node goes alone if the manager cannot answer.
 */
export async function* listBatches(
  due: readonly LocalNode[],
  maxUnavailable: number,
  manager: Pick<ManagerClient, "restartBatch">,
): AsyncGenerator<readonly LocalNode[]> {
  let left = due;
  for (let first = left[0]; first !== undefined; first = left[0]) {
    const candidates = left.slice(1).map(({ name }) => name);
    const isAlone = left === due || maxUnavailable === 1 || candidates.length === 0;
    const reply = isAlone
      ? undefined
      : await manager.restartBatch(first.name, { candidates, maxUnavailable }).catch(ignore);
    const batch = left.filter((node) => node === first || reply?.nodes.includes(node.name));
    left = left.filter((node) => !batch.includes(node));
    yield batch;
  }
}

function ignore(error: unknown): undefined {
  if (!(error instanceof OperatingError)) throw error;
}
