/** Faults of processes, machines and the network. */

import { join } from "node:path";
import {
  canLoseWrites,
  hasSpareReplica,
  INTERRUPTED,
  needsManagedFailover,
  UNDISTURBED,
  whenAllLosePower,
  whenNodeFails,
  whenNodeLosesPower,
  whenNodeStops,
} from "../checks/promises.ts";
import { EXPIRY_MS } from "../clients/workload.ts";
import { numberOf } from "../cluster/ports.ts";
import {
  allTableSettings,
  applyEdit,
  clusterSettings,
  nodeName,
  type TableSettings,
  tableSettings,
} from "../plan/setup.ts";
import type { Fault, Scene } from "./fault.ts";

/** Converts a process name such as `node-1` to the node's name in the cluster, such as `swarm-nodes-1`. */
export function memberOf(node: string): string {
  return nodeName(numberOf(node));
}

export async function kill({ cluster, hit }: Scene, ...processes: readonly string[]): Promise<void> {
  hit(...processes);
  await cluster.end(processes, "SIGKILL");
}

async function cutPower(scene: Scene, nodes: readonly string[]): Promise<void> {
  const { cluster, dice } = scene;
  await kill(scene, ...nodes);
  for (const node of nodes.filter((name) => cluster.nodes.includes(name))) {
    const droppedBytes = cluster.machine(node).losePower(join(cluster.disk(node).path, "binlog"), dice);
    scene.note(`${node} loses ${droppedBytes} unsynced bytes`);
  }
}

async function evictLeaders({ cluster, victim, expect }: Scene): Promise<void> {
  await expect("hand-over", async () => {
    const { pending } = await cluster.manager.handOver(memberOf(victim), { isRelieved: true });
    return pending === 0 ? [] : [`${victim} still has ${pending} slots to hand over`];
  });
}

async function allowLeaders({ cluster, victim }: Scene): Promise<void> {
  await cluster.manager.handOver(memberOf(victim), { isRelieved: false });
}

async function setDraining({ cluster: { manager }, victim, expect }: Scene, isDraining: boolean): Promise<void> {
  await expect("drain", async () => {
    await manager.drain(memberOf(victim), {
      expectedEpoch: (await manager.status()).epoch,
      isDraining,
      owner: "swarm",
    });
    return [];
  });
}

const hasThreeVoters = ({ isConsistent, replicas }: TableSettings) => isConsistent && replicas === 3;

/**
 * Abandons the two dead nodes by setting `replicas: 1` on each consistent table that has lost its majority. The change lasts
 * until the regular manifests are applied again.
 */
async function shrinkToSurvivor({ cluster, expect, note }: Scene): Promise<void> {
  const { setup } = cluster;
  const tables = Object.keys(setup.tables).filter((table) => hasThreeVoters(tableSettings(setup, table)));
  const edits = tables.flatMap((table) => [
    { table, path: "replicas", value: 1 },
    { table, path: "minInSyncReplicas" },
  ]);
  note(`the survivor becomes the only replica of ${tables.join(" and ")}`);
  // `pika apply --wait` cannot succeed while nodes are down, so poll the topology instead of awaiting the command.
  void cluster.apply(edits.reduce(applyEdit, setup), { isTemporary: true });
  await expect("removal of the dead replicas", async () => {
    const holders = await cluster.findHolders();
    const nodesOf = (table: string) => holders.get(tableSettings(setup, table).name)?.all ?? [];
    return tables.flatMap((table) => (nodesOf(table).length === 1 ? [] : `${table} is on ${nodesOf(table)}`));
  });
}

export const PROCESS_FAULTS = {
  kill: { overlapsEdits: true, promise: whenNodeFails, begin: (scene) => kill(scene, scene.victim) },
  crash: {
    overlapsEdits: true,
    promise: whenNodeFails,
    begin: (scene) => kill(scene, scene.victim).then(() => scene.cluster.switchOn([scene.victim])),
  },
  stop: {
    overlapsEdits: true,
    promise: whenNodeStops,
    begin({ cluster, victim, hit }) {
      hit(victim);
      return cluster.end([victim], "SIGTERM");
    },
  },
  pause: {
    overlapsEdits: true,
    promise: whenNodeFails,
    begin({ cluster, victim, hit }) {
      hit(victim);
      cluster.pause(victim);
    },
  },
  cut: {
    overlapsEdits: true,
    promise: whenNodeFails,
    begin({ cluster: { firewall, managers }, victim, others, hit, dice, note }) {
      hit(victim);
      const rest = [...others, ...managers];
      const cuts = {
        "both ways": () => firewall.cut([victim], rest),
        "from its peers": () => firewall.cut([victim], others),
        "as a sender to its peers": () => firewall.cutOneWay([victim], others),
        "as a receiver": () => firewall.cutOneWay(rest, [victim]),
        "as a sender": () => firewall.cutOneWay([victim], rest),
      };
      const [how, cut] = dice.pick(Object.entries(cuts));
      note(`${victim} is cut off ${how}`);
      cut();
    },
  },
  "hand-over": { overlapsEdits: true, promise: () => UNDISTURBED, begin: evictLeaders, end: allowLeaders },
  /** Drains the victim for the length of the step. Its replicas move away if other nodes have room for them. */
  drain: {
    overlapsEdits: true,
    promise: () => UNDISTURBED,
    begin: (scene) => setDraining(scene, true),
    end: (scene) => setDraining(scene, false),
  },
  /**
   * Kills a node while the main threads of all other nodes are blocked. A leader sends each write to its followers before it
   * replies, and the few writes of this fault fit into the socket buffers. No table may therefore lose one of them.
   */
  "stall-and-kill": {
    needsCalm: true,
    prefers: canLoseWrites,
    promise: whenNodeFails,
    async begin(scene) {
      const { cluster, load, dice, others } = scene;
      load.pauseBulk();
      await scene.expect("reply", () => load.listBusy());
      const write = await load.addWritersAt(numberOf(scene.victim));
      await scene.wait(1000);
      await scene.expect("rest", () => cluster.listUnrest());
      const leadMs = dice.between(250, 400);
      const earlierCount = load.operations.length;
      for (const node of others) cluster.machine(node).block(leadMs + 600);
      await scene.wait(leadMs / 4);
      write();
      await scene.wait((3 * leadMs) / 4);
      for (const { kind, value } of load.operations.slice(earlierCount))
        if (kind === "write") scene.replicated.add(value);
      await kill(scene, scene.victim);
      scene.note(`${scene.replicated.size} writes ended during the stall`);
      load.resume();
    },
  },
  "kill-two": {
    overlapsErrands: true,
    prefers: needsManagedFailover,
    promise: (situation) => ({ ...whenNodeFails({ ...situation, isOnVictim: true }), mustServe: false }),
    async begin(scene) {
      await kill(scene, scene.victim);
      await scene.wait(scene.step.delayMs);
      await kill(scene, ...scene.others.slice(0, 1));
    },
  },
  /** Cuts the link between two nodes. Both still reach all other processes, so the slots of either node may fail over. */
  "cut-link": {
    promise: (situation) => whenNodeFails({ ...situation, isOnVictim: true }),
    begin({ cluster, victim, others: [other = ""], hit }) {
      hit(victim, other);
      cluster.firewall.cut([victim], [other]);
    },
  },
  "power-cut": { overlapsEdits: true, promise: whenNodeLosesPower, begin: (scene) => cutPower(scene, [scene.victim]) },
  "power-cut-all": {
    overlapsErrands: true,
    promise: whenAllLosePower,
    begin: (scene) => cutPower(scene, [...scene.cluster.nodes, ...scene.cluster.control]),
  },
  /** Blocks the victim's main thread, as one long command would, but for a time that is independent of the machine's speed. */
  block: {
    promise: () => UNDISTURBED,
    async begin({ cluster, victim, dice, wait, note }) {
      const lengthMs = dice.pick([2400, 4000, 6000, 8000]);
      note(`${victim} is blocked for ${lengthMs} ms`);
      cluster.machine(victim).block(lengthMs);
      await wait(lengthMs);
    },
  },
  /**
   * Moves the leaders off the victim and then makes its clock jump by an hour. Once `pika status` reports the wrong clock, the
   * test lifts the leader eviction. The managers must still not make the node a leader.
   */
  clock: {
    promise: ({ table, isOnVictim }) => ({ ...UNDISTURBED, mayExpire: isOnVictim && table.replicas === 1 }),
    async begin(scene) {
      const { cluster, victim, dice } = scene;
      await evictLeaders(scene);
      const clockOffsetMs = dice.pick([2 * EXPIRY_MS, 2 * EXPIRY_MS, -2 * EXPIRY_MS]);
      scene.note(`the clock of ${victim} steps by ${clockOffsetMs / 60_000} minutes`);
      cluster.machine(victim).set({ clockOffsetMs });
      await scene.expect("diagnosis", async () => {
        await scene.wait(2000);
        const lines = (await cluster.pika("status")).stdout.split("\n");
        const isNamed = lines.some((line) => line.includes(memberOf(victim)) && line.includes("clock"));
        return isNamed ? [] : [`the status does not name the clock of ${victim}`];
      });
      await allowLeaders(scene);
      await scene.wait(3000);
    },
  },
  /**
   * All nodes' clocks jump 30 s ahead together, so no node can tell that its clock is wrong. The slots' own time remains ahead
   * for a minute after the fault.
   */
  "all-clocks": {
    promise: () => UNDISTURBED,
    begin({ cluster }) {
      for (const node of cluster.nodes) cluster.machine(node).set({ clockOffsetMs: 30_000 });
    },
  },
  /** Stops the cluster with `pika down`, and starts it again with `pika up` while the victim's machine stays off. */
  "stop-all": {
    hidesOutcomes: "all",
    prefers: (table) => !table.isConsistent && hasSpareReplica(table),
    promise: ({ cluster, table, isOnVictim }) => {
      return {
        ...INTERRUPTED,
        mustServe: !isOnVictim || (hasSpareReplica(table) && (table.isConsistent || !cluster.isManual)),
      };
    },
    async begin({ cluster, victim, hit }) {
      await cluster.down();
      hit(victim);
      cluster.machine(victim).set({ isOff: true });
      cluster.up();
    },
  },
  /**
   * Kills two of three nodes while they have writes that the third lacks. The test then runs `pika failover --accept-data-loss`,
   * and finally lets the two nodes return.
   */
  "accept-loss": {
    isPossible: (setup) => clusterSettings(setup).nodeCount === 3 && allTableSettings(setup).some(hasThreeVoters),
    prefers: hasThreeVoters,
    promise: () => ({ ...INTERRUPTED, loss: "saved" }),
    async begin(scene) {
      const { cluster, victim, others } = scene;
      const [survivor = "", second = ""] = others;
      cluster.firewall.cut([survivor], [victim, second]);
      await scene.wait(1500);
      await kill(scene, victim, second);
      cluster.firewall.heal();
      await scene.wait(3000);
      for (const node of [victim, second]) {
        const { code } = await cluster.pika("failover", memberOf(node), "--accept-data-loss");
        scene.note(`pika failover ${memberOf(node)} --accept-data-loss exits with ${code}`);
      }
      if (scene.dice.chance(0.75)) await shrinkToSurvivor(scene);
    },
    async end({ cluster, expect }) {
      await expect("healing", () => cluster.listUnrest());
      await expect("apply", async () => {
        const { code, stderr } = await cluster.apply(cluster.setup);
        return code === 0 ? [] : [stderr];
      });
    },
  },
} as const satisfies Record<string, Fault>;
