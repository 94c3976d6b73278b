/** Tests how the client of the command-line tools treats a cluster whose feature level is too low. */

import { expect, onTestFinished, test, vi } from "vitest";
import { ProvenCaller } from "../../../../node/base/auth/proven-caller.ts";
import { SystemClock } from "../../../../node/base/clock.ts";
import { MIN_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import { ManagerClient } from "../../../../operator/manager/api/client.ts";
import { putTableRequest, SECRET } from "../../../support/managers/managers.ts";

test("only the status is requested from an old cluster, and it is not requested again once the level suffices", async () => {
  let featureLevel = MIN_FEATURE_LEVEL - 1;
  const call = vi.spyOn(ProvenCaller.prototype, "call").mockImplementation(async () => {
    const body = Buffer.from(JSON.stringify({ featureLevel, tables: [] }));
    return { status: 200, headers: {}, body };
  });
  const options = { managers: ["http://127.0.0.1:1"], secret: SECRET, caller: "cli", refusesOldCluster: true };
  const client = new ManagerClient(options, new SystemClock());
  onTestFinished(() => {
    client.close();
    call.mockRestore();
  });
  await expect(client.putTable("t", putTableRequest())).rejects.toMatchObject({
    code: "ClusterTooOld",
    message: expect.stringContaining(`the cluster is at feature level ${featureLevel}`),
  });
  featureLevel++;
  await Promise.all([client.tables(), client.tables()]);
  expect(call.mock.calls.map(([{ path }]) => path)).toEqual(["/v1/status", "/v1/status", "/v1/tables", "/v1/tables"]);
});
