/** Faults of the managers and of etcd, alone or together with nodes. */

import { ARCHIVER } from "../../../operator/cli/backup/backup-processes.ts";
import { INTERRUPTED, type Situation, UNDISTURBED, whenNodeFails } from "../checks/promises.ts";
import { clusterSettings, type Setup } from "../plan/setup.ts";
import type { Fault, Scene } from "./fault.ts";
import { kill } from "./process-faults.ts";

const hasEtcd = (setup: Setup) => clusterSettings(setup).hasEtcd;

/**
 * The guarantees when a manager fails together with a node. Any table may see errors, because only a consistent slot can
 * replace its leader or go on without a follower while no manager leads.
 */
const whenManagerFailsToo = (situation: Situation) => ({ ...whenNodeFails(situation), mayFail: true });

async function loseMachine({ cluster, victim, hit }: Scene, etcd: "leader" | "follower"): Promise<void> {
  const processes = [victim, await cluster.findLeadingManager(), await cluster.findEtcdMember(etcd)];
  hit(...processes);
  await cluster.loseMachine(processes);
}

export const CONTROL_FAULTS = {
  /** Kills the managers, etcd and the archiver. The nodes must keep serving without them. */
  "kill-control": { promise: () => UNDISTURBED, begin: (scene) => kill(scene, ...scene.cluster.control, ARCHIVER) },
  "kill-with-manager": {
    promise: (situation) => ({
      ...whenManagerFailsToo(situation),
      mustServe: situation.table.isConsistent && whenNodeFails(situation).mustServe,
    }),
    begin: (scene) => kill(scene, ...scene.cluster.control, scene.victim),
  },
  "pause-manager": {
    promise: () => UNDISTURBED,
    async begin({ cluster, hit, wait, step }) {
      const leader = await cluster.findLeadingManager();
      hit(leader);
      cluster.pause(leader);
      await wait(2 * step.delayMs);
    },
  },
  /** Cuts the victim off from the managers, so it does not learn of the hand-overs that they order in the meantime. */
  "cut-from-managers": {
    promise: () => INTERRUPTED,
    begin: ({ cluster, victim }) => cluster.firewall.cut([victim], cluster.managers),
  },
  /** Simulates the loss of a machine that hosts a node, the leading manager and an etcd follower. */
  "lose-machine": {
    isPossible: hasEtcd,
    promise: whenManagerFailsToo,
    begin: (scene) => loseMachine(scene, "follower"),
  },
  "lose-etcd-leader": {
    isPossible: hasEtcd,
    promise: whenManagerFailsToo,
    begin: (scene) => loseMachine(scene, "leader"),
  },
  /** Partitions the network: two nodes, the leading manager and etcd's leader can reach only each other. */
  split: {
    isPossible: hasEtcd,
    promise: (situation) => ({ ...whenNodeFails({ ...situation, isOnVictim: true }), mustServe: false }),
    async begin({ cluster, victim, others: [other = ""], hit, wait, step }) {
      const part = [victim, other, await cluster.findLeadingManager(), await cluster.findEtcdMember("leader")];
      hit(...part);
      cluster.cutOff(part);
      await wait(2 * step.delayMs);
    },
  },
} as const satisfies Record<string, Fault>;
