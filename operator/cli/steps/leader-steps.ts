/**
 * `pika failover` and `pika handover`: manual changes of slot leaders. Both commands fail if a slot gets no new leader.
 *
 * There is one exception. `pika failover` is also used to recover slots of consistent tables that have lost their voter majority.
 * If it recovers all of those, it succeeds, and only warns about other slots.
 */

import { delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import type { FailoverReply, HandOverReply } from "../../../node/meta/api/leadership-api.ts";
import { WARMING_LIMIT_MS, type WarmingProgress } from "../../../node/meta/api/warming-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { ManagerClient } from "../../manager/api/client.ts";
import { leaderNodeOf } from "../../manager/core/slot-changes.ts";
import { describeWarming, sampleWarming } from "../../manager/restarts/core/warming-text.ts";
import { POLL_MS, STEP_TIMEOUT_MS, type StepDeps, untilAnswered } from "./at-epoch.ts";

export type LeaderStepSource = Pick<ManagerClient, "status" | "topology" | "node" | "failOver" | "handOver">;

interface FailoverOptions {
  readonly target: Parameters<ManagerClient["failOver"]>[0];
  /** The name or id of the node that should become the leader. */
  readonly to?: string | undefined;
  readonly acceptsDataLoss: boolean;
}

type FailoverCounts = Pick<FailoverReply, "moved" | "left" | "reason" | "majorities" | "hasEndedDoubt">;

interface TargetState {
  readonly epoch: number;
  /** The slot's leader in that epoch. Undefined if it has none, or if the target is a node. */
  readonly leader?: NodeId | undefined;
}

/**
 * Runs `pika failover`. Errors of the manager client are passed on.
 * @throws OperatingError `SlotsLeft`, with the manager's reason, if a slot gets no new leader.
 */
export async function runFailover(source: LeaderStepSource, options: FailoverOptions, deps: StepDeps): Promise<void> {
  const { target, acceptsDataLoss } = options;
  let first: TargetState | undefined;
  const { moved, left, reason, majorities, hasEndedDoubt } = await untilAnswered<FailoverCounts>(deps, async () => {
    const to = options.to === undefined ? undefined : (await source.node(options.to)).id;
    const now = await readTarget(source, target);
    first ??= now;
    // A request can take effect although its manager is replaced before it answers. A retry would then fail over the new leader.
    const hasMoved = now.leader !== undefined && now.leader !== first.leader && (to ?? now.leader) === now.leader;
    if (hasMoved) return { moved: 1, left: 0 };
    return await source.failOver(target, { expectedEpoch: now.epoch, to, acceptsDataLoss });
  });
  const what = (count: number) =>
    "node" in target ? `${countOf(count, "slot")} of ${target.node}` : `slot ${target.table}/${target.slot}`;
  if (hasEndedDoubt) deps.output.line("the manager no longer waits for the nodes that it has not heard");
  const replaced = majorities?.replaced ?? 0;
  if (replaced > 0)
    deps.output.line(`the lost majority of ${what(replaced)} was replaced: acknowledged writes may be lost`);
  if (moved > replaced) deps.output.line(`${what(moved - replaced)} got a new leader`);
  if (left > 0) {
    const text = `${what(left)} got no new leader: ${reason}`;
    if (replaced === 0 || majorities?.left !== 0) throw new OperatingError("SlotsLeft", text);
    deps.output.line(`warning: ${text}`);
  }
  if (moved === 0 && !hasEndedDoubt)
    deps.output.line(
      `${"node" in target && !options.to ? "the node leads no slot" : "no slot has to move"}: nothing was changed`,
    );
}

async function readTarget(source: LeaderStepSource, target: FailoverOptions["target"]): Promise<TargetState> {
  if ("node" in target) return { epoch: (await source.status()).epoch };
  const { epoch, tables, assignments } = await source.topology();
  const table = tables.values().find(({ name }) => name === target.table);
  const slot = table && assignments.get(table.id)?.[target.slot];
  return { epoch, leader: slot && leaderNodeOf(slot) };
}

/**
 * Runs `pika handover`. Errors of the manager client are passed on.
 * @throws OperatingError `SlotsLeft` if the node still leads slots afterwards.
 */
export async function runHandOver(
  source: LeaderStepSource,
  { node, isUndone }: { readonly node: string; readonly isUndone: boolean },
  deps: StepDeps,
): Promise<void> {
  const { output } = deps;
  if (isUndone) {
    await untilAnswered(deps, () => source.handOver(node, { isRelieved: false }));
    return output.line(`${node} will lead its share of slots again`);
  }
  const { pending, kept } = await evictLeaders(source, node, deps).finally(() => output.status(""));
  output.line(`leaders are evicted from ${node} until it restarts, or until \`pika handover ${node} --undo\``);
  if (pending + kept === 0) return output.line("it leads no slot");
  const reasons = [
    ...(pending > 0 ? [`${pending} will go once a follower has caught up`] : []),
    ...(kept > 0 ? [`no other node can take ${kept}, which will pause if it stops`] : []),
  ];
  const { isAlive } = await source.node(node);
  const why = isAlive ? reasons.join("; ") : `it is unreachable, so use \`pika failover ${node}\``;
  throw new OperatingError("SlotsLeft", `${node} still leads ${countOf(pending + kept, "slot")}: ${why}`);
}

/** Polls until no slot is pending, or until STEP_TIMEOUT_MS has passed without progress. A warming counts as progress. */
async function evictLeaders(source: LeaderStepSource, node: string, deps: StepDeps): Promise<HandOverReply> {
  const { output, clock, signal } = deps;
  // Each poll sends the time that is left, so that a newly elected manager does not grant the whole limit again.
  const warmingEndMs = clock.monotonicMs() + WARMING_LIMIT_MS;
  const ask = () => {
    const warmingMs = Math.max(0, Math.ceil(warmingEndMs - clock.monotonicMs()));
    return source.handOver(node, { isRelieved: true, warmingMs });
  };
  let shown: WarmingProgress | undefined;
  let lastPending = Number.POSITIVE_INFINITY;
  for (let untilMs = 0; ; await delay(clock, POLL_MS, signal)) {
    const reply = await untilAnswered(deps, ask);
    const { pending, warming } = reply;
    if (warming !== undefined || pending < lastPending) untilMs = clock.monotonicMs() + STEP_TIMEOUT_MS;
    if (pending === 0 || clock.monotonicMs() >= untilMs) return reply;
    lastPending = pending;
    shown = output.isTty ? warming : sampleWarming(shown, warming);
    output.status(shown ? describeWarming(shown) : "");
  }
}
