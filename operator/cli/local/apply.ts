/**
 * Implements `pika apply -f FILE…`, the equivalent of `kubectl apply` for a running local cluster.
 * It validates the manifests, passes them to the `pika up` process, and waits until they have taken effect.
 * - It refuses to change a table's slot count.
 * - It keeps tables that the manifests omit. Only `--recreate` deletes a table.
 */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { OptionTable } from "../../../node/base/options.ts";
import { isRunning } from "../../../node/base/process/process-mark.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import { DRY_RUN_END } from "../../../node/meta/safety/step-plan.ts";
import { readManifest } from "../../api/v1alpha1/manifest.ts";
import { describeBackups } from "../backup/local-backups.ts";
import { deleteForRestore, type RecreateDeps } from "../backup/recreate-table.ts";
import type { Output } from "../output.ts";
import { longestApplyMs } from "./apply-deadlines.ts";
import { readFiles } from "./manifest-files.ts";
import type { LocalPlan } from "./plan.ts";
import { type ClusterRecord, StateDirectory } from "./state-directory.ts";
import { describeReady, describeWaiting, planManifest, refuseOrphans } from "./up.ts";

/**
 * How much longer `pika apply` waits than the `pika up` process that does the work.
 * So `pika up` normally times out first, and can report why.
 * The exception is while replicas are copied, because only `pika up` extends its timeout for that.
 */
const GRACE_MS = 30_000;
const POLL_MS = 50;

export interface ApplyDeps {
  readonly output: Output;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** The options that `spec.nodes.config` may set. */
  readonly nodeOptions: OptionTable;
}

/**
 * Runs `pika apply`, and normally returns true. It returns false if it waited for the promotion of a standby that may have missed
 * some of its source's writes.
 * @throws OperatingError that says what is wrong with the manifest, or why it did not take effect.
 */
export async function runApply(
  options: {
    readonly files: readonly string[];
    readonly dataDir: string;
    readonly waits: boolean;
    readonly isDryRun?: boolean;
    readonly recreate?:
      | { readonly name: string; readonly overwritten: string | undefined; readonly deps: RecreateDeps }
      | undefined;
  },
  deps: ApplyDeps,
): Promise<boolean> {
  const files = readFiles(options.files);
  const { nodeOptions } = deps;
  const manifest = readManifest(files);
  const draft = planManifest(manifest, { portBase: 0, hasEtcd: true, nodeOptions });
  const state = new StateDirectory(options.dataDir, draft.cluster);
  const record = state.readRecord();
  if (!record || !isRunning(record.supervisor)) {
    if (record) refuseOrphans(record, state);
    throw new OperatingError(
      "NotRunning",
      `no local cluster ${draft.cluster} runs from ${options.dataDir}; start it with ${state.commandFor("up")}`,
    );
  }
  for (const notice of describeChange(draft, record)) deps.output.line(notice);
  const plan = planManifest(manifest, { portBase: record.portBase, host: record.host, hasEtcd: true, nodeOptions });
  const { recreate, isDryRun = false } = options;
  if (recreate) await deleteForRestore({ ...recreate, plan, dataDir: options.dataDir, state, isDryRun }, recreate.deps);
  if (isDryRun) {
    deps.output.line(DRY_RUN_END);
    return true;
  }
  state.writeManifest(files);
  process.kill(record.supervisor.pid, "SIGHUP");
  const deadlineMs = longestApplyMs(draft.tables.length) + GRACE_MS;
  const applied = await untilApplied(state, { generation: record.generation, deadlineMs, waits: options.waits }, deps);
  for (const notice of plan.notices) deps.output.line(`note: ${notice}`);
  for (const line of describeReady(plan, state, applied)) deps.output.line(line);
  for (const line of describeBackups(plan, state, applied.restoring)) deps.output.line(line);
  const { heldQuotas = [] } = applied;
  if (options.waits && heldQuotas.length > 0) throw new OperatingError("NotApplied", heldQuotas.join("\n"));
  for (const note of heldQuotas) deps.output.line(`note: ${note}`);
  return !options.waits || !applied.standbys?.some(({ hasShortfall }) => hasShortfall);
}

/** Describes in advance what the new manifests will and will not change. */
function describeChange(plan: LocalPlan, record: ClusterRecord): string[] {
  const lines: string[] = [];
  const added = plan.nodes.length - record.nodes.length;
  if (added > 0) lines.push(`${countOf(added, "more node")}: ${describeGrowth(plan)}`);
  if (added < 0) {
    const names = record.nodes.slice(added).map(({ name }) => name);
    const data = plan.onScaleIn === "Delete" ? "deleted" : "kept";
    lines.push(`${names.join(", ")} will be drained, stopped and retired; data directories are ${data}`);
  }
  const changed = new Set(
    [...Object.entries(plan.startFlags), ...Object.entries(record.startFlags)].map(([flag]) => flag),
  );
  for (const flag of [...changed].toSorted()) {
    if (plan.startFlags[flag] === record.startFlags[flag]) continue;
    lines.push(`--${flag} takes effect when the nodes restart: run \`pika down\`, then \`pika up\``);
  }
  const wanted = new Set(plan.tables.map(({ name }) => name));
  for (const { name } of record.tables) {
    if (!wanted.has(name)) lines.push(`table ${name} is not in the manifests: it is kept with its data`);
  }
  if (record.heldBackups && !plan.backup)
    lines.push("spec.backup is not in the manifests: the archiver stops, and the archive is kept");
  for (const name of record.heldBackups ?? []) {
    if (plan.backup?.held.every((held) => held.name !== name))
      lines.push(`PikaBackup ${name} is not in the manifests: it is released, and retention will delete it`);
  }
  return lines;
}

function describeGrowth({ placement }: LocalPlan): string {
  return `replicas move there ${placement.placement?.rebalance === "Manual" ? "with `pika rebalance`" : "until the nodes are even"}`;
}

/**
 * Polls cluster.json until the supervisor has applied the manifests. Gives up after `deadlineMs`, except in two cases:
 * - If `waits` is set, the deadline covers only the time until the supervisor reads the manifests.
 *   Moving replicas may then take any time.
 * - The deadline does not run while nodes convert their data from LevelDB.
 */
async function untilApplied(
  state: StateDirectory,
  {
    generation,
    deadlineMs,
    waits,
  }: { readonly generation: number; readonly deadlineMs: number; readonly waits: boolean },
  deps: ApplyDeps,
): Promise<ClusterRecord> {
  let endMs = deps.clock.monotonicMs() + deadlineMs;
  let printed = "";
  while (deps.clock.monotonicMs() < endMs) {
    const record = state.readRecord();
    if (!record || !isRunning(record.supervisor))
      throw new OperatingError("NotRunning", "the cluster was stopped before the manifests were applied");
    const moves = record.generation > generation && record.phase === "ready" && waits ? record.moves : undefined;
    if (moves?.obstacle !== undefined) {
      deps.output.status("");
      throw new OperatingError("MovesBlocked", moves.obstacle);
    }
    if ((waits || record.isConverting) && record.generation > generation) endMs = deps.clock.monotonicMs() + deadlineMs;
    if (!moves && record.generation > generation && record.phase === "ready") {
      deps.output.status("");
      for (const note of record.message.split("\n").filter((line) => line !== "")) deps.output.line(`note: ${note}`);
      return record;
    }
    if (record.generation > generation && record.phase === "failed") {
      throw new OperatingError("NotApplied", record.message);
    }
    if (record.generation > generation && record.phase === "starting" && record.message !== printed) {
      printed = record.message;
      if (printed !== "") deps.output.line(describeWaiting(printed));
    }
    deps.output.status(moves?.text || (record.generation > generation && record.progress) || "applying");
    await delay(deps.clock, POLL_MS, deps.signal);
  }
  throw new OperatingError(
    "NotReady",
    `not ready after ${deadlineMs / 1000} s; ${state.commandFor("status")} says what is missing`,
  );
}
