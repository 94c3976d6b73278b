/**
 * `pika promote`: requests the promotion of a standby, and waits until the nodes have opened the table for writes.
 * The command is safe to repeat. It fails if the table was promoted at a different moment than the user requested.
 */

import { createInterface } from "node:readline";
import { delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { dropAbsent, isSameData } from "../../../node/base/plain-data.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import type { NodeReply, TableReply } from "../../../node/meta/api/manager-api.ts";
import type { Promotion, StandbyStatus } from "../../../node/meta/api/standby-api.ts";
import { DRY_RUN_END, describePlan } from "../../../node/meta/safety/step-plan.ts";
import type { ExpiryMode } from "../../../node/meta/tables/expiry-modes.ts";
import { countMarkOf } from "../../../node/meta/tables/key-count.ts";
import type { FoundCluster, Stdio } from "../cluster-finder.ts";
import { POLL_MS, STEP_TIMEOUT_MS, type StepDeps, untilAnswered } from "../steps/at-epoch.ts";
import { checkMoment, type MomentChecker } from "./check-moment.ts";
import { describeExpired, describeStandbyProgress, formatPromotion, StandbyStall } from "./standby-progress.ts";

export interface PromoteDeps extends StepDeps {
  readonly stdio: Pick<Stdio, "stdin">;
}

interface PromoteOptions {
  readonly table: string;
  readonly promotion: Promotion;
  /**
   * Whether the user chose the point in time of the promotion, with --backup, --time or --latest.
   * If not, the choice of an earlier request is kept. That choice may deliberately exclude a bad write, and rerunning a plain
   * `pika promote` to wait for the result must not undo it.
   */
  readonly hasMoment: boolean;
  /** The value of `--expiries`. If absent, the mode from an earlier promotion request for this table is kept. */
  readonly expiries?: ExpiryMode | undefined;
  /** If false, a user at a terminal is asked to confirm. */
  readonly isConfirmed: boolean;
  readonly isDryRun?: boolean | undefined;
}

export interface PromotionSource extends MomentChecker {
  table(name: string): Promise<Pick<TableReply, "spec" | "standby" | "isCountPartial"> & { readonly keys?: number }>;
  status(): Promise<{ readonly epoch: number }>;
  nodes(): Promise<readonly Pick<NodeReply, "name" | "state" | "isAlive" | "knownEpoch">[]>;
}

type Cluster = Pick<FoundCluster, "requestPromotion"> & { connectManagers(): Promise<PromotionSource> };
type Standby = Pick<TableReply, "spec" | "isCountPartial"> & {
  readonly standby: StandbyStatus;
  readonly keys: number | undefined;
};

/** The clocks of this machine and of the source may differ by this much. */
const CLOCK_SKEW_MS = 60_000;
/**
 * How long to wait for a promotion request to reach the managers. On Kubernetes, the request is written to the PikaTable, and the
 * operator must pass it on.
 */
const DELIVERY_MS = 60_000;
/**
 * After a promotion request reaches the managers, the replicator's status can be stale for this long.
 * A problem that it reports in that time may belong to an earlier request.
 */
const STALE_MS = 1500;
const MANAGER_FAULTS = ["ManagerUnavailable", "StoreUnavailable"];

/**
 * Runs `pika promote`.
 * @returns `isComplete: false` if the promoted table may lack data.
 * @throws OperatingError if the table is not promoted as requested.
 */
export async function runPromote(
  cluster: Cluster,
  options: PromoteOptions,
  deps: PromoteDeps,
): Promise<{ readonly isComplete: boolean }> {
  const { table, promotion, hasMoment } = options;
  const { output, clock } = deps;
  if ((promotion.timeMs ?? 0) > clock.wallMs() + CLOCK_SKEW_MS)
    throw new OperatingError(
      "InvalidOption",
      `--time ${formatTime(promotion.timeMs)} is in the future: check its zone`,
    );
  const managers = await cluster.connectManagers();
  let found = await readStandby(managers, table, deps);
  if (found.standby.state === "Promoted") output.line(`table ${table} was promoted before: nothing was changed`);
  else {
    const chosen = choosePromotion(options, found.spec.replicaOf?.promote);
    const check = () => checkRequest(managers, { ...options, promotion: chosen, found }, deps);
    const unchecked = await check();
    for (const line of describeRequest({ table, promotion: chosen, unchecked }, found)) output.line(line);
    if (options.isDryRun) {
      output.line(DRY_RUN_END);
      return { isComplete: true };
    }
    if (!options.isConfirmed && deps.stdio.stdin.isTTY === true) {
      await confirm(table, deps);
      // The standby kept applying writes while the user was at the prompt.
      // Check again that it has not passed the point in time at which it is to be promoted.
      if (unchecked === undefined) await check();
    }
    await cluster.requestPromotion(table, chosen);
    found = await awaitPromotion(managers, { table, promotion: chosen }, deps).finally(() => output.status(""));
  }
  const { reachedMs, shortfall } = found.standby;
  const stored = found.spec.replicaOf?.promote;
  if (hasMoment && (stored?.backup !== promotion.backup || stored?.timeMs !== promotion.timeMs)) {
    const text = `table ${table} was promoted by another request, at ${formatTime(reachedMs)}: for another moment, restore into a new table`;
    throw new OperatingError("Immutable", text);
  }
  if (options.expiries !== undefined && options.expiries !== (stored?.expiries ?? "keep")) {
    const text = `table ${table} was promoted by another request, with other --expiries: restore its moment into a new table`;
    throw new OperatingError("Immutable", text);
  }
  await awaitNodes(managers, deps);
  const access = found.spec.readOnly ? "stays read-only until you remove spec.readOnly" : "takes writes";
  output.line(`table ${table} is promoted and ${access}; it has its source's data as of ${formatTime(reachedMs)}`);
  const expired = describeExpired(found.standby);
  if (expired) output.line(expired);
  if (shortfall) output.line(`warning: it may lack data: ${shortfall.message}`);
  if (stored)
    output.line(`note: in its manifest, set spec.replicaOf.promote to ${formatPromotion(stored)}, or remove replicaOf`);
  return { isComplete: shortfall === undefined };
}

async function readStandby(managers: PromotionSource, table: string, deps: StepDeps): Promise<Standby> {
  const { spec, standby, keys, isCountPartial } = await untilAnswered(
    deps,
    () => managers.table(table),
    ...MANAGER_FAULTS,
  );
  if (standby !== undefined) return { spec, standby, keys, isCountPartial };
  throw new OperatingError("NotStandby", `table ${table} is not a standby: it was not created with spec.replicaOf`);
}

function choosePromotion({ promotion, hasMoment, expiries }: PromoteOptions, stored: Promotion | undefined): Promotion {
  const mode = expiries ?? stored?.expiries;
  return dropAbsent({ ...(!hasMoment && stored), ...promotion, expiries: mode === "keep" ? undefined : mode });
}

/**
 * Checks that the requested promotion is possible. There are three outcomes:
 * - If it is possible, returns undefined.
 * - If the requested backup or time could not be checked, returns the reason.
 * - If it is impossible, throws an OperatingError.
 */
async function checkRequest(
  managers: PromotionSource,
  { table, promotion, isDryRun, found }: PromoteOptions & { readonly found: Standby },
  deps: StepDeps,
): Promise<string | undefined> {
  const { backup, timeMs } = promotion;
  const stored = found.spec.replicaOf?.promote;
  const isStored = stored?.backup === backup && stored?.timeMs === timeMs;
  if (isStored || (backup ?? timeMs) === undefined) return undefined;
  return await checkMoment(managers, { table, moment: dropAbsent({ backup, timeMs }), waits: !isDryRun }, deps);
}

function describeRequest(
  { table, promotion, unchecked }: Pick<PromoteOptions, "table" | "promotion"> & { unchecked: string | undefined },
  { spec, standby, keys, isCountPartial }: Standby,
): string[] {
  const { backup, timeMs, expiries } = promotion;
  const expiryNote = "note: keys whose expiry has passed since that moment will be gone; --expiries shift keeps them";
  const source = spec.replicaOf ? ` of table ${spec.replicaOf.table} in ${spec.replicaOf.url}` : "";
  const moment = timeMs === undefined ? "the latest moment of the archive" : formatTime(timeMs);
  return [
    `table ${table} is a standby${source}: ${describeStandbyProgress(standby)}`,
    ...describePlan({
      step: "promote",
      effect: `${expiries ? `${expiries} all expiries, and ` : ""}open table ${table} for writes, which cannot be undone`,
      victim: { name: table, keyCount: keys, countMark: countMarkOf({ spec, isCountPartial }) },
      source: {
        name: `table ${spec.replicaOf?.table ?? table}`,
        moment: `at ${backup === undefined ? moment : `backup ${backup}`}`,
      },
      problems: [standby.problem?.message ?? [], unchecked ?? []].flat(),
    }),
    ...(timeMs !== undefined && expiries === undefined ? [expiryNote] : []),
    "warning: nothing fences the old primary; writes that it still takes never reach this table",
  ];
}

async function confirm(table: string, { output, stdio, signal }: PromoteDeps): Promise<void> {
  output.line("Type the table's name to promote it:");
  const lines = createInterface({ input: stdio.stdin, terminal: false, signal });
  const { value } = await lines[Symbol.asyncIterator]().next();
  lines.close();
  signal.throwIfAborted();
  if (value?.trim() !== table) throw new OperatingError("NotConfirmed", "not confirmed: nothing was changed");
}

async function awaitPromotion(
  managers: PromotionSource,
  { table, promotion }: Pick<PromoteOptions, "table" | "promotion">,
  deps: StepDeps,
): Promise<Standby> {
  const { output, clock, signal } = deps;
  const stall = new StandbyStall(clock);
  let freshFromMs: number | undefined;
  const deliveredByMs = clock.monotonicMs() + DELIVERY_MS;
  const isLatest = promotion.backup === undefined && promotion.timeMs === undefined;
  const otherOptions = isLatest ? "other options" : "another --time or --backup, or --latest";
  const giveUp = (cause: string): OperatingError =>
    new OperatingError(
      "NotPromoted",
      `table ${table} is not promoted yet: ${cause}\nThe request stays in force. Run the command again to go on waiting, or with ${otherOptions}.`,
    );
  for (let printed: string | undefined; ; await delay(clock, POLL_MS, signal)) {
    const found = await readStandby(managers, table, deps);
    const { standby } = found;
    if (standby.state === "Promoted") return found;
    if (freshFromMs === undefined && !isSameData(found.spec.replicaOf?.promote, promotion)) {
      if (clock.monotonicMs() < deliveredByMs) continue;
      throw giveUp("the request has not reached the managers; check the PikaTable's conditions, and the operator");
    }
    freshFromMs ??= clock.monotonicMs() + STALE_MS;
    output.status(describeStandbyProgress(standby));
    if (clock.monotonicMs() < freshFromMs) continue;
    const stuck = stall.observe(standby);
    if (stuck !== undefined) throw giveUp(stuck);
    if (standby.problem && standby.problem.reason !== printed) output.line(`waiting: ${standby.problem.message}`);
    printed = standby.problem?.reason;
  }
}

/**
 * Waits until every live node has received the topology in which the table is promoted.
 * A node refuses writes to the table until then.
 */
async function awaitNodes(managers: PromotionSource, deps: StepDeps): Promise<void> {
  const { clock, signal, output } = deps;
  const { epoch } = await untilAnswered(deps, () => managers.status(), ...MANAGER_FAULTS);
  for (const untilMs = clock.monotonicMs() + STEP_TIMEOUT_MS; ; await delay(clock, POLL_MS, signal)) {
    const nodes = await untilAnswered(deps, () => managers.nodes(), ...MANAGER_FAULTS);
    const behind = nodes.filter(
      ({ state, isAlive, knownEpoch }) => state !== "retired" && isAlive && knownEpoch < epoch,
    );
    if (behind.length === 0) return;
    if (clock.monotonicMs() < untilMs) continue;
    const names = behind.map(({ name }) => name).join(", ");
    return output.line(`warning: these nodes may refuse writes until they hear of the promotion: ${names}`);
  }
}
