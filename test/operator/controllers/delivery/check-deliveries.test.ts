/** Tests how long the operator tries to empty a Secret, in virtual time. */

import { expect, test } from "vitest";
import { formatMoment } from "../../../../node/base/text/format-time.ts";
import { checkDeliveries } from "../../../../operator/controllers/delivery/check-deliveries.ts";
import { Outcome } from "../../../../operator/controllers/step-runner.ts";
import type { TableContext } from "../../../../operator/controllers/table/context.ts";
import { ApiError } from "../../../../operator/kube/api-error.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { NOW_MS, observe } from "../../../support/operator/cluster-observations.ts";

const HOUR_MS = 3_600_000;

/** A PikaTable with a recorded Secret that it no longer lists. The API server answers each request with `status`. */
function scene(status: number, metadata: object = {}) {
  const clock = new VirtualClock(NOW_MS);
  const events: string[] = [];
  let deliveries: readonly object[] | undefined = [{ namespace: "shop", name: "orders" }];
  const runtime = {
    client: { get: () => Promise.reject(new ApiError("refused", { status, reason: "" })) },
    events: { record: ({ reason }: { reason: string }) => events.push(reason) },
  };
  const caches = { clusters: { byKey: () => observe({ nodes: {} }).live }, tables: { byIndex: () => [] } };
  const check = async (afterMs: number) => {
    clock.advance(afterMs);
    const live = { metadata: { namespace: "team", name: "orders", ...metadata }, spec: {}, status: { deliveries } };
    const { signal } = new AbortController();
    const context = { live, runtime, caches, clock, signal, outcome: new Outcome() } as unknown as TableContext;
    const blocker = await checkDeliveries(context);
    deliveries = context.deliveries?.records;
    return { blocker: blocker?.reason, recordCount: deliveries?.length, events: [...events] };
  };
  return check;
}

const GIVEN_UP = { blocker: undefined, recordCount: 0, events: ["SecretAbandoned"] };
const DELETED = { deletionTimestamp: formatMoment(NOW_MS) };

test("a refused Secret is retried for a day without blocking the table, and then abandoned with an event", async () => {
  const check = scene(403);
  const trying = { blocker: undefined, recordCount: 1, events: [] };
  expect([await check(0), await check(23 * HOUR_MS), await check(2 * HOUR_MS)]).toEqual([trying, trying, GIVEN_UP]);
});

test("a team that refuses its Secret delays the deletion of a PikaTable only briefly", async () => {
  const check = scene(403, DELETED);
  const trying = { blocker: "Terminating", recordCount: 1, events: [] };
  expect([await check(20_000), await check(20_000)]).toEqual([trying, GIVEN_UP]);
});

test("a failure of the API server never makes the operator abandon a Secret", async () => {
  expect(await scene(500, DELETED)(48 * HOUR_MS)).toEqual({ blocker: "Terminating", recordCount: 1, events: [] });
});
