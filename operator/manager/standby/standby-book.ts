/**
 * Keeps the replicators' latest reports in memory, and derives the status of each standby.
 * A standby's lag is measured from the last point in time that its replicator reported reaching.
 * So the lag grows while the replicator is silent.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { dropAbsent, isSameData } from "../../../node/base/plain-data.ts";
import type {
  MomentCheck,
  PromotionMoment,
  StandbyProblem,
  StandbyReport,
  StandbyStatus,
} from "../../../node/meta/api/standby-api.ts";
import type { TableId } from "../../../node/meta/ids.ts";
import { LAGGING } from "../../diagnosis/rules/standbys.ts";
import { formatSeconds } from "../../diagnosis/wording.ts";
import { type ClusterState, isAwaitingSource, type TableRecord } from "../core/cluster-state.ts";

/**
 * While a replicator keeps reporting, reports with a lower claim number are ignored.
 * They come from a replicator that it replaced.
 * This ends once the replicator has been silent for this long, because after a restart it reports claim 0 itself.
 */
const CLAIM_MS = 5000;
/**
 * A user can ask whether a standby could be promoted at a given backup or time, which only the replicator can answer.
 * The manager keeps passing the question to the replicator until this long after the user's last request.
 */
const QUESTION_MS = 5000;
const SILENT_MS = 30_000;
/**
 * A standby counts as lagging if its lag exceeds `delaySeconds` by more than this.
 * Even an idle source's archive can be 30 s behind.
 */
const MAX_LAG_SECONDS = 120;

interface Entry {
  /**
   * The monotonic time of the replicator's last report.
   * Until the first report, it is the time at which this manager first saw the table.
   */
  readonly heardMs: number;
  readonly reportedMs?: number;
  readonly claim?: number;
  readonly reachedMs?: number | undefined;
  readonly copy?: StandbyReport["copy"];
  readonly problem?: StandbyProblem | undefined;
  readonly isSourceReadOnly?: true | undefined;
}

interface Question {
  readonly moment: PromotionMoment;
  /** When a user last asked whether the standby could be promoted at `moment`, on the monotonic clock. */
  readonly askedMs: number;
  check: MomentCheck;
}

export class StandbyBook {
  readonly #clock: Clock;
  readonly #entries = new Map<TableId, Entry>();
  readonly #questions = new Map<TableId, Question>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Updates which standbys are tracked. Call this with each committed state. */
  follow({ tables }: ClusterState): void {
    for (const id of this.#entries.keys()) if (!tables.get(id)?.table.standby) this.#entries.delete(id);
    for (const id of this.#questions.keys()) if (!this.#entries.has(id)) this.#questions.delete(id);
    for (const [id, { table }] of tables)
      if (table.standby && !this.#entries.has(id)) this.#entries.set(id, { heardMs: this.#clock.monotonicMs() });
  }

  /**
   * Whether to accept the report. False if it is about a deleted table of the same name,
   * or comes from a replicator that has been replaced.
   */
  accepts(id: TableId, { tableId = id, claim }: StandbyReport): boolean {
    return this.#entries.has(id) && tableId === id && claim >= this.activeClaimOf(id);
  }

  /** Returns the replicator's claim number from the last accepted report, or 0 if that report is not recent. */
  activeClaimOf(id: TableId): number {
    const { claim = 0, heardMs = 0 } = this.#entries.get(id) ?? {};
    return this.#clock.monotonicMs() - heardMs < CLAIM_MS ? claim : 0;
  }

  /**
   * Asks the replicator whether the standby could be promoted at the given backup or time, and returns the latest answer.
   * This replaces a pending question about a different backup or time.
   */
  ask(id: TableId, moment: PromotionMoment): MomentCheck {
    const open = isSameData(this.questionOf(id), moment) ? this.#questions.get(id) : undefined;
    const check = open?.check ?? { isAnswered: false };
    this.#questions.set(id, { moment, askedMs: this.#clock.monotonicMs(), check });
    return check;
  }

  questionOf(id: TableId): PromotionMoment | undefined {
    const question = this.#questions.get(id);
    return question && this.#clock.monotonicMs() - question.askedMs < QUESTION_MS ? question.moment : undefined;
  }

  note(id: TableId, { claim, isFilled, reachedMs, copy, problem, isSourceReadOnly, checked }: StandbyReport): void {
    const question = this.#questions.get(id);
    if (question && checked && isSameData(question.moment, checked.moment))
      question.check = { isAnswered: true, ...(checked.problem && { problem: checked.problem }) };
    const hasAskedSlots = isFilled !== undefined;
    this.#entries.set(id, {
      heardMs: this.#clock.monotonicMs(),
      reportedMs: Math.round(this.#clock.wallMs()),
      claim,
      reachedMs: hasAskedSlots ? reachedMs : (reachedMs ?? this.#entries.get(id)?.reachedMs),
      copy,
      problem,
      isSourceReadOnly,
    });
  }

  /** Returns the table's standby status, or undefined if it never was a standby. */
  statusOf(record: TableRecord): StandbyStatus | undefined {
    const { table, standby } = record;
    const isSourceOrdered = standby?.source?.orderedKeys;
    if (table.isPromoted) {
      const { reachedMs, atMs, shortfall, expired } = standby?.promoted ?? {};
      return { state: "Promoted", ...dropAbsent({ reachedMs, promotedMs: atMs, shortfall, expired, isSourceOrdered }) };
    }
    if (table.standby === undefined) return undefined;
    const entry = this.#entries.get(table.id) ?? { heardMs: this.#clock.monotonicMs() };
    const { reachedMs, reportedMs, copy, isSourceReadOnly } = entry;
    const lagSeconds =
      reachedMs === undefined ? undefined : Math.max(0, Math.floor((this.#clock.wallMs() - reachedMs) / 1000));
    const state = stateOf(record, entry);
    const isFollowing = state === "Following" || state === "Repairing";
    const problem = this.#findProblem(record, entry) ?? (isFollowing ? findLag(record, lagSeconds) : undefined);
    const source = { isSourceTogether: standby?.source?.leaders && (true as const), isSourceOrdered, isSourceReadOnly };
    return { state, ...dropAbsent({ reachedMs, lagSeconds, reportedMs, copy, problem, ...source }) };
  }

  #findProblem({ spec }: TableRecord, { heardMs, reportedMs, problem }: Entry): StandbyProblem | undefined {
    if (spec.replicaOf === undefined) {
      const message =
        "the metadata were rebuilt from the nodes, which do not know the source: apply the table's manifest with replicaOf again";
      return { reason: "SpecMissing", message };
    }
    const silentMs = this.#clock.monotonicMs() - heardMs;
    if (silentMs < SILENT_MS) return problem;
    const what =
      reportedMs === undefined ? "no replicator has reported to this manager" : "the replicator has stopped reporting";
    return {
      reason: "ReplicatorSilent",
      message: `${what}: check that \`pika replicate\` is running, and read its log`,
    };
  }
}

function stateOf(record: TableRecord, { copy }: Entry): StandbyStatus["state"] {
  if (isAwaitingSource(record)) return "Waiting";
  // A standby refuses reads while it is being filled with its source's data.
  // So report `Filling`, even if a promotion has been requested.
  if (record.table.standby === "filling") return "Filling";
  if (record.spec.replicaOf?.promote) return "Promoting";
  return copy === undefined ? "Following" : "Repairing";
}

/**
 * Returns a problem if the standby is too far behind its source.
 * The message names the limit instead of the current lag. It goes into a Kubernetes condition, which should not keep changing.
 */
function findLag({ spec }: TableRecord, lagSeconds = 0): StandbyProblem | undefined {
  const delaySeconds = spec.replicaOf?.delaySeconds ?? 0;
  if (lagSeconds - delaySeconds <= MAX_LAG_SECONDS) return undefined;
  const message =
    `the standby is more than ${formatSeconds(delaySeconds + MAX_LAG_SECONDS)} behind its source: ` +
    "check that the source's backup is healthy, and that the replicator keeps up";
  return { reason: LAGGING, message };
}
