/**
 * Checks that, without a fault, the leaders stop changing while the clients run, and that each node reports load only for the
 * slots that it leads. A `LoadSpread` event is a violation, because balancing by load needs a busy thread and five minutes
 * without a fault, which no seed has.
 */

import { SystemClock } from "../../../node/base/clock.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import type { Scene } from "../faults/fault.ts";
import { allTableSettings } from "../plan/setup.ts";
import { findLoadProblems } from "./leader-loads.ts";

const clock = new SystemClock();
/** How long the leaders must stay unchanged. A restarted node gets leaders back after 10 s, and a load report can be 10 s old. */
const REST_MS = 12_000;

function listLeaders({ tables, assignments }: Topology) {
  return [...tables.values()].flatMap(({ id, name }) =>
    (assignments.get(id) ?? []).map(({ leader, replicas }, slot) => ({ id, name, slot, node: replicas[leader]?.node })),
  );
}

export async function checkLeadersAtRest({ cluster, expect, fail, wait }: Scene): Promise<void> {
  const { manager } = cluster;
  let leaders = listLeaders(await manager.topology());
  let changedMs = clock.monotonicMs();
  const changes: string[] = [];
  const isAtRest = await expect("rest of the leaders", async () => {
    await wait(500);
    const before = leaders;
    leaders = listLeaders(await manager.topology());
    const changed = leaders.filter(({ node }, index) => node !== before[index]?.node);
    changes.push(...changed.map(({ name, slot }) => `${name}/${slot}`));
    if (changed.length > 0) changedMs = clock.monotonicMs();
    return clock.monotonicMs() - changedMs >= REST_MS ? [] : [`the leaders of ${changes.join(", ")} have changed`];
  });
  if (!isAtRest) return;
  const together = allTableSettings(cluster.setup).flatMap(({ name, isTogether }) => (isTogether ? name : []));
  // Ask the manager about the extra tables, because a standby inherits `leaders` from its source when it is created.
  for (const name of Object.keys(cluster.otherTables))
    if ((await manager.table(name)).spec.leaders === "Together") together.push(name);
  await expect("load of the leaders", async () => {
    const units = listLeaders(await manager.topology()).filter((one) => one.slot === 0 || !together.includes(one.name));
    const nodes = (await manager.nodes()).filter(({ state }) => state !== "retired");
    const problems = nodes.flatMap(({ id, name, load }) => {
      const own = units.filter(({ node }) => node === id).map((unit) => `${unit.id}/${unit.slot}`);
      return findLoadProblems(name, load?.thread?.led, new Set(own));
    });
    const hasLoad = nodes.some(({ load }) => load?.thread?.led?.slots.length);
    return hasLoad ? problems : ["no node reports a slot with load, although clients run"];
  });
  for (const { kind, text } of (await manager.events()).events) if (kind === "LoadSpread") fail("spread by load", text);
}
