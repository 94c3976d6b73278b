/**
 * Checks that an idle operator writes nothing for minutes. In one case, the operator has to relist all objects repeatedly.
 * In the other, its clock runs fast, so that all its periodic work comes due: controller resyncs and full lists.
 */

import { describe, expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { API_TIMEOUT_MS } from "../../operator/kube/kube-client.ts";
import { RECONCILE_TIMEOUT_MS } from "../../operator/runtime/controller.ts";
import { hasControlPlane } from "../kube/control-plane/shared-control-plane.ts";
import { useLastingGround } from "../kube/ground/ground-hooks.ts";
import { HastyClock } from "../support/clocks/hasty-clock.ts";
import { restingPlace } from "./resting-place.ts";

const clock = new SystemClock();
const WATCHED_MS = 130_000;
const LIST_EVERY_MS = 30_000;
/** The speed-up of the operator's clock. The test's 130 s then cover 43 minutes. */
const HASTE = 20;
/**
 * Timeouts that run in real time despite the fast clock. Each reconcile of the cluster `refused` requests its missing Secrets
 * from the API server, and a timeout of that request would correctly change the cluster's status.
 */
const SPARED_MS = [API_TIMEOUT_MS, RECONCILE_TIMEOUT_MS];

describe.runIf(hasControlPlane())("over several idle minutes, the operator", () => {
  const ground = useLastingGround();

  // Both cases mostly wait, so they run concurrently.
  test.concurrent.each([
    ["keeps relisting all objects", true, undefined],
    ["runs its periodic resyncs", false, new HastyClock(HASTE, SPARED_MS)],
  ])(
    "writes nothing while it %s",
    async (what, isListed, ownClock) => {
      const { place, operator, deception, reconciles, listAgain } = await restingPlace(ground, ownClock);
      // Two tables can never become ready, and get one status write (Stalled) at their deadline.
      // Start counting writes after that.
      const stalled = { type: "Stalled", status: "True" };
      if (ownClock) for (const table of ["wide", "lonely"]) await place.until("pikatables", table, stalled);
      const [written, reconcilesBefore, lists] = [operator.writes().length, await reconciles(), deception.listCount];
      const untilMs = clock.monotonicMs() + WATCHED_MS;
      while (clock.monotonicMs() < untilMs) {
        if (isListed) await listAgain();
        else deception.endWatches();
        await delay(clock, LIST_EVERY_MS);
      }
      const now = await reconciles();
      process.stdout.write(
        `at rest, ${what}: ${operator.writes().length - written} writes; ${WATCHED_MS / 1000} s, ` +
          `${now.pikacluster - reconcilesBefore.pikacluster} reconciles of clusters, ` +
          `${now.pikatable - reconcilesBefore.pikatable} of tables, ` +
          `${deception.listCount - lists} lists\n`,
      );
      expect(operator.writes().slice(written)).toEqual([]);
      expect(now.pikacluster - reconcilesBefore.pikacluster).toBeGreaterThan(10);
      expect(deception.listCount - lists).toBeGreaterThanOrEqual(deception.watchCount);
    },
    400_000,
  );
});
