/**
 * Builds the plan that the user sees before confirming an action, from the managers' previews. Pure.
 * After the confirmation, the action is planned again.
 * It runs only if the new plan has no `effects` that the confirmed plan lacked.
 */

import { countOf } from "../../../node/base/text/count-of.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { andMore } from "../../../node/base/text/list-some.ts";
import type { NamedBackup } from "../../../node/meta/api/backup-api.ts";
import type { DrainPreview, HandOverPreview } from "../../../node/meta/api/insight-api.ts";
import type { NodeReply, StatusReply, TableReply } from "../../../node/meta/api/manager-api.ts";
import type { CancelReply, MovesReply } from "../../../node/meta/api/moves-api.ts";
import { REPLACEMENT_OWNER } from "../../../node/meta/api/replacement-api.ts";
import { DRAIN_OWNER, explainKept } from "../../../operator/cli/steps/node-steps.ts";
import { joinNames } from "../../../operator/diagnosis/wording.ts";
import { findFirstCopy } from "../../../operator/manager/backup/core/backup-moments.ts";
import type { Action, Manifest } from "../../api/views.ts";
import { writeBackup, writeNodeCount } from "./manifests.ts";
import type { Target } from "./snapshot.ts";
import { toSentence } from "./wording.ts";

export interface Plan {
  readonly title: string;
  readonly summary: string;
  /** The equivalent CLI subcommand, with its arguments. */
  readonly verb: string;
  readonly steps: readonly string[];
  readonly warnings: readonly string[];
  readonly blockers: readonly string[];
  readonly effects: readonly string[];
  readonly manifest?: Manifest | undefined;
}

const MAX_ROUTES = 30;
const NO_RESOURCE =
  "Confirming here creates no PikaBackup, so retention removes this backup in time. The command and the YAML create one.";

type Moves = Pick<MovesReply, "count" | "bytes" | "moves" | "nodes">;

/** Plans the hand-over of all slots that a node leads. */
export function planHandOver(node: NodeReply, preview: HandOverPreview): Plan {
  const { name } = node;
  const { leads, kept, successors, tables } = preview;
  const keeping = tables.filter((table) => table.kept > 0).map(({ table }) => table);
  const stuck = `No follower can take ${countOf(kept, "slot")} of ${joinNames(keeping)} now. They pause if ${name} stops, so it will not be safe to stop.`;
  const ending = kept === 0 ? "then leads nothing" : "gets no further slots";
  return {
    title: `Hand over the slots of ${name}`,
    summary: `${name} leads ${countOf(leads, "slot")}. Followers take them over without losing a write. Their caches may be warmed first, for up to a minute. ${name} ${ending} until it restarts or you undo this.`,
    verb: `handover ${name}`,
    steps: successors.map((successor) => `${name} → ${successor.node}: ${countOf(successor.slots, "leader")}`),
    warnings: when(kept > 0 && kept < leads, stuck),
    blockers: node.isAlive
      ? [
          ...when(node.isRelieved, `The hand-over of ${name} is already requested.`),
          ...when(kept > 0 && kept === leads, stuck),
        ]
      : [`${name} is down and cannot hand over: use \`pika failover ${name}\`.`],
    effects: [...successors.map((successor) => `to ${successor.node}`), ...keeping.map((table) => `keeps ${table}`)],
  };
}

export function planUndoHandOver({ name, isRelieved }: NodeReply): Plan {
  return {
    title: `Let ${name} lead again`,
    summary: `${name} gets its share of the leaders back, by hand-overs that lose no write.`,
    verb: `handover ${name} --undo`,
    steps: [],
    warnings: [],
    blockers: when(!isRelieved, `Leaders are not evicted from ${name}.`),
    effects: [],
  };
}

/** Plans the drain of a node. */
export function planDrain(
  node: NodeReply,
  { preview, status }: { readonly preview: DrainPreview; readonly status: StatusReply },
  target: Target,
): Plan {
  const { name } = node;
  const { replicas, kept } = preview;
  const stuck = explainKept(preview).map(toSentence);
  const isHopeless = kept === replicas;
  const moving = kept === 0 ? "They move" : `${isHopeless ? "None" : replicas - kept} of them can move`;
  const { desired } = status.nodes;
  const advice =
    "To shrink the cluster for good, lower the number of nodes instead. That chooses, drains and removes a node.";
  return {
    title: `Drain ${name}`,
    summary: `${name} holds ${countOf(replicas, "replica")}. ${moving} to other nodes, and it gets no new ones. ${sumUp(preview)}`,
    verb: `drain ${name}`,
    steps: listMoves(preview),
    warnings: isHopeless ? [] : stuck,
    blockers: node.state === "draining" ? [`${name} is already draining.`] : isHopeless ? stuck : [],
    effects: [...effectsOf(preview), ...when(kept > 0, "keeps replicas")],
    manifest: desired > 1 ? { ...writeNodeCount(desired - 1, target), advice } : undefined,
  };
}

export function planUndoDrain({ name, state, drainedBy }: NodeReply): Plan {
  const isDeclared = drainedBy !== null && drainedBy !== DRAIN_OWNER && drainedBy !== REPLACEMENT_OWNER;
  const declared = `This drain was started by ${drainedBy}, which may start it again. If the cluster is shrinking, raise spec.nodes.replicas instead.`;
  return {
    title: `Cancel the drain of ${name}`,
    summary: `${name} takes replicas again. Moves away from it are rolled back, unless they are past their hand-over.`,
    verb: `drain ${name} --cancel`,
    steps: [],
    warnings: when(isDeclared, declared),
    blockers: when(state !== "draining", `${name} is not draining.`),
    effects: [`drained by ${drainedBy}`],
  };
}

export function planRebalance(moves: MovesReply): Plan {
  const { obstacles } = moves.summary;
  // Do not warn about the blockers `Cancelled` and `Restored`, because the rebalance itself clears them.
  const lasting = obstacles.filter(({ reason }) => reason !== "Cancelled" && reason !== "Restored");
  const idle = obstacles.length === 0 ? "The replicas are already spread evenly." : "No replica can move now.";
  return {
    title: "Rebalance the cluster",
    summary: `${sumUp(moves)} Slots are served while they move.`,
    verb: "rebalance",
    steps: listMoves(moves),
    warnings: lasting.map(({ text }) => toSentence(text)),
    blockers: when(moves.count === 0, idle),
    effects: effectsOf(moves),
  };
}

/** Plans the cancellation of all moves. */
export function planCancel(moves: MovesReply, preview: CancelReply): Plan {
  const { pending } = moves.summary;
  const { cancelled, finishing } = preview;
  const copying = moves.moves.filter(({ stage }) => stage === "copying" || (stage === "planned" && pending > 0));
  return {
    title: "Cancel the moves",
    summary: `${countOf(cancelled, "move")} will be cancelled, and what they have copied is discarded. No move starts until a rebalance, a drain, or a change of the placement in a spec.`,
    verb: "cancel",
    steps: listRoutes(copying).map((route) => `Cancel ${route}`),
    warnings: when(finishing > 0, `${countOf(finishing, "move")} past the hand-over will finish.`),
    blockers: when(cancelled === 0, "There is no move to cancel."),
    effects: effectsOf(moves),
  };
}

interface BackupFacts {
  readonly status: StatusReply;
  readonly backups: readonly NamedBackup[];
  readonly tables: readonly TableReply[];
}

export function planBackup(
  { name, tables }: Extract<Action, { kind: "backUp" }>,
  { status: { backup }, backups, tables: all }: BackupFacts,
  target: Target,
): Plan {
  const archived = backup?.tables.map((table) => table.name) ?? [];
  const included = tables ?? archived;
  const missing = included.filter((table) => !archived.includes(table));
  const isTaken = backups.some((one) => one.name === name && (one.isHeld || one.state !== "failed"));
  const chosen = all.filter((table) => included.includes(table.name));
  const unled = chosen.filter(({ slots }) => slots.withLeader < slots.total);
  const unledCount = unled.reduce((sum, { slots }) => sum + slots.total - slots.withLeader, 0);
  const firstCopy = findFirstCopy(chosen, backup);
  const noMoment = "The present moment cannot be recorded, because";
  const blockers = [
    ...when(included.length === 0, "No table is archived: check spec.backup.tables."),
    ...when(missing.length > 0, `Not archived: ${joinNames(missing)}. Check spec.backup.tables.`),
    ...when(isTaken, `Backup ${name} exists already: choose another name.`),
    ...when(
      unledCount > 0,
      `${noMoment} no leader serves ${countOf(unledCount, "slot")} of ${joinNames(unled.map((table) => table.name))}. \`pika status\` says what to do.`,
    ),
    ...when(firstCopy, `${noMoment} ${firstCopy?.message}. Try again when that copy is done.`),
  ];
  return {
    title: `Back up as ${name}`,
    summary: `The present moment of the archive gets the name ${name}, by which it can be restored within the retention period.`,
    verb: ["backup create", name, ...(tables ?? []).map((table) => `--table ${table}`)].join(" "),
    steps: when(backup && included.length > 0, `Back up ${countOf(included.length, "table")}: ${joinNames(included)}`),
    warnings: [
      ...when(backup?.problem, toSentence(`the backup is ${backup?.health}: ${backup?.problem?.message}`)),
      ...when(backup && target.namespace, NO_RESOURCE),
    ],
    blockers: backup ? blockers : ["This cluster has no backup: set spec.backup (docs/operations/backup.md)."],
    effects: included,
    manifest: backup && writeBackup(name, tables, target),
  };
}

function when(condition: unknown, text: string): string[] {
  return condition ? [text] : [];
}

function sumUp({ count, bytes }: Moves): string {
  return `${countOf(count, "move")} will copy ${formatBytes(bytes)}.`;
}

function listMoves({ count, moves, nodes }: Moves): string[] {
  const changes = nodes
    .filter(({ before, after }) => before.replicas !== after.replicas)
    .map(({ name, before, after }) => {
      const sizes = `${formatBytes(before.bytes)} → ${formatBytes(after.bytes)}`;
      return `${name} goes from ${before.replicas} to ${countOf(after.replicas, "replica")} (${sizes})`;
    });
  const unlisted = when(count > moves.length, `and ${countOf(count - moves.length, "more move")}`);
  return [...listRoutes(moves), ...unlisted, ...changes];
}

function listRoutes(moves: Moves["moves"]): string[] {
  const routes = [...Map.groupBy(moves, ({ from, to }) => `${from} → ${to ?? "removed"}`)].map(([route, group]) => {
    const bytes = group.reduce((sum, move) => sum + move.bytes, 0);
    const tables = joinNames([...new Set(group.map(({ table }) => table))]);
    return `${route}: ${countOf(group.length, "replica")} of ${tables} (${formatBytes(bytes)})`;
  });
  const more = andMore(routes.length - MAX_ROUTES).map((line) => `${line} pairs of nodes`);
  return [...routes.slice(0, MAX_ROUTES), ...more];
}

/**
 * Returns the effects of the moves: which tables move, and which nodes gain or lose replicas.
 * Individual slots are left out, because their destinations change with the load between preview and confirmation.
 */
function effectsOf({ count, moves, nodes }: Moves): string[] {
  const trends = nodes.flatMap(({ name, before, after }) =>
    before.replicas === after.replicas ? [] : [`${name} ${after.replicas > before.replicas ? "gains" : "loses"}`],
  );
  const tables = count > moves.length ? [] : moves.map(({ table }) => `moves ${table}`);
  return [...new Set([...trends, ...tables])];
}
