/** The stories that check what a synchronous table guarantees (docs/concepts/durability.md), and the clusters that they need. */

import { present } from "../../../../node/base/assert.ts";
import { DEFAULT_DETECTION_MS } from "../../../../node/meta/lease-rules.ts";
import { NUMBERS_BEGIN_MS } from "../../../../operator/manager/recovery/core/numbers.ts";
import { ASYNCHRONOUS, type Cluster, ONE_NODE, PREVIOUS_LEVEL, type Shape } from "../cluster.ts";
import type { SimulatedWorld } from "../world.ts";
import { damagedDisk, damagedLastCopy } from "./damage-stories.ts";
import {
  becomingSynchronous,
  blackout,
  cutBehindFullLink,
  followerFails,
  followerFailsWithoutManagers,
  idleLeaderHangs,
  leaderFails,
  leaderLosesLinks,
  overloadedFollower,
  plannedWork,
} from "./fault-stories.ts";
import { frozenFollowerAndManagers } from "./freeze-stories.ts";
import { powerCutAfterModeChange, powerCutAfterMove } from "./power-stories.ts";
import { formerLeaderFirst, halfWithManagers, shapeOfFormerLeader } from "./restore-stories.ts";
import {
  deathAfterDeath,
  idleFailover,
  lateAfterRestore,
  lateLeader,
  outThenDeath,
  restoredLastMember,
  restoredMetadata,
  staleRequests,
  transactionBehindCut,
  unsyncedSuccessor,
} from "./set-stories.ts";
import { restoredVolume, restoredVolumeAlone, shapeOfRestore } from "./volume-stories.ts";

/** `course` counts the runs of one story, so that they cycle through its variants. */
type Story = (cluster: Cluster, course: number) => Promise<void>;

/** `STORY=synchronous` lets the seed choose among all stories of this file. `STORY=synchronous/blackout` selects one. */
export const SYNCHRONOUS = "synchronous";

/** With a third node, a cut between two others does not look like the leader's isolation. */
const withWitness = (nodes: number) => ({ nodes: Math.max(3, nodes), replicas: 2 });

/** Each story, with the cluster settings that it requires. The seed chooses all other settings. */
const STORIES = new Map<Story, (nodes: number, course: number) => Partial<Shape>>([
  [leaderFails, () => ({})],
  [cutBehindFullLink, () => ({ replicas: 2, planeOptions: { segmentBytes: 1024 * 1024 } })],
  [leaderLosesLinks, () => ({})],
  [followerFails, () => ({})],
  [idleLeaderHangs, () => ({ leaders: "Spread" })],
  [blackout, (nodes, course) => [ONE_NODE, { replicas: 1 }, { nodes }, { nodes }][course % 4] ?? {}],
  // A single node cannot restart unnoticed, but its slots can move to a new one.
  [plannedWork, (_, course) => (course % 3 !== 0 && course % 2 === 0 ? ONE_NODE : {})],
  [overloadedFollower, () => ({})],
  [followerFailsWithoutManagers, withWitness],
  [frozenFollowerAndManagers, () => ({ detectionMs: DEFAULT_DETECTION_MS })],
  [becomingSynchronous, (_, course) => (course % 2 === 0 ? ASYNCHRONOUS : { ...ASYNCHRONOUS, ...PREVIOUS_LEVEL })],
  [outThenDeath, withWitness],
  [lateLeader, () => ({ fsync: "no" })],
  [unsyncedSuccessor, () => ({ replicas: 2, fsync: "no" })],
  [idleFailover, () => ({ replicas: 2 })],
  [staleRequests, (nodes) => ({ ...withWitness(nodes), leaders: "Together" })],
  [transactionBehindCut, () => ({ leaders: "Together", slots: 4 })],
  [restoredMetadata, withWitness],
  [formerLeaderFirst, shapeOfFormerLeader],
  [halfWithManagers, () => ({ nodes: 2, replicas: 2 })],
  [deathAfterDeath, () => ({ replicas: 2 })],
  // With small segments, a clean stop may leave no write in the log.
  [damagedDisk, () => ({ planeOptions: { segmentBytes: 1024 * 1024 } })],
  [damagedLastCopy, (_, course) => (course % 3 === 0 ? ONE_NODE : { replicas: 2 })],
  [restoredVolume, shapeOfRestore],
  [restoredVolumeAlone, shapeOfRestore],
  [lateAfterRestore, () => ({ nodes: 3, replicas: 3, leaders: "Together" })],
  [restoredLastMember, (nodes) => ({ ...withWitness(nodes), leaders: "Together" })],
  [powerCutAfterModeChange, (_, course) => ({ ...(course % 2 === 0 && ONE_NODE), ...ASYNCHRONOUS, fsync: "no" })],
  // With large segments, the new replica is filled from the log. A snapshot would be synced by itself.
  [
    powerCutAfterMove,
    () => ({
      ...ASYNCHRONOUS,
      nodes: 2,
      replicas: 1,
      leaders: "Together",
      fsync: "no",
      planeOptions: { segmentBytes: 1024 * 1024 },
    }),
  ],
]);

export const SYNCHRONOUS_STORIES: readonly string[] = [...STORIES.keys()].map(({ name }) => `${SYNCHRONOUS}/${name}`);

export function chooseSynchronousScenario(
  world: SimulatedWorld,
  seed: number,
  story: string,
): { readonly shape: Shape; readonly name: string; readonly play: (cluster: Cluster) => Promise<void> } {
  const at = story === SYNCHRONOUS ? seed % STORIES.size : SYNCHRONOUS_STORIES.indexOf(story);
  const [play, needed] = present([...STORIES][at], `one of the stories ${SYNCHRONOUS_STORIES.join(", ")}`);
  const course = story === SYNCHRONOUS ? Math.floor(seed / STORIES.size) : seed;
  // Only after this time do managers derive their epochs from the clock, which keeps a restore from reusing them.
  world.wallStartMs = NUMBERS_BEGIN_MS + 3_600_000;
  const nodes = world.pick([2, 2, 3, 3, 4, 5]);
  return {
    name: play.name,
    play: (cluster) => play(cluster, course),
    shape: {
      nodes,
      replicas: Math.min(nodes, world.pick([2, 2, 3])),
      minInSyncReplicas: 0,
      leaders: world.pick(["Spread", "Together"] as const),
      slots: world.pick([2, 4]),
      fsync: world.pick(["always", "everysec", "no"] as const),
      ...needed(nodes, course),
    },
  };
}
