/**
 * What the operator writes while there is nothing to do: nothing, in minutes in which everything is listed again and again,
 * and on a clock that runs fast, in which all of its own intervals pass: resyncs of the controllers, whole lists.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { API_TIMEOUT_MS } from "../../operator/kube/kube-client.ts";
import { RECONCILE_TIMEOUT_MS } from "../../operator/runtime/controller.ts";
import { hasControlPlane } from "../kube/control-plane/shared-control-plane.ts";
import { OperatorGround } from "../kube/ground/operator-ground.ts";
import { HastyClock } from "../support/clocks/hasty-clock.ts";
import { restingPlace } from "./resting-place.ts";

const clock = new SystemClock();
const WATCHED_MS = 130_000;
const LIST_EVERY_MS = 30_000;
/** 130 s are 43 minutes. */
const HASTE = 20;
/** Each reconcile of the refused cluster asks the API server for its missing Secrets. A timeout would rightly change its status. */
const SPARED_MS = [API_TIMEOUT_MS, RECONCILE_TIMEOUT_MS];

describe.runIf(hasControlPlane())("over several idle minutes, the operator", () => {
  let ground: OperatorGround;
  beforeAll(async () => {
    ground = await OperatorGround.open();
  }, 60_000);
  afterAll(() => ground?.close(), 60_000);

  // Both at once: they wait.
  test.concurrent.each([
    ["keeps relisting all objects", true, undefined],
    ["runs its periodic resyncs", false, new HastyClock(HASTE, SPARED_MS)],
  ])(
    "writes nothing while it %s",
    async (what, isListed, ownClock) => {
      const { place, operator, deception, reconciles, listAgain } = await restingPlace(ground, ownClock);
      // What waits in vain is called stalled after its deadline, once.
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
