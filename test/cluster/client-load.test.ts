/**
 * Checks that a client write load causes no writes to the Kubernetes API, except for status updates of key
 * counts and storage usage.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { SystemClock } from "../../node/base/clock.ts";
import { hasCluster } from "../kube/cluster/needs.ts";
import { Shop } from "../kube/stage/shop.ts";
import { waitFor } from "../support/wait-for.ts";

/**
 * How long the test observes the operator.
 * This covers many reconciles, because an idle cluster is reconciled every few seconds.
 */
const WATCHED_MS = 60_000;
/** After this long without a write, the operator is assumed to have finished reporting the cluster's startup. */
const QUIET_MS = 6000;
/** A growing table or cluster gets a status update at most every 20 seconds, so one minute can contain up to four. */
const MAX_KEY_WRITES = 4;

const clock = new SystemClock();

describe.runIf(hasCluster())("while clients write", () => {
  let shop: Shop;
  beforeAll(async () => {
    shop = await Shop.open();
  });
  afterAll(() => shop?.close());

  /**
   * Reads the operator's counts of reconciles and API writes. `writes` excludes the Lease and Pika's custom resources.
   * Writes to PikaClusters and PikaTables are counted separately.
   */
  const countRequests = async (): Promise<
    Record<"writes" | "clusterWrites" | "tableWrites" | "reconciles", number>
  > => {
    const url = `http://${shop.operator.status.podIP}:9240/metrics`;
    const script = `fetch("${url}").then((answer) => answer.text()).then(console.log)`;
    const lines = (await shop.stage.cluster.tree.run([process.execPath, "-e", script])).split("\n");
    const sum = (pattern: RegExp, except?: RegExp): number =>
      lines
        .filter((line) => pattern.test(line) && !except?.test(line))
        .reduce((total, line) => total + Number(line.slice(line.lastIndexOf(" ") + 1)), 0);
    return {
      writes: sum(/^pika_operator_api_requests_total\{/, /verb="(get|list|watch)"|resource="(leases|pika)/),
      clusterWrites: sum(/^pika_operator_api_requests_total\{.*resource="pikaclusters/, /verb="(get|list|watch)"/),
      tableWrites: sum(/^pika_operator_api_requests_total\{.*resource="pikatables/, /verb="(get|list|watch)"/),
      reconciles: sum(/^controller_runtime_reconcile_total\{/),
    };
  };

  test("the operator's only API writes during one minute are a few status updates of key counts and storage usage", async () => {
    const report = await shop.underLoad("rest", async () => {
      let last = { writes: -1, sinceMs: 0 };
      const isQuiet = async (): Promise<boolean> => {
        const { writes } = await countRequests();
        if (writes !== last.writes) last = { writes, sinceMs: clock.monotonicMs() };
        return clock.monotonicMs() - last.sinceMs > QUIET_MS;
      };
      await waitFor(isQuiet, { timeoutMs: 45_000, what: "the operator to have said all of the start" });
      const before = await countRequests();
      expect(before.writes).toBeGreaterThan(0);
      const untilMs = clock.monotonicMs() + WATCHED_MS;
      await waitFor(() => clock.monotonicMs() > untilMs, { timeoutMs: 2 * WATCHED_MS });
      const after = await countRequests();
      const events = await shop.namespace.kubectl([
        "get",
        "events",
        "--field-selector=involvedObject.kind=PikaCluster",
      ]);
      expect(after.writes, events).toBe(before.writes);
      expect(after.clusterWrites - before.clusterWrites, events).toBeLessThanOrEqual(MAX_KEY_WRITES);
      expect(after.tableWrites - before.tableWrites).toBeOneOf([1, 2, 3, MAX_KEY_WRITES]);
      expect(after.reconciles).toBeGreaterThan(before.reconciles);
    });
    expect(report.errors).toEqual({});
  }, 480_000);
});
