/** One node gets a slow link, a slow or stalled disk, or too little CPU. It keeps running, and the managers still reach it. */

import type { LinkLimits } from "../../support/cloud/wire.ts";
import { UNDISTURBED, whenNodeStruggles } from "../checks/promises.ts";
import type { Fault, Scene } from "./fault.ts";

/**
 * How long a limit is held, in addition to the step's `lengthMs`. This exceeds the failure detection time and the loss window.
 */
const HOLD_MS = 7000;
/** How long a disk stalls. This is long enough for the node's slots to get other leaders. */
const STALL_MS = 10_000;

const end = ({ cluster }: Scene) => cluster.limits.lift();

async function limitLink(scene: Scene, limits: LinkLimits): Promise<void> {
  const { cluster, victim } = scene;
  const countBytes = await cluster.limits.limitLink(cluster.firewall.peerTrafficOf(victim, scene.others), limits);
  await scene.wait(HOLD_MS);
  scene.note(`the link of ${victim} has ${JSON.stringify(limits)}, and has carried ${countBytes()} bytes`);
  if (countBytes() === 0) scene.fail("test", `no packet has crossed the link of ${victim}`);
}

export const CLOUD_FAULTS = {
  /** Adds the network latency of another zone, or of a nearby region, between the victim and its peers. */
  "distant-link": {
    promise: () => UNDISTURBED,
    begin: (scene) => limitLink(scene, { delayMs: scene.dice.pick([2, 2, 10]) }),
    end,
  },
  "narrow-link": {
    promise: whenNodeStruggles,
    begin(scene) {
      scene.hit(scene.victim);
      return limitLink(scene, { delayMs: 2, megabitsPerSecond: scene.dice.pick([2, 10]) });
    },
    end,
  },
  "lossy-link": {
    promise: whenNodeStruggles,
    begin(scene) {
      scene.hit(scene.victim);
      return limitLink(scene, { delayMs: 2, lossPercent: scene.dice.pick([2, 20]) });
    },
    end,
  },
  /** Slows down the victim's volume, and drops its files from the page cache. Otherwise all nodes of such a seed run on gp3. */
  "slow-volume": {
    needs: "volumes",
    promise: whenNodeStruggles,
    async begin({ cluster, victim, dice, hit, note, wait }) {
      const kind = dice.pick(["small", "degraded"] as const);
      hit(victim);
      note(`the volume of ${victim} is ${kind}`);
      await cluster.limits.limitVolume(victim, kind);
      await wait(HOLD_MS);
    },
    end,
  },
  /**
   * Stalls the victim's disk calls once or twice. After a second stall, the node counts as unfit to lead for ten minutes, so the
   * later steps also test their guarantees with an unfit node in the cluster.
   */
  "stalled-disk": {
    promise: whenNodeStruggles,
    async begin({ cluster, victim, dice, hit, note, wait }) {
      const holdsReads = dice.chance(0.5);
      hit(victim);
      const stall = async () => {
        note(`the ${holdsReads ? "syncs and reads" : "syncs"} of ${victim} stall`);
        await cluster.limits.stallDisk(cluster.pidOf(victim), { holdsReads });
        await wait(STALL_MS);
      };
      await stall();
      if (dice.chance(0.5)) return;
      await cluster.limits.lift();
      await wait(2000);
      await stall();
    },
    end,
  },
  "low-cpu": {
    needs: "cpuGroups",
    promise: whenNodeStruggles,
    async begin({ cluster, victim, dice, hit, note, wait }) {
      const millicores = dice.pick([50, 100]);
      hit(victim);
      note(`${victim} has ${millicores}m of CPU`);
      cluster.limits.limitCpu({ node: victim, pid: cluster.pidOf(victim) }, millicores);
      await wait(HOLD_MS);
    },
    end,
  },
} as const satisfies Record<string, Fault>;
