/** The stories that check what receipts promise (docs/decisions/0112-receipts.md), and the clusters that they need. */

import { present } from "../../../../node/base/assert.ts";
import { PREVIOUS_LEVEL } from "../cluster.ts";
import type { OrderedShape } from "../ordered/cluster.ts";
import type { SimulatedWorld } from "../world.ts";
import { ReceiptCluster } from "./cluster.ts";
import {
  forwarderTakesOver,
  halfOpenLink,
  idleWorkers,
  lateOriginal,
  leaderFails,
  leaderLosesVoters,
  leaderRestarts,
  levelRises,
  longWriteLosesLink,
  plannedChangeFails,
  readOfLostWrite,
  receiptIsCut,
  repliesLost,
  twoFailovers,
  unconfirmedAbsence,
  unconfirmedReceipt,
} from "./known-stories.ts";
import {
  acceptedLoss,
  copiedSuccessor,
  lateQuestion,
  leaderStaysDown,
  previousLevel,
  trimmedLog,
} from "./unknown-stories.ts";

/** `course` counts the runs of one story, so that they cycle through its variants. */
type Story = (cluster: ReceiptCluster, course: number) => Promise<void>;
type Settings = Partial<OrderedShape>;

/** `STORY=receipts` lets the seed choose among all stories of this file. `STORY=receipts/repliesLost` selects one. */
export const RECEIPTS = "receipts";

// In a `Together` table with more nodes than replicas, the forwarder has no replica.
const ONE_REPLICA: Settings = { nodes: 2, replicas: 1 };
const SYNCHRONOUS: Settings = { nodes: 3, replicas: 2 };
const CONSISTENT: Settings = { nodes: 4, replicas: 3, consistency: "Consistent" };
const SPREAD: Settings = { leaders: "Spread", slots: 4 };
const ANY: readonly Settings[] = [
  SYNCHRONOUS,
  CONSISTENT,
  { nodes: 3, replicas: 3 },
  { ...CONSISTENT, nodes: 3 },
].flatMap((settings) => [settings, { ...settings, ...SPREAD }]);

/** Each story, with the cluster settings among which the seed chooses. */
const STORIES = new Map<Story, readonly Settings[]>([
  [leaderFails, ANY],
  [
    forwarderTakesOver,
    [
      { nodes: 2, replicas: 2 },
      { nodes: 2, replicas: 2, ...SPREAD },
    ],
  ],
  [leaderRestarts, [ONE_REPLICA, { ...ONE_REPLICA, ...SPREAD }]],
  [
    twoFailovers,
    [{ nodes: 4, replicas: 3 }, { nodes: 4, replicas: 3, ...SPREAD }, CONSISTENT, { ...CONSISTENT, ...SPREAD }],
  ],
  [plannedChangeFails, ANY],
  [repliesLost, ANY],
  [halfOpenLink, ANY],
  [longWriteLosesLink, [SYNCHRONOUS, CONSISTENT]],
  [leaderLosesVoters, [CONSISTENT]],
  [lateOriginal, [CONSISTENT]],
  [receiptIsCut, [CONSISTENT, { nodes: 4, replicas: 2 }]],
  [unconfirmedReceipt, [SYNCHRONOUS, CONSISTENT]],
  [unconfirmedAbsence, [{ nodes: 5, replicas: 3 }]],
  [readOfLostWrite, [SYNCHRONOUS, SYNCHRONOUS, CONSISTENT]],
  [levelRises, [{ ...SYNCHRONOUS, ...PREVIOUS_LEVEL }]],
  [idleWorkers, [SYNCHRONOUS, { nodes: 2, replicas: 2 }]],
  [previousLevel, [{ ...SYNCHRONOUS, ...PREVIOUS_LEVEL }]],
  [leaderStaysDown, [ONE_REPLICA]],
  [lateQuestion, [ONE_REPLICA]],
  [trimmedLog, [ONE_REPLICA]],
  [copiedSuccessor, [SYNCHRONOUS]],
  [acceptedLoss, [{ nodes: 4, replicas: 2 }]],
]);

export const RECEIPT_STORIES: readonly string[] = [...STORIES.keys()].map(({ name }) => `${RECEIPTS}/${name}`);

export function setReceiptStage(world: SimulatedWorld, seed: number, wanted: string) {
  const at = wanted === RECEIPTS ? seed % STORIES.size : RECEIPT_STORIES.indexOf(wanted);
  const [story, choices] = present([...STORIES][at], `one of the stories ${RECEIPT_STORIES.join(", ")}`);
  const course = wanted === RECEIPTS ? Math.floor(seed / STORIES.size) : seed;
  const cluster = new ReceiptCluster(world, {
    nodes: 3,
    replicas: 3,
    slots: 2,
    minInSyncReplicas: 0,
    fsync: world.pick(["always", "everysec", "no"] as const),
    leaders: "Together",
    consistency: "Asynchronous",
    splitKeys: undefined,
    beginsOrdered: false,
    cacheBytes: 4 * 1024 * 1024,
    hasActiveExpiry: true,
    ...world.pick(choices),
  });
  const play = async () => {
    await cluster.prepare();
    await story(cluster, course);
  };
  return { cluster, name: `${RECEIPTS}/${story.name}`, play };
}
