import { expect, test } from "vitest";
import type { TableReply } from "../../../../node/meta/manager-api.ts";
import { findCrowding } from "../../../../operator/api/v1alpha1/crowding.ts";
import { memberReply } from "../../../support/cluster-observations.ts";

test("only the living node that leads the table counts", () => {
  const table = { id: 1, isTogether: true, bytes: 5e9 } as TableReply;
  const full = (name: string, led: number, isAlive = true) =>
    memberReply(name, { isAlive, load: { diskBytes: 9e9, roomBytes: 0, tables: [[led, 1, 1]] } as never });
  const others = [full("other", 2), full("dead", 1, false)];
  expect(findCrowding(table, others)).toBeUndefined();
  expect(findCrowding(table, [...others, full("n", 1)])?.head).toBe(
    "n leads all slots, and has used 100 % of its disk",
  );
});
