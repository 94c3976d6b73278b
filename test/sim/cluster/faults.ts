/** The faults that the simulation injects into a cluster. Each lasting fault schedules its own repair. */

import { every } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { GRANT_MS, isBarred } from "../../../node/meta/lease-rules.ts";
import type { Cluster } from "./cluster.ts";
import { Machine } from "./machine.ts";
import { MANAGER_HOSTS } from "./managers.ts";

type Fault = (cluster: Cluster, machine: Machine, durationMs: number) => void | Promise<void>;

function hostsOf({ machines }: Cluster): string[] {
  return [...machines.map(({ host }) => host), ...MANAGER_HOSTS];
}

function separate(cluster: Cluster, [some, others]: [string[], string[]], durationMs: number): void {
  for (const one of some) {
    for (const other of others.filter((host) => !some.includes(host))) {
      cluster.repairAfter(durationMs, cluster.network.cut(one, other));
      cluster.repairAfter(durationMs, cluster.network.cut(other, one));
    }
  }
}

/**
 * Ignores the refusal of a flush whose writes stay unconfirmed, as at a leader that is cut off, or do not reach the log.
 * Rethrows any other error.
 */
export function allowUncommitted(error: unknown): void {
  if (!(error instanceof OperatingError && ["NotCommitted", "LogRefused"].includes(error.code))) throw error;
}

function startAfter(cluster: Cluster, { host }: Machine, durationMs: number): void {
  cluster.repairAfter(durationMs, () => cluster.machines.find((machine) => machine.host === host)?.start());
}

function kill(cluster: Cluster, machine: Machine, durationMs: number): void {
  machine.crash("kill");
  startAfter(cluster, machine, durationMs);
}

/** Returns a fault that pauses a node's process right after it has executed a command, often in the middle of a turn. */
function standStill(isSuspended: boolean): Fault {
  return async (cluster, { node }, durationMs) => {
    await cluster.world.pass(100, () => cluster.clients.commands.at(-1)?.executed?.machine.node === node);
    node?.process.pause(isSuspended);
    cluster.repairAfter(durationMs, () => node?.process.resume());
  };
}

/** Returns a fault that switches a setting on, and switches it off again after the fault's duration. */
function setting(set: (cluster: Cluster, machine: Machine, isOn: boolean) => unknown): Fault {
  return (cluster, machine, durationMs) => {
    set(cluster, machine, true);
    cluster.repairAfter(durationMs, () => set(cluster, machine, false));
  };
}

/**
 * Sends a command every 2 ms for 100 ms. A slot is fenced for only milliseconds, so the normal load would rarely hit the fence.
 */
function burst(cluster: Cluster): void {
  const timer = every(cluster.world.clock, 2, () => cluster.sendCommand());
  cluster.repairAfter(100, () => timer.cancel());
}

export const FAULTS = {
  kill,
  killAtReply: async (cluster, _, durationMs) => {
    const { clients, world } = cluster;
    const before = clients.lastAcknowledged;
    await world.pass(300, () => clients.lastAcknowledged !== before);
    const machine = clients.lastAcknowledged?.executed?.machine;
    if (machine?.node) kill(cluster, machine, durationMs);
  },
  powerCut: (cluster, machine, durationMs) => {
    machine.crash({ powerCutSeed: cluster.world.random.nextUint32() });
    if (cluster.shape.fsync === "no") cluster.forgotten.push({ machine, atMs: cluster.world.nowMs });
    startAfter(cluster, machine, durationMs);
  },
  lostDisk: (cluster, machine, durationMs) => {
    const { machines, forgotten, world } = cluster;
    if (forgotten.some((one) => !machines.includes(one.machine))) return;
    kill(cluster, machine, durationMs);
    forgotten.push({ machine, atMs: world.nowMs });
    machines[machines.indexOf(machine)] = new Machine(cluster, machine.host);
  },
  stop: (cluster, machine, durationMs) => {
    const { node } = machine;
    if (!node?.takesClients || node.isStopping) return;
    node.isStopping = true;
    node.process.soon(() => void node.stop().then(() => startAfter(cluster, machine, durationMs)));
    burst(cluster);
  },
  pause: standStill(false),
  suspend: standStill(true),
  clockJump: ({ world }, { node }) => {
    if (node?.process.isRunning) node.process.wallOffsetMs += world.pick([-60_000, -500, 500, 60_000]);
  },
  slowDisk: setting((_, machine, isOn) => Object.assign(machine, { maxDiskMs: isOn ? 1000 : 5 })),
  dropLog: (_, machine) =>
    machine.node?.process.soon(async () => {
      if (!machine.node?.takesClients || machine.node.isStopping) return;
      await machine.data.dropLog().catch(allowUncommitted);
    }),
  isolate: (cluster, { host }, durationMs) => separate(cluster, [[host], hostsOf(cluster)], durationMs),
  cutFromPeers: (cluster, { host }, durationMs) =>
    separate(cluster, [[host], cluster.machines.map((one) => one.host)], durationMs),
  cutFromManagers: (cluster, { host }, durationMs) => separate(cluster, [[host], MANAGER_HOSTS], durationMs),
  partition: (cluster, { host }, durationMs) =>
    separate(cluster, [[host, cluster.world.pick(hostsOf(cluster))], hostsOf(cluster)], durationMs),
  /** Cuts random links in one direction, one after the other, and repairs them in a different order. */
  swizzle: async (cluster, _, durationMs) => {
    const { world, network } = cluster;
    const hosts = hostsOf(cluster);
    for (const from of [...hosts, ...hosts]) {
      cluster.repairAfter(world.random.nextBelow(durationMs), network.cut(from, world.pick(hosts)));
      await world.pass(world.random.nextBelow(50));
    }
  },
  /**
   * Firewalls a node so that it looks dead and never learns that its lease is revoked, but still gets lease votes from one peer.
   * That peer restarts as soon as it has stored the revocation.
   */
  firewall: async (cluster, { host, id }, durationMs) => {
    const { world, network, machines } = cluster;
    const granter = world.pick(machines.filter((other) => other.host !== host));
    cluster.managers.unheard.add(host);
    cluster.repairAfter(durationMs, () => cluster.managers.unheard.delete(host));
    separate(cluster, [[host], machines.filter((other) => other !== granter).map((other) => other.host)], durationMs);
    await world.pass(GRANT_MS);
    network.walled.add(host);
    cluster.repairAfter(durationMs, () => network.walled.delete(host));
    for (const socket of network.sockets) if (socket.dialledHost === host) socket.reset();
    await world.pass(durationMs, () => isBarred(granter.kept?.leases, id));
    kill(cluster, granter, 1);
  },
  resetLinks: ({ network }, { host }) => {
    for (const socket of network.sockets) if (socket.owner.host === host) socket.reset();
  },
  badNetwork: setting(({ network }, _, isOn) =>
    Object.assign(network, { lossShare: isOn ? 0.1 : 0, maxDelayMs: isOn ? 80 : 2 }),
  ),
  lateRequests: setting(({ managers }, _, isOn) => Object.assign(managers, { lateShare: isOn ? 0.3 : 0 })),
  badStore: setting(({ world }, _, isOn) => Object.assign(world, { lossShare: isOn ? 0.1 : 0, isCalm: !isOn })),
  storeDown: setting(({ world }, _, isOn) => Object.assign(world, { lossShare: isOn ? 1 : 0 })),
  killManagers: (cluster, _, durationMs) => {
    const { managers } = cluster;
    for (const [host, manager] of managers.running) {
      manager.kill();
      managers.running.delete(host);
      cluster.repairAfter(durationMs, () => managers.start(host));
    }
  },
  stopManager: (cluster, _, durationMs) => {
    const { managers } = cluster;
    const host = managers.leadingHost;
    if (host === undefined) return;
    void managers.running.get(host)?.stop();
    managers.running.delete(host);
    cluster.repairAfter(durationMs, () => managers.start(host));
  },
  pauseManager: (cluster, _, durationMs) => {
    const { running, leadingHost = "" } = cluster.managers;
    const manager = running.get(leadingHost);
    manager?.pause();
    cluster.repairAfter(2 * durationMs, () => running.get(leadingHost) === manager && manager?.resume());
  },
  join: (cluster) => cluster.grow(Math.min(5, cluster.machines.length + 1)),
  changeReplicas: (cluster) =>
    cluster.putTable(
      Math.min(cluster.machines.length, cluster.world.pick([1, 2, 3]) + cluster.shape.minInSyncReplicas),
    ),
  drain: setting((cluster, { id }, isOn) => cluster.drain(id, isOn)),
  cancelMoves: setting(({ managers }, _, isOn) =>
    managers.order("POST", `/v1/moves/${isOn ? "cancel" : "rebalance"}`, {}),
  ),
  changeLeaders: (cluster) =>
    cluster.putTable(cluster.shape.replicas, cluster.world.pick(["Spread", "Together"] as const)),
  handOver: (cluster, { id }, durationMs) => {
    const order = (isRelieved: boolean) => cluster.managers.order("POST", `/v1/nodes/${id}/hand-over`, { isRelieved });
    order(true);
    cluster.repairAfter(durationMs, () => order(false));
    burst(cluster);
  },
  failOver: (cluster, { id }) => {
    const { world, managers, shape } = cluster;
    const what = world.pick([`nodes/${id}`, `tables/default/slots/${world.random.nextBelow(shape.slots)}`]);
    managers.order("POST", `/v1/${what}/failover`, {});
    burst(cluster);
  },
} satisfies Record<string, Fault>;
