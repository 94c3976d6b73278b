import { expect, test } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import type { HttpClient } from "../../../../node/base/network/http-client.ts";
import type { TopologyNode } from "../../../../node/meta/topology/topology.ts";
import { probeLiveness } from "../../../../operator/manager/failover/liveness-probe.ts";

test.each([
  ["ECONNREFUSED", "gone"],
  ["ENOTFOUND", "gone"],
  ["EAI_AGAIN", "silent"],
])("a liveness probe that fails with %s classifies the node as %s", async (code, pulse) => {
  const cause = Object.assign(new Error(code), { code });
  const http = { send: () => Promise.reject(new OperatingError("HttpFailed", code, { cause })) };
  expect(await probeLiveness(http as unknown as HttpClient, { host: "n0", httpPort: 1 } as TopologyNode)).toBe(pulse);
});
