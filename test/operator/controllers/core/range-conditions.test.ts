import { expect, test } from "vitest";
import type { TableReply } from "../../../../node/meta/manager-api.ts";
import { newsOfTable } from "../../../../operator/controllers/core/news.ts";
import { judgeRanges } from "../../../../operator/controllers/core/range-conditions.ts";
import type { TableObservation } from "../../../../operator/controllers/core/table-observation.ts";
import { describeUneven } from "../../../../operator/manager/insight/core/uneven-range.ts";
import { tableReply } from "../../../console/server/core/snapshots.ts";

test("an uneven range is one warning, also over an outage and an election of the managers", () => {
  const uneven = (["RangeTooLarge", "RangeTooHot"] as const).map((kind) => ({
    ...{ kind, slot: 3 },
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
  let status: { conditions: ReturnType<typeof judgeRanges> } = { conditions: [] };
  const news = replies.map((known) => {
    const before = status;
    const observation = { live: { status }, manager: { kind: known ? "Leads" : "Away" } };
    status = { conditions: judgeRanges(observation as unknown as TableObservation, known) };
    return newsOfTable(before, status);
  });
  const warning = (reason: string, command: string) => [
    { type: "Warning", reason, message: expect.stringMatching(`slot 3 .*\`kubectl pika ${command} t1\``) },
  ];
  expect(news).toMatchObject([
    [],
    warning("RangeTooLarge", "ranges"),
    [],
    [],
    warning("RangeTooHot", "status --table"),
    [],
  ]);
  expect(status.conditions).toEqual([]);
});
