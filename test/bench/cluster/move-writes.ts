/**
 * Measures how much 10,000 slot moves write to a real etcd, for a table of 16,384 slots.
 * The etcd server has the operator's default quota, and never compacts its history.
 *
 *   node test/bench/cluster/move-writes.ts        the worst case: each stage of each move is a separate topology update
 *   node test/bench/cluster/move-writes.ts 16     a real manager with `maxConcurrentMoves: 16`, and nodes that report instantly
 */

import { present } from "../../../node/base/assert.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import type { SlotAssignment } from "../../../node/meta/topology/topology.ts";
import type { ClusterState } from "../../../operator/manager/core/cluster-state.ts";
import { changeSlots, ledBy } from "../../../operator/manager/core/slot-changes.ts";
import { handingTo, type SlotChange } from "../../../operator/manager/core/together.ts";
import { Executor } from "../../../operator/manager/executor.ts";
import { beginMoves, finishMove, slotsOf, stageOf } from "../../../operator/manager/moves/core/move-marks.ts";
import { planMoves } from "../../../operator/manager/moves/core/plan-moves.ts";
import { EtcdMetadataStore } from "../../../operator/manager/store/etcd-store.ts";
import { askEtcd } from "../../support/managers/etcd.ts";
import { EtcdMembersGround } from "../../support/managers/etcd-members.ts";
import { ALL_WELL } from "../../support/managers/planned-clusters.ts";
import { PromptNodes } from "../../support/managers/prompt-nodes.ts";
import { CLUSTER } from "../../support/topology-arbitrary.ts";

const MOVES = 10_000;
/** The operator gives etcd 60 % of its volume, which has 2 GiB by default. */
const QUOTA_BYTES = Math.floor(0.6 * 2 * 2 ** 30);

/** Closes the manager's session, and commits the planned moves directly, one stage at a time. Returns the number of moves. */
async function moveAlone({ session, store, keys }: PromptNodes): Promise<number> {
  session.close();
  const executor = new Executor({ store, keys, token: session.options.token, onState: () => {} });
  const { moves } = planMoves(await executor.load({ clusterId: CLUSTER, nowMs: 0 }), ALL_WELL);
  for (const move of moves.slice(0, MOVES)) {
    const step = (change: SlotChange) =>
      executor.mutate((state) => changeSlots(state, slotsOf(state, move), ({ slot }) => change(slot)));
    const slotIn = (state: ClusterState) => present(slotsOf(state, move)[0], "the slot").slot;
    await executor.mutate((state) => beginMoves(state, [move]));
    if (stageOf(slotIn(await step(withoutLearners))) === "handingOver") {
      await step(handingTo(present(move.to, "a target")));
      await step((slot) => ledBy(slot, slot.successor, session.observed));
    }
    await step(finishMove);
  }
  return Math.min(MOVES, moves.length);
}

function withoutLearners(slot: SlotAssignment): SlotAssignment {
  return { ...slot, replicas: slot.replicas.map(({ id, node }) => ({ id, node })) };
}

async function moveByManager(nodes: PromptNodes): Promise<number> {
  const { running } = nodes.session.mover;
  while (running.finishedCount < MOVES) await nodes.beat();
  return running.finishedCount;
}

const atOnce = process.argv[2] === undefined ? undefined : Number(process.argv[2]);
const ground = await EtcdMembersGround.make(1, { "quota-backend-bytes": QUOTA_BYTES });
try {
  await ground.bootstrap();
  const store = new EtcdMetadataStore({ endpoints: ground.endpoints }, new SystemClock());
  const nodes = new PromptNodes(store, atOnce ?? 1);
  await nodes.start();
  await nodes.scale(5);
  const count = await (atOnce === undefined ? moveAlone(nodes) : moveByManager(nodes));
  const { header, dbSize } = JSON.parse(await askEtcd(`${ground.endpoints[0]}/v3/maintenance/status`, { body: {} }));
  const { bytes, wholes } = nodes.written;
  const megabytes = (sizeBytes: number) => (sizeBytes / 1e6).toFixed(1);
  const cells = [
    count,
    megabytes(bytes),
    Math.round(bytes / count),
    header.revision,
    wholes,
    megabytes(Number(dbSize)),
  ];
  process.stdout.write(
    "| moves | MB written | bytes a move | revisions | rewrites of the whole | database MB | quota MB |\n" +
      `|---|---|---|---|---|---|---|\n| ${cells.join(" | ")} | ${megabytes(QUOTA_BYTES)} |\n`,
  );
  await store.close();
} finally {
  await ground.stop();
}
