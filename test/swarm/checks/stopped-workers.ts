/**
 * Checks that a worker that disconnects during a blocking pop takes no job with it. On a healthy cluster, a job that is pushed
 * just after the disconnect must stay in its queue.
 */

import type { RespClient } from "../../support/clients/resp-client.ts";
import { keepsJob, QUEUE_KINDS } from "../../support/clients/stopping-workers.ts";
import { logIn } from "../clients/connection-kinds.ts";
import { clientPortOf } from "../cluster/ports.ts";
import type { Scene } from "../faults/fault.ts";
import { clusterSettings, tableSettings } from "../plan/setup.ts";

/**
 * The queue's key. Like the target key of BLMOVE, which begins with `{`, it sorts after all split keys, so both keys are
 * in the same range.
 */
const QUEUE = "worker-queue";

/** Disconnects a worker at each node while it waits in a randomly chosen blocking pop. Returns a message for each lost job. */
export async function stopWorkers({ cluster, step, dice, expect }: Scene): Promise<string[]> {
  const table = tableSettings(cluster.setup, step.table);
  const { nodeCount } = clusterSettings(cluster.setup);
  const losses: string[] = [];
  // Skip a table that redirects, because its nodes never forward a pop to another node.
  if (table.isRedirecting) return losses;
  for (let node = 0; node < nodeCount; node++) {
    const [kind, producerNode] = [dice.pick(QUEUE_KINDS), dice.nextBelow(nodeCount)];
    await expect("queue for a worker that stops", async () => {
      const opened: RespClient[] = [];
      const open = async (at: number): Promise<RespClient> => {
        const connection = await logIn(clientPortOf(at), { table, database: 0, kinds: [] });
        opened.push(connection);
        return connection;
      };
      try {
        const clients = { worker: await open(node), neighbour: await open(node), producer: await open(producerNode) };
        if (!(await keepsJob(clients, kind, QUEUE)))
          losses.push(`a closed worker in ${kind.pop} at node ${node} took a job from node ${producerNode}`);
        return [];
      } finally {
        for (const connection of opened) connection.close();
      }
    });
  }
  return losses;
}
