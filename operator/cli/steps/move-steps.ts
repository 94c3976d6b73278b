/**
 * `pika rebalance`, `pika cancel` and `pika move`.
 * The managers carry out the moves, so interrupting a command does not stop them.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { andMore } from "../../../node/base/text/list-some.ts";
import type { MoveSummary, MovesReply } from "../../../node/meta/api/moves-api.ts";
import type { ManagerClient } from "../../manager/api/client.ts";
import type { Output } from "../output.ts";
import { type StepDeps, untilAnswered } from "./at-epoch.ts";
import { awaitMoves, isAtRest } from "./move-wait.ts";

export type MoveStepSource = Pick<
  ManagerClient,
  "status" | "node" | "topology" | "moves" | "rebalance" | "cancelMoves" | "moveSlot"
>;

const SHOWN_MOVES = 20;

/**
 * Runs `pika rebalance`. With `isJson`, it prints the manager's reply and does not wait for the moves.
 * @throws OperatingError `MovesBlocked` if the moves stall. Errors of the manager client are passed on.
 */
export async function runRebalance(
  source: MoveStepSource,
  options: { readonly isDryRun: boolean; readonly isJson: boolean; readonly waits: boolean },
  deps: StepDeps,
): Promise<void> {
  const { output } = deps;
  const plan = await untilAnswered(deps, () => (options.isDryRun ? source.moves() : source.rebalance()));
  if (options.isJson) return output.line(JSON.stringify(plan, null, 2));
  if (plan.count === 0) output.line("nothing to move");
  else printPlan(plan, output);
  if (options.isDryRun || !options.waits) {
    for (const { text } of plan.summary.obstacles) output.line(`obstacle: ${text}`);
    return;
  }
  const isReached = (moves: MoveSummary) => isAtRest(moves) && moves.obstacles.length === 0;
  await awaitMoves(source, { isReached, isBlockedBy: () => true }, deps);
  if (plan.count > 0) output.line("all moves are done");
}

function printPlan({ count, bytes, moves, nodes }: MovesReply, output: Output): void {
  output.line(`${countOf(count, "move")}, ${formatBytes(bytes)}`);
  output.line();
  const shown = moves.slice(0, SHOWN_MOVES);
  output.table(
    ["SLOT", "FROM", "TO", "SIZE", "STAGE"],
    shown.map((move) => [`${move.table}/${move.slot}`, move.from, move.to ?? "-", formatBytes(move.bytes), move.stage]),
  );
  for (const line of andMore(count - shown.length)) output.line(line);
  output.line();
  output.table(
    ["NODE", "REPLICAS", "SIZE"],
    nodes.map(({ name, before, after }) => [
      name,
      `${before.replicas} → ${after.replicas}`,
      `${formatBytes(before.bytes)} → ${formatBytes(after.bytes)}`,
    ]),
  );
}

export async function runCancel(source: MoveStepSource, deps: StepDeps): Promise<void> {
  const { cancelled, finishing } = await untilAnswered(deps, () => source.cancelMoves());
  const rest = finishing > 0 ? `; ${finishing} past the hand-over will finish` : "";
  deps.output.line(`${countOf(cancelled, "move")} cancelled${rest}`);
  deps.output.line("no move starts until `pika rebalance`, a drain, or a change of the placement in a spec");
}

interface MoveOptions {
  readonly table: string;
  readonly slot: number;
  /** `from` and `to` are node names or ids. `from` defaults to the node that leads the slot. */
  readonly from: string | undefined;
  readonly to: string;
  readonly waits: boolean;
}

/**
 * Runs `pika move`. Errors of the manager client are passed on.
 * @throws OperatingError `NotMoved` if the move was rolled back, or `MovesBlocked` if it stalls.
 */
export async function runMove(source: MoveStepSource, options: MoveOptions, deps: StepDeps): Promise<void> {
  const name = `${options.table}/${options.slot}`;
  const { from, to, replica } = await untilAnswered(deps, () => beginMove(source, options));
  deps.output.line(`${name} moves from ${from.name} to ${to.name}`);
  if (!options.waits) return;
  const isReached = async ({ obstacles }: MoveSummary) => {
    const { replicas, move } = await findSlot(source, options);
    if (!replicas.some(({ id }) => id === replica)) return true;
    if (move !== undefined) return false;
    const why = obstacles.filter(({ table = options.table }) => table === options.table).map(({ text }) => text);
    throw new OperatingError(
      "NotMoved",
      [`${name} stays on ${from.name}: its move was rolled back`, ...why].join("\n"),
    );
  };
  await awaitMoves(
    source,
    { isReached, isBlockedBy: ({ reason, nodes }) => reason === "NodeAway" && nodes.includes(from.name) },
    deps,
  );
  deps.output.line(`${name} has moved`);
}

async function beginMove(source: MoveStepSource, options: MoveOptions) {
  const { table, slot } = options;
  const to = await source.node(options.to);
  const { epoch, replicas, leader } = await findSlot(source, options);
  const holder = options.from ?? replicas[leader]?.node;
  if (holder === undefined) throw new OperatingError("MoveRefused", `${table}/${slot} has no leader to copy from`);
  const from = await source.node(holder);
  await source.moveSlot(table, slot, { expectedEpoch: epoch, from: from.id, to: to.id });
  return { from, to, replica: replicas.find(({ node }) => node === from.id)?.id };
}

async function findSlot(source: MoveStepSource, { table, slot }: MoveOptions) {
  const { epoch, tables, assignments } = await source.topology();
  const found = tables.values().find(({ name }) => name === table);
  if (found === undefined) throw new OperatingError("NotFound", `there is no table ${table}`);
  const assignment = assignments.get(found.id)?.[slot];
  if (assignment === undefined)
    throw new OperatingError("NotFound", `table ${table} has the slots 0 to ${found.slots - 1}`);
  return { ...assignment, epoch };
}
