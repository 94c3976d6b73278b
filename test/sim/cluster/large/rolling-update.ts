/**
 * Compares a rolling update with `update.maxUnavailable` to one that restarts one node at a time.
 * Nodes restart in the operator's order and after the operator's health checks, and the manager chooses the batches.
 * A pod's fixed startup delays are not simulated. They would only make batches look better.
 */

import { assert, present } from "../../../../node/base/assert.ts";
import { statusReplySchema } from "../../../../node/meta/api/manager-api.ts";
import { restartBatchReplySchema } from "../../../../node/meta/api/restarts-api.ts";
import type { ApiReply } from "../../../../operator/manager/api/api-reply.ts";
import { type Cluster, CONVERGE_MS } from "../cluster.ts";
import type { Machine } from "../machine.ts";
import { runRoute } from "../managers.ts";
import type { Figure } from "../world.ts";
import type { Writers } from "./writers.ts";

interface Stage {
  readonly cluster: Cluster;
  readonly writers: Writers;
  readonly maxUnavailable: number;
  report(figure: Figure): void;
}

/** The duration of a one-at-a-time update is extrapolated from this many restarts. */
const SAMPLE_COUNT = 5;
const POLL_MS = 250;
const DOWN_MS = 500;
/**
 * Limits on the duration of a batched update, as a fraction of a one-at-a-time update.
 * They apply only from `LIMITED_FROM_NODES` nodes on, because a smaller cluster has too few nodes per zone to meet them.
 */
const LIMITS = { floor: 0.5, goal: 0.15 };
const LIMITED_FROM_NODES = 100;

export async function rollingUpdate({ cluster, writers, maxUnavailable, report }: Stage): Promise<void> {
  const { world, machines } = cluster;
  const failovers = world.counts.failovers;
  await writers.takePauseMs(CONVERGE_MS);
  const sample = machines.slice(0, SAMPLE_COUNT);
  const singleMs = ((await update(cluster, sample, 1)).durationMs * machines.length) / sample.length;
  report({ name: "rolling update, one node at a time (scaled)", value: singleMs / 1000, unit: "s" });
  const { durationMs, stepCount } = await update(cluster, machines, maxUnavailable);
  const name = `rolling update, maxUnavailable ${maxUnavailable}`;
  assert(stepCount < machines.length, "some nodes restart together");
  report({ name: `${name}, in ${stepCount} steps`, value: durationMs / 1000, unit: "s" });
  const limits = machines.length >= LIMITED_FROM_NODES && LIMITS;
  report({ name: `${name}, against one at a time`, value: durationMs / singleMs, unit: "times", ...limits });
  report({
    name: "pause of writes, rolling updates",
    value: (await writers.takePauseMs(CONVERGE_MS)) / 1000,
    unit: "s",
  });
  // The final check tolerates lost writes after a failover, so make sure here that no failover has happened.
  if (world.counts.failovers !== failovers) world.fail("failover: a rolling update needed one");
  await cluster.converge();
}

async function update(
  cluster: Cluster,
  outdated: readonly Machine[],
  maxUnavailable: number,
): Promise<{ readonly durationMs: number; readonly stepCount: number }> {
  const { world } = cluster;
  const startMs = world.nowMs;
  let left = outdated.toReversed();
  let stepCount = 0;
  for (let first = left[0]; first !== undefined; first = left[0]) {
    const { host, zone } = first;
    const batch = [first];
    if (stepCount++ > 0 && maxUnavailable > 1) {
      const candidates = left.filter((one) => one.zone === zone).map((one) => one.host);
      const { body } = await ask(cluster, `/v1/nodes/${host}/restart-batch`, { candidates, maxUnavailable });
      const { nodes } = restartBatchReplySchema.parse(body);
      batch.push(...left.filter((one) => nodes.includes(one.host)));
    }
    await restart(cluster, batch);
    left = left.filter((one) => !batch.includes(one));
    await awaitHealth(cluster, left[0] ?? first);
  }
  return { durationMs: world.nowMs - startMs, stepCount };
}

async function restart({ world, slots }: Cluster, batch: readonly Machine[]): Promise<void> {
  const ids = new Set(batch.map(({ id }) => id));
  if (slots.some(({ replicas }) => replicas.filter(({ node }) => ids.has(node)).length > 1))
    world.fail("unsafe batch: two of its nodes share a slot");
  const stopping = batch.map((machine) => ({ machine, old: present(machine.node, "a running node") }));
  for (const { machine, old } of stopping)
    old.process.soon(() => void old.stop().then(() => world.clock.after(DOWN_MS, () => machine.start())));
  await world.reach(CONVERGE_MS, () =>
    stopping.every(({ machine, old }) => machine.node !== old && machine.node?.takesClients)
      ? undefined
      : "a node of the batch is not back",
  );
}

/** Waits for the conditions that the operator requires before it restarts the next node. */
async function awaitHealth(cluster: Cluster, next: Machine): Promise<void> {
  const { world } = cluster;
  for (const untilMs = world.nowMs + CONVERGE_MS; world.nowMs < untilMs;) {
    await world.pass(POLL_MS);
    const { nodes, slots } = statusReplySchema.parse((await ask(cluster, "/v1/status")).body);
    if (nodes.ready < nodes.desired || slots.withLeader < slots.total || slots.underReplicated > 0) continue;
    if ((await ask(cluster, `/v1/nodes/${next.host}/restart-safety`)).status === 200) return;
  }
  throw new Error("late: the cluster has not recovered from a batch");
}

async function ask({ world, managers }: Cluster, path: string, body?: object): Promise<ApiReply> {
  const session = present(managers.session, "a leading manager");
  const method = body === undefined ? "GET" : "POST";
  if (method === "GET") return await runRoute(session, { method, path }, body);
  let reply: ApiReply | undefined;
  session.clock.after(0, async () => {
    reply = await runRoute(session, { method, path }, body);
  });
  await world.reach(CONVERGE_MS, () => (reply ? undefined : `${path} has no reply`));
  return present(reply, "a reply");
}
