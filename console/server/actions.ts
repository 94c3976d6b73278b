/**
 * Previews and runs the console's actions, and writes the YAML for changes that the console never makes itself.
 * Invariants: nothing changes without a confirmation. A confirmation is valid once, and for one session.
 * A confirmed action is planned again before it runs. It is refused if the new plan has a blocker or an additional effect.
 */

import { randomUUID } from "node:crypto";
import type { Clock } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { countOf } from "../../node/base/text/count-of.ts";
import type { StatusReply } from "../../node/meta/api/manager-api.ts";
import { WARMING_LIMIT_MS } from "../../node/meta/api/warming-api.ts";
import { withdrawLateBackup } from "../../operator/cli/backup/create-backup.ts";
import { atEpoch } from "../../operator/cli/steps/at-epoch.ts";
import { DRAIN_OWNER } from "../../operator/cli/steps/node-steps.ts";
import { formatCommand, isRemote, renderCommands } from "../../operator/diagnosis/commands.ts";
import type { ManagerClient } from "../../operator/manager/api/client.ts";
import type { Action, Manifest, ManifestChange, Outcome, Preview } from "../api/views.ts";
import { type ResourceName, writeNodeCount, writeTableChange } from "./core/manifests.ts";
import {
  type Plan,
  planBackup,
  planCancel,
  planDrain,
  planHandOver,
  planRebalance,
  planUndoDrain,
  planUndoHandOver,
} from "./core/plans.ts";
import { nameCluster, type Target } from "./core/snapshot.ts";
import { Tickets } from "./tickets.ts";

export const PREVIEW_LIFE_MS = 5 * 60_000;
const MAX_PREVIEWS = 64;

export interface ConsoleTarget extends Target {
  /** Looks up a table's PikaTable. If the function is absent or finds none, the PikaTable is assumed to have the table's name. */
  readonly findResource?: ((table: string) => Promise<ResourceName | undefined>) | undefined;
}

interface Prepared {
  readonly plan: Plan;
  /** Runs the action. Returns a message that says what was done. */
  readonly run: () => Promise<string>;
}

interface Offer {
  readonly session: string;
  readonly action: Action;
  readonly effects: ReadonlySet<string>;
}

export class Actions {
  readonly #target: ConsoleTarget;
  readonly #isReadOnly: boolean;
  readonly #managers: ManagerClient;
  readonly #offers: Tickets<Offer>;

  constructor(
    options: { readonly target: ConsoleTarget; readonly isReadOnly: boolean },
    deps: { readonly managers: ManagerClient; readonly clock: Clock },
  ) {
    this.#target = options.target;
    this.#isReadOnly = options.isReadOnly;
    this.#managers = deps.managers;
    this.#offers = new Tickets({ limit: MAX_PREVIEWS, lifeMs: PREVIEW_LIFE_MS }, deps.clock);
  }

  /**
   * Plans an action without running it. If the action can run, the preview includes the token for `confirm`.
   * @throws OperatingError if a request to the managers fails.
   */
  async preview(action: Action, session: string): Promise<Preview> {
    const { plan } = await this.#prepare(action);
    const adapt = (text: string) => renderCommands(text, this.#target);
    const isOffered = plan.blockers.length === 0 && !this.#isReadOnly;
    return {
      title: plan.title,
      summary: plan.summary,
      steps: plan.steps,
      warnings: plan.warnings.map(adapt),
      blockers: plan.blockers.map(adapt),
      command: formatCommand(this.#target, plan.verb),
      manifest: plan.manifest ?? null,
      confirmation: isOffered ? this.#offers.issue({ session, action, effects: new Set(plan.effects) }) : null,
    };
  }

  /**
   * Runs the action whose preview returned the token `confirmation`.
   * @throws OperatingError `ReadOnly`, `PreviewExpired`, `PreviewOutdated`, or an error from the managers.
   */
  async confirm(confirmation: string, session: string): Promise<Outcome> {
    if (this.#isReadOnly) {
      const remedy = this.#managers.isReadOnly ? "with the cluster secret" : "without --read-only";
      throw new OperatingError("ReadOnly", `this console changes nothing: start it ${remedy}`);
    }
    const offer = this.#offers.redeem(confirmation);
    if (offer?.session !== session)
      throw new OperatingError("PreviewExpired", "this preview has expired or was used: preview the action again");
    const { plan, run } = await this.#prepare(offer.action);
    if (plan.blockers.length > 0 || !plan.effects.every((effect) => offer.effects.has(effect))) {
      const text = "the cluster has changed since the preview, so nothing was done: preview the action again";
      throw new OperatingError("PreviewOutdated", text);
    }
    try {
      return { message: await run() };
    } catch (error) {
      if (codeOf(error) !== "ManagerUnavailable") throw error;
      const text = `the action may or may not have started, so check before you repeat it: ${messageOf(error)}`;
      throw new OperatingError("ManagerUnavailable", text, { cause: error });
    }
  }

  /** Returns the YAML for a change, without applying it. @throws OperatingError `BadRequest`, or an error from the managers. */
  async writeManifest(change: ManifestChange): Promise<Manifest> {
    const target = await this.#nameTarget();
    if (change.kind === "nodes") return writeNodeCount(change.count, target);
    const table = await this.#managers.table(change.table);
    const resource = (await target.findResource?.(table.name)) ?? { name: table.name, namespace: target.namespace };
    return writeTableChange(change, { table, resource }, target);
  }

  async #prepare(action: Action): Promise<Prepared> {
    const status = await this.#managers.status();
    if (status.isSettling)
      throw new OperatingError("ManagerSettling", "a manager was just elected: try again in a few seconds");
    const { plan, run } = await prepare(action, { managers: this.#managers, status, target: await this.#nameTarget() });
    return { plan: { ...plan, effects: [...plan.effects, `cluster ${status.clusterId}`] }, run };
  }

  async #nameTarget(): Promise<ConsoleTarget> {
    const target = this.#target;
    return isRemote(target) ? { ...target, name: nameCluster(target, await this.#managers.nodes()) } : target;
  }
}

interface Situation {
  readonly managers: ManagerClient;
  readonly status: StatusReply;
  readonly target: Target;
}

async function prepare(action: Action, situation: Situation): Promise<Prepared> {
  const { managers, status, target } = situation;
  switch (action.kind) {
    case "rebalance": {
      const run = async () => `The rebalance has started, with ${countOf((await managers.rebalance()).count, "move")}.`;
      return { plan: planRebalance(await managers.moves()), run };
    }
    case "cancelMoves": {
      const [moves, preview] = await Promise.all([managers.moves(), managers.previewCancel()]);
      const run = async () => {
        const { cancelled, finishing } = await managers.cancelMoves();
        return `${countOf(cancelled, "move")} cancelled${finishing > 0 ? `; ${finishing} will finish` : ""}.`;
      };
      return { plan: planCancel(moves, preview), run };
    }
    case "backUp": {
      const { name } = action;
      const tables = action.tables && [...new Set(action.tables)];
      const backups = status.backup ? (await managers.backups()).backups : [];
      const run = async () => {
        const { recordedMs, problem } = await managers.createBackup({ id: randomUUID(), name, tables });
        if (recordedMs !== undefined) return `Backup ${name} is requested. No later write gets into it.`;
        throw await withdrawLateBackup(managers, name, problem?.message ?? "the slots' leaders have not answered");
      };
      const facts = { status, backups, tables: await managers.tables() };
      return { plan: planBackup({ ...action, tables }, facts, target), run };
    }
    default:
      return await prepareNodeAction(action, situation);
  }
}

/** Prepares an action on a node. The action uses the node's id, so that it never affects a replacement with the same name. */
async function prepareNodeAction(
  action: Extract<Action, { node: string }>,
  { managers, status, target }: Situation,
): Promise<Prepared> {
  const node = await managers.node(action.node);
  const { id, name } = node;
  if (node.state === "retired") throw new OperatingError("NodeRetired", `${name} is retired`);
  const drain = (isDraining: boolean) =>
    atEpoch(managers, (expectedEpoch) => managers.drain(id, { expectedEpoch, isDraining, owner: DRAIN_OWNER }));
  const offer = (plan: Plan, step: () => Promise<unknown>, message: string): Prepared => ({
    plan: { ...plan, effects: [...plan.effects, `node ${id}`] },
    run: () => step().then(() => message),
  });
  switch (action.kind) {
    case "handOver": {
      const plan = planHandOver(node, await managers.previewHandOver(id));
      const step = () => managers.handOver(id, { isRelieved: true, warmingMs: WARMING_LIMIT_MS });
      return offer(plan, step, `${name} is handing over its slots. Do not stop it before it leads none.`);
    }
    case "undoHandOver": {
      const step = () => managers.handOver(id, { isRelieved: false });
      return offer(planUndoHandOver(node), step, `${name} will lead its share of slots again.`);
    }
    case "drain": {
      const preview = await managers.previewDrain(id);
      return offer(planDrain(node, { preview, status }, target), () => drain(true), `${name} is draining.`);
    }
    case "undoDrain":
      return offer(planUndoDrain(node), () => drain(false), `${name} takes replicas again.`);
  }
}
