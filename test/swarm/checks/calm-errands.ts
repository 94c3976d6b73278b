/**
 * Checks that every errand (heavy write) completes on a healthy cluster. A step cannot check that, because
 * its fault excuses errors.
 */

import { messageOf } from "../../../node/base/errors.ts";
import { logIn } from "../clients/connection-kinds.ts";
import { ERRANDS } from "../clients/errands.ts";
import { clientPortOf } from "../cluster/ports.ts";
import type { CalmErrands } from "../plan/errand-plan.ts";
import { tableSettings, withSpec } from "../plan/setup.ts";
import type { Ground } from "./final-checks.ts";

const TABLE = "errands";

/**
 * Runs each errand in a new table. A failed errand is prepared and sent again, because an overloaded machine can interrupt it.
 */
export async function checkCalmErrands(
  { cluster, verdict }: Ground,
  { spec, names, place, node }: CalmErrands,
): Promise<void> {
  verdict.stage = "errands";
  verdict.print("running each errand without a fault");
  await verdict.demand("apply", async () => {
    const { code, stderr } = await cluster.apply(withSpec(cluster.setup, TABLE, spec));
    return code === 0 ? [] : [stderr];
  });
  const login = { table: tableSettings(cluster.setup, TABLE), database: 0, kinds: [] };
  for (const name of names) {
    const errand = ERRANDS[name];
    const errors = new Set<string>();
    await verdict.demand(`completion of ${name}`, async () => {
      const connection = await logIn(clientPortOf(node), login);
      try {
        await connection.askAll([["FLUSHDB"], ...errand.prepare(place)]);
        await connection.ask(...errand.command(place));
        const state = await errand.inspect(connection, place);
        if (state !== "after") verdict.fail(name, `the command succeeded, and the table has: ${state}`);
        return [];
      } catch (error) {
        return [...errors.add(messageOf(error))];
      } finally {
        connection.close();
      }
    });
    verdict.print(`  ${name}: ${[...errors, "done"].join("; ")}`);
  }
}
