/** The faults of ../faults.ts, adapted to a consistent table, and further faults that only a consistent table must survive. */

import { allowUncommitted, FAULTS } from "../faults.ts";
import type { Machine } from "../machine.ts";
import { snapshotVolume } from "../volume-snapshot.ts";
import type { StallCause } from "../world.ts";
import type { ConsistentCluster } from "./cluster.ts";

type Fault = (cluster: ConsistentCluster, machine: Machine, durationMs: number) => void | Promise<void>;

/** Delays `fault` until just after a client has received a successful reply, or for at most 300 ms. */
function atReply(fault: Fault): Fault {
  return async (cluster, machine, durationMs) => {
    const before = cluster.users.lastSuccess;
    await cluster.world.pass(300, () => cluster.users.lastSuccess !== before);
    await fault(cluster, machine, durationMs);
  };
}

/** Sends a few commands right before `fault`, so that it hits the machine while entries are uncommitted. */
function amidWrites(fault: Fault): Fault {
  return async (cluster, machine, durationMs) => {
    const { world, users, shape } = cluster;
    for (let count = 0; count < 3; count++) {
      const node = cluster.serving.find((one) => one.machine === machine);
      if (node)
        users[world.pick(["write", "transact", "pipeline", "copy", "read"] as const)](
          node,
          world.random.nextBelow(shape.slots),
        );
      await world.pass(world.random.nextFloat() * 2);
    }
    await fault(cluster, machine, durationMs);
  };
}

function standStill(isSuspended: boolean): Fault {
  return amidWrites((cluster, { node }, durationMs) => {
    node?.process.pause(isSuspended);
    cluster.repairAfter(durationMs, () => node?.process.resume());
  });
}

/** Returns a fault that blocks a node's thread. The node's liveness probe still answers, and reports the stall. */
function stall(cause: StallCause): Fault {
  return amidWrites((cluster, { node }, durationMs) => {
    node?.process.block(cause);
    cluster.repairAfter(durationMs, () => node?.process.resume());
  });
}

/**
 * Returns a fault that replaces a node's volume with an older copy.
 * @param isDeclared whether the node is started with its volume marked as restored, as the manual requires.
 */
function restore(isDeclared: boolean): Fault {
  return async (cluster, machine, durationMs) => {
    const { world } = cluster;
    if (cluster.hasLostDisk || !machine.node?.takesClients || machine.node.isStopping) return;
    cluster.hasLostDisk = true;
    const restoreVolume = await snapshotVolume(machine);
    // Sometimes force an election after the snapshot. The node then casts a vote that its restored volume does not contain.
    if (world.pick([true, false])) await FAULTS.kill(cluster, cluster.electedOf(0) ?? machine, 300);
    await world.pass(world.pick([300, 2000]));
    await FAULTS.powerCut(cluster, machine, durationMs);
    world.note(`${machine.host} gets its old volume`);
    restoreVolume(isDeclared);
  };
}

export const CONSISTENT_FAULTS = {
  ...FAULTS,
  kill: amidWrites(FAULTS.kill),
  killAtReply: atReply(FAULTS.kill),
  powerCut: amidWrites(FAULTS.powerCut),
  /** All machines lose their power at once. */
  blackout: atReply((cluster, _, durationMs) => {
    for (const machine of cluster.machines)
      FAULTS.powerCut(cluster, machine, 1 + cluster.world.random.nextBelow(durationMs));
  }),
  pause: standStill(false),
  suspend: standStill(true),
  block: stall("command"),
  stalledSync: stall("sync"),
  isolate: amidWrites(FAULTS.isolate),
  cutFromPeers: amidWrites(FAULTS.cutFromPeers),
  /** Cuts the links between the machine and some of its peers in one direction only, either outgoing or incoming. */
  oneWayCut: (cluster, { host }, durationMs) => {
    const { world, network } = cluster;
    const isMute = world.pick([true, false]);
    for (const other of cluster.machines.filter((one) => one.host !== host && world.pick([true, true, false])))
      cluster.repairAfter(durationMs, isMute ? network.cut(host, other.host) : network.cut(other.host, host));
  },
  clockJump: (cluster, machine) => {
    cluster.users.hasClockJumped = true;
    FAULTS.clockJump(cluster, machine);
  },
  /** Runs SAVE on the node while it has uncommitted entries. */
  save: amidWrites((_, { node }) =>
    node?.process.soon(
      () => void (node.takesClients && !node.isStopping && node.plane?.save().catch(allowUncommitted)),
    ),
  ),
  lostDisk: (cluster, machine, durationMs) => {
    if (cluster.hasLostDisk) return;
    cluster.hasLostDisk = true;
    FAULTS.lostDisk(cluster, machine, durationMs);
  },
  restore: restore(true),
  restoreUndeclared: restore(false),
  changeReplicas: (cluster) => cluster.putTable(Math.min(cluster.machines.length, cluster.world.pick([3, 3, 4, 5]))),
} satisfies Record<string, Fault>;
