import { expect, test } from "vitest";
import type { TableReply } from "../../../../../node/meta/api/manager-api.ts";
import { healthOfTable } from "../../../../../operator/controllers/core/health/health.ts";
import { type ReportedStatus, reportedPartOf } from "../../../../../operator/controllers/core/health/notices.ts";
import { warningsOfTable } from "../../../../../operator/controllers/core/health/warnings.ts";
import { eventsOfTable } from "../../../../../operator/controllers/status/core/status-events.ts";
import type { TableObservation } from "../../../../../operator/controllers/table/core/table-observation.ts";
import { describeUneven } from "../../../../../operator/manager/insight/core/uneven-range.ts";
import { tableReply } from "../../../../console/server/core/snapshots.ts";
import { leads, withFindings } from "../../../../support/operator/cluster-observations.ts";

test("a range that is too large or too hot causes one warning event, which is not repeated after a manager outage or election", () => {
  const uneven = (["RangeTooLarge", "RangeTooHot"] as const).map((kind) => ({
    kind,
    slot: 3,
    message: describeUneven(kind, "t1", 3),
  }));
  const replies: (TableReply | undefined)[] = [
    tableReply(1),
    tableReply(1, { unevenRanges: uneven.slice(0, 1) }),
    undefined,
    tableReply(1, { isSettling: true }),
    tableReply(1, { unevenRanges: uneven }),
    tableReply(1),
  ];
  let status: ReportedStatus = { conditions: [] };
  const events = replies.map((reply) => {
    const before = status;
    const view = reply && withFindings({ ...leads(3), tables: [reply] });
    const [manager, known] = [view ?? { kind: "Unavailable" }, view?.tables[0]];
    const observation = { live: { status }, spec: {}, manager } as unknown as TableObservation;
    const report = warningsOfTable(observation, known, healthOfTable(observation, known));
    status = { conditions: report.conditions, ...reportedPartOf(before, report) };
    return eventsOfTable(before, status, report.notices);
  });
  const warning = (reason: string, command: string) => [
    { type: "Warning", reason, message: expect.stringMatching(`slot 3 .*\`kubectl pika ${command} t1\``) },
  ];
  expect(events).toMatchObject([
    [],
    warning("RangeTooLarge", "ranges"),
    [],
    [],
    warning("RangeTooHot", "status --table"),
    [],
  ]);
  expect(status.conditions).toEqual([]);
});
