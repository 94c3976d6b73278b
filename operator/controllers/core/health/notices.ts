/**
 * Tracks which problems have already caused a Warning event. Pure.
 * `status.reported` identifies each problem by its condition, reason and subjects, and never by its message.
 * So an event is not repeated when the operator restarts or the wording changes.
 */

import { MAX_REPORTED, MAX_SUBJECTS, type ReportedProblem } from "../../../api/v1alpha1/conditions.ts";
import type { Condition } from "../../../kube/core/status-change.ts";

/** A problem that deserves one Warning event. */
export interface Notice {
  /** The type of the condition that shows the problem. */
  readonly condition: string;
  readonly reason: string;
  /** The things that the problem affects, such as node names. Each new subject triggers a new event. */
  readonly subjects: readonly string[];
  /**
   * If true, the problem causes only one event, even if more names are added to `subjects` later.
   * This suits a problem that spreads from node to node.
   */
  readonly isOneEvent?: boolean;
  readonly message: string;
}

/**
 * Conditions for a status. `notices` lists the problems that they show, each of which may cause a Warning event.
 * A condition that is copied from the previous status has no notices.
 */
export interface Report {
  readonly conditions: readonly Condition[];
  readonly notices?: readonly Notice[];
  /** The types of the conditions that were copied from the previous status, because their current state is unknown. */
  readonly kept?: readonly string[];
}

/** A status, and the problems that may need an event once it is written. */
export interface StatusReport<Status> {
  readonly status: Status;
  readonly notices: readonly Notice[];
}

export interface ReportedStatus {
  readonly conditions?: readonly Condition[] | undefined;
  readonly reported?: readonly ReportedProblem[] | undefined;
}

export function keepConditions(status: ReportedStatus | undefined, isKept: (type: string) => boolean): Report {
  const conditions = status?.conditions?.filter(({ type }) => isKept(type)) ?? [];
  return { conditions, kept: conditions.map(({ type }) => type) };
}

export function joinReports(reports: readonly Report[]): Required<Report> {
  return {
    conditions: reports.flatMap(({ conditions }) => conditions),
    notices: reports.flatMap(({ notices = [] }) => notices),
    kept: reports.flatMap(({ kept = [] }) => kept),
  };
}

/** Computes the new value of `status.reported`, which lists the current problems that have already caused a Warning event. */
export function reportedPartOf(
  previous: ReportedStatus | undefined,
  { notices = [], kept = [] }: Report,
): { readonly reported?: ReportedProblem[] } {
  const current = [...Map.groupBy(notices, keyOf).values()].flatMap((alike) => {
    const subjects = [...new Set(alike.flatMap((notice) => notice.subjects))].slice(0, MAX_SUBJECTS);
    return alike.slice(0, 1).map(({ condition, reason }) => ({ condition, reason, subjects }));
  });
  const reported = [...(previous?.reported ?? []).filter(({ condition }) => kept.includes(condition)), ...current]
    .toSorted((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1))
    .slice(0, MAX_REPORTED);
  return reported.length === 0 ? {} : { reported };
}

/** Returns the problems that need a Warning event: those that `status.reported` lists in `after`, but not yet in `before`. */
export function findNewNotices(
  before: ReportedStatus | undefined,
  after: ReportedStatus,
  notices: readonly Notice[],
): Notice[] {
  return notices.filter((notice) => {
    const [was, is] = [before, after].map((status) => status?.reported?.find((one) => keyOf(one) === keyOf(notice)));
    if (is === undefined) return false;
    if (was === undefined) return true;
    if (notice.isOneEvent) return false;
    return notice.subjects.some((subject) => is.subjects.includes(subject) && !was.subjects.includes(subject));
  });
}

function keyOf({ condition, reason }: Pick<Notice, "condition" | "reason">): string {
  return `${condition} ${reason}`;
}
