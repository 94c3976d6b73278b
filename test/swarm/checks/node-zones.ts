/** Checks that each node's INFO reports the zone that `nodes.zones` assigns to it, and no zone if that field is unset. */

import { logIn } from "../clients/connection-kinds.ts";
import { clientPortOf } from "../cluster/ports.ts";
import { allTableSettings, clusterSettings, ZONES } from "../plan/setup.ts";
import type { Ground } from "./final-checks.ts";

export async function checkNodeZones({ cluster, verdict }: Ground): Promise<void> {
  const [table] = allTableSettings(cluster.setup);
  if (table === undefined) return;
  const { nodeCount, hasZones } = clusterSettings(cluster.setup);
  for (let node = 0; node < nodeCount; node++) {
    const wanted = hasZones ? ZONES[node % ZONES.length] : undefined;
    await verdict.expect("zone", async () => {
      const connection = await logIn(clientPortOf(node), { table, database: 0, kinds: [] });
      const info = await connection.ask("INFO", "server").finally(() => connection.close());
      const zone = /^availability_zone:(.*)/m.exec(String(info))?.[1];
      return zone === wanted ? [] : [`node-${node} reports the zone ${zone}, and not ${wanted}`];
    });
  }
}
