/**
 * The stories of consistent tables, from easy to hard: no faults, one kind of fault, targeted scenarios, and all faults at once.
 */

import { present } from "../../../../node/base/assert.ts";
import { ASYNCHRONOUS } from "../cluster.ts";
import { replacedNode } from "../node-replacement.ts";
import { slowFollower } from "../replay-backlogs.ts";
import { fullDisk, stalledDisk, wrongClock } from "../unfit-leaders.ts";
import type { SimulatedWorld } from "../world.ts";
import { acceptedLoss } from "./accepted-loss.ts";
import { longCommand, lostMajority, noMajority, noManagers, stalledLeader } from "./availability-stories.ts";
import type { ConsistentCluster, ConsistentShape } from "./cluster.ts";
import {
  deathAtPromise,
  expiry,
  hiddenLeader,
  slowSyncs,
  tornCopy,
  tornTails,
  tornTurns,
  unopenedTerm,
} from "./election-stories.ts";
import {
  changingModes,
  joiningWithoutLeader,
  modesAmidDeaths,
  threeModes,
  unsyncedLeaderLeaves,
} from "./mode-stories.ts";
import { type FaultName, finishUnnoticed, inflict, inflictSome, type Story, votersOfFirst } from "./story-steps.ts";
import { movesAmidFaults, onlyLearner, outdatedVoters, unawareVoters } from "./voter-stories.ts";

/** `STORY=consistent` lets the seed choose among all stories of this file. `STORY=consistent/kill` selects one. */
export const FAMILY = "consistent";
const NODE_FAULTS: readonly FaultName[] = ["kill", "killAtReply", "stop", "pause", "suspend", "clockJump", "slowDisk"];
const LINK_FAULTS: readonly FaultName[] = [
  "isolate",
  "cutFromPeers",
  "cutFromManagers",
  "oneWayCut",
  "partition",
  "swizzle",
  "resetLinks",
  "badNetwork",
];
const MANAGER_FAULTS: readonly FaultName[] = [
  "killManagers",
  "stopManager",
  "pauseManager",
  "lateRequests",
  "badStore",
  "storeDown",
];
const DISK_FAULTS: readonly FaultName[] = ["powerCut", "blackout", "save", "dropLog", "lostDisk", "restore"];
const CHANGES: readonly FaultName[] = ["handOver", "failOver", "drain", "join", "changeReplicas", "cancelMoves"];

function only(...kinds: FaultName[]): Story {
  return async (cluster) => {
    await inflictSome(cluster, kinds, 4);
    await cluster.finish();
  };
}

/** Returns a story in which an administrator requests two planned changes in a row. No client may get an error. */
function planned(...kinds: FaultName[]): Story {
  return async (cluster) => {
    for (let count = 0; count < 2; count++) {
      const name = cluster.world.pick(kinds);
      await inflict(cluster, name, { durationMs: name === "drain" ? 3000 : 200 });
      await cluster.world.pass(name === "drain" ? 3500 : 1000);
    }
    await finishUnnoticed(cluster);
  };
}

async function calm(cluster: ConsistentCluster): Promise<void> {
  await cluster.world.pass(2000);
  await finishUnnoticed(cluster);
}

/** Injects ten overlapping faults. Each storm draws from only a few kinds of fault, so that those kinds often coincide. */
async function storm(cluster: ConsistentCluster): Promise<void> {
  const { world } = cluster;
  const kinds = [NODE_FAULTS, LINK_FAULTS, LINK_FAULTS, MANAGER_FAULTS, DISK_FAULTS, DISK_FAULTS, CHANGES, CHANGES];
  cluster.network.splitsWrites = world.pick([true, false]);
  await inflictSome(
    cluster,
    kinds.map((some) => world.pick(some)),
    10,
  );
  await cluster.finish();
}

const STORIES: Readonly<Record<string, Story>> = {
  calm,
  kill: only("kill", "killAtReply"),
  powerCut: only("powerCut", "blackout"),
  hang: only("pause", "suspend"),
  cut: only("isolate", "cutFromPeers", "partition"),
  oneWayCut: only("oneWayCut", "swizzle"),
  badNetwork: only("badNetwork", "resetLinks"),
  clock: only("clockJump", "killAtReply"),
  flush: only("save", "dropLog", "slowDisk", "isolate"),
  stall: only("block", "stalledSync", "killAtReply", "oneWayCut"),
  longCommand,
  stalledLeader,
  noManagers,
  noMajority,
  expiry,
  wrongClock,
  fullDisk: (cluster) => {
    cluster.users.hasFullDisk = true;
    return fullDisk(cluster);
  },
  hiddenLeader,
  slowSyncs,
  slowFollower,
  stalledDisk,
  unopenedTerm,
  deathAtPromise,
  tornTails,
  tornTurns,
  tornCopy,
  handOver: planned("handOver", "failOver", "stop"),
  move: planned("drain", "join", "changeReplicas"),
  wipe: only("lostDisk"),
  restore: only("restore"),
  restoreUndeclared: only("restoreUndeclared"),
  lostMajority,
  acceptedLoss: (cluster) => acceptedLoss(cluster, votersOfFirst(cluster)),
  modes: changingModes([]),
  threeModes,
  onlyLearner,
  outdatedVoters,
  unawareVoters,
  movesAmidFaults,
  replacedNode,
  modesAmidFaults: changingModes([...NODE_FAULTS, ...LINK_FAULTS, ...MANAGER_FAULTS]),
  joiningWithoutLeader,
  modesAmidDeaths,
  unsyncedLeaderLeaves,
  storm,
};

/** The cluster settings that particular stories require. The seed chooses all other settings. */
const NEEDED_SHAPES: Readonly<Record<string, Partial<ConsistentShape>>> = {
  tornTurns: { leaders: "Together", slots: 4 },
  tornCopy: { leaders: "Together", slots: 2 },
  // Use only two clocks. With three or more, a node whose clock is far off would use the median time instead.
  expiry: { clocks: 2 },
  hiddenLeader: { nodes: 5 },
  // With three nodes and four slots, each node leads a slot of the asynchronous table.
  stalledLeader: { nodes: 3, slots: 4 },
  joiningWithoutLeader: { consistency: "Asynchronous" },
  slowFollower: { nodes: 3 },
  unsyncedLeaderLeaves: { nodes: 3, leaders: "Together", fsync: "no" },
  onlyLearner: { nodes: 4 },
  outdatedVoters: { nodes: 5, leaders: "Together" },
  unawareVoters: { nodes: 5, leaders: "Together" },
};

export const LADDER: readonly string[] = Object.keys(STORIES).map((name) => `${FAMILY}/${name}`);

export function chooseConsistentScenario(
  world: SimulatedWorld,
  seed: number,
  story: string,
): { readonly shape: ConsistentShape; readonly name: string; readonly play: Story } {
  // Even seeds run the storm, and odd seeds cycle through all stories.
  const chosen = story === FAMILY ? (seed % 2 === 0 ? LADDER.at(-1) : LADDER[(seed >> 1) % LADDER.length]) : story;
  const name = chosen?.slice(FAMILY.length + 1) ?? "";
  const play = present(STORIES[name], `one of the stories ${LADDER.join(", ")}`);
  const isAlone = ["calm", "kill", "powerCut"].includes(name) && seed % 10 === 9;
  return {
    name,
    play,
    shape: {
      nodes: world.pick(name.startsWith("move") ? [4, 4, 5] : [3, 3, 4, 5]),
      replicas: isAlone ? 1 : 3,
      minInSyncReplicas: play === joiningWithoutLeader || name.startsWith("modes") ? world.pick([0, 1]) : 0,
      leaders: world.pick(["Spread", "Together"] as const),
      slots: world.pick([2, 2, 4]),
      fsync: world.pick(["always", "everysec", "no"] as const),
      consistency: name.startsWith("modes") ? world.pick(["Asynchronous", "Consistent"] as const) : "Consistent",
      ...((play === joiningWithoutLeader || name.startsWith("modes")) && seed % 3 === 0 && ASYNCHRONOUS),
      ...NEEDED_SHAPES[name],
    },
  };
}
