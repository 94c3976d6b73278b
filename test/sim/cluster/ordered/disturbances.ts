/** Faults and changes of the table's spec that are injected while `ModelClient` keeps sending commands. */

import { every } from "../../../../node/base/clock.ts";
import type { ModelClient } from "../../../support/ordered-model/model-client.ts";
import { FAULTS } from "../faults.ts";
import type { Machine } from "../machine.ts";
import type { OrderedCluster } from "./cluster.ts";

type FaultName = keyof typeof FAULTS;

/** A fault of this duration lasts long enough to cause a failover. */
export const LONG_MS = 4000;
/** Faults that lose no acknowledged write, even in an asynchronous table, as long as they do not overlap. */
const GENTLE_FAULTS: readonly FaultName[] = ["kill", "kill", "stop", "failOver", "handOver", "drain", "resetLinks"];
const HARSH_FAULTS: readonly FaultName[] = ["powerCut", "isolate"];
/** The first replica starts to build its ordered index within this time after the spec has changed. */
const BUILD_START_MS = 1200;

export function pickLeader(cluster: OrderedCluster): Machine {
  return cluster.leaderOf(cluster.world.pick(cluster.slots)) ?? cluster.world.pick(cluster.machines);
}

export class Disturbances {
  readonly #cluster: OrderedCluster;
  readonly #client: ModelClient;

  constructor(cluster: OrderedCluster, client: ModelClient) {
    this.#cluster = cluster;
    this.#client = client;
  }

  /** Starts a random disturbance. Like the other methods, returns the disturbance's approximate duration in ms. */
  any(): number {
    const cluster = this.#cluster;
    const { world, shape } = cluster;
    const machine = world.pick([pickLeader(cluster), pickLeader(cluster), world.pick(cluster.machines)]);
    if (shape.splitKeys === undefined && world.random.nextBelow(cluster.isOrdered ? 3 : 2) === 0)
      return this.switchIndex(
        world.pick([[machine], cluster.machines]),
        world.pick(["nothing", "switch", "kill", "drain"]),
      );
    const name = world.pick([...GENTLE_FAULTS, ...(shape.consistency === "Consistent" ? HARSH_FAULTS : [])]);
    const durationMs = name === "drain" ? LONG_MS : world.pick([20, 500, LONG_MS]);
    return this.fault(name, machine, { durationMs, dropsLogs: world.random.nextBelow(2) === 0 });
  }

  /**
   * Schedules a fault. With `dropsLogs`, the nodes also drop their old log, so that a returning or new replica needs a snapshot.
   */
  fault(
    name: FaultName,
    machine: Machine,
    { durationMs, dropsLogs }: { durationMs: number; dropsLogs: boolean },
  ): number {
    const { world, machines } = this.#cluster;
    this.#inflict(name, machine, { afterMs: 60 * world.random.nextFloat(), durationMs });
    for (const other of dropsLogs ? machines : [])
      this.#inflict("dropLog", other, { afterMs: name === "drain" ? 0 : 0.8 * durationMs, durationMs: 0 });
    return durationMs;
  }

  /** Toggles `orderedKeys`. While the index is being built or removed, `next` toggles it back, kills a node or drains one. */
  switchIndex(machines: readonly Machine[], next: "nothing" | "switch" | "kill" | "drain"): number {
    const cluster = this.#cluster;
    const { world } = cluster;
    const kill = (machine: Machine) =>
      this.#inflict("kill", machine, { afterMs: 0, durationMs: world.pick([20, 1000]) });
    this.#client.expectFaults({ changesSpec: true });
    cluster.faultsEndMs = world.nowMs + BUILD_START_MS + 100;
    world.clock.after(next === "drain" ? world.random.nextBelow(BUILD_START_MS) : 0, () => cluster.switchIndex());
    if (next === "drain") this.#inflict(next, world.pick(machines), { afterMs: 0, durationMs: 2000 });
    else if (next !== "nothing") whenBuilding(cluster, machines, next === "kill" ? kill : () => cluster.switchIndex());
    return BUILD_START_MS;
  }

  #inflict(name: FaultName, machine: Machine, { afterMs, durationMs }: { afterMs: number; durationMs: number }): void {
    const cluster = this.#cluster;
    const { world } = cluster;
    this.#client.expectFaults();
    cluster.faultsEndMs = Math.max(cluster.faultsEndMs, world.nowMs + afterMs + durationMs + 100);
    world.clock.after(afterMs, () => {
      world.note(`FAULT ${name} ${machine.host} for ${durationMs} ms`);
      world.count(`fault ${name}`);
      void FAULTS[name](cluster, machine, durationMs);
    });
  }
}

/** Calls `act` with the first machine that is building its ordered index, or with a random one after `BUILD_START_MS`. */
function whenBuilding({ world }: OrderedCluster, machines: readonly Machine[], act: (machine: Machine) => void): void {
  const untilMs = world.nowMs + BUILD_START_MS;
  const timer = every(world.clock, 3, () => {
    const building = machines.find(isBuilding);
    if (building === undefined && world.nowMs < untilMs) return;
    timer.cancel();
    if (building) world.count("builds interrupted");
    act(building ?? world.pick(machines));
  });
}

function isBuilding({ node }: Machine): boolean {
  const plane = node?.plane;
  return [...(plane?.replicas.all() ?? [])].some(({ table, slot }) => {
    const share = plane?.engine.slot(table, slot)?.indexedShare ?? 0;
    return share > 0 && share < 1;
  });
}
