/** Clients that write through the Service of a cluster cause no write to the Kubernetes API, but for the keys and the storage that they use. */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { SystemClock } from "../../node/base/clock.ts";
import { hasCluster } from "../kube/cluster/needs.ts";
import { Shop } from "../kube/stage/shop.ts";
import { waitFor } from "../support/wait-for.ts";

/** The operator reconciles an idle cluster every few seconds. */
const WATCHED_MS = 60_000;
/** What it has to say of the cluster's start is said when it said nothing for so long. */
const QUIET_MS = 6000;
/** A table or cluster that grows gets a status at most every 20 seconds, so a minute can begin and end with one. */
const MAX_KEY_WRITES = 4;

const clock = new SystemClock();

describe.runIf(hasCluster())("while clients write", () => {
  let shop: Shop;
  beforeAll(async () => {
    shop = await Shop.open();
  });
  afterAll(() => shop?.close());

  /** The operator's writes so far, without its Lease and with those to tables and clusters apart, and its reconciles. */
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
