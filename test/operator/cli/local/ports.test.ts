import { once } from "node:events";
import { createServer } from "node:net";
import { expect, test } from "vitest";
import type { LocalPlan } from "../../../../operator/cli/local/plan.ts";
import { refuseBusyPorts } from "../../../../operator/cli/local/ports.ts";
import { findPortBase } from "../../../support/processes/local-cluster.ts";

test("a busy port is reported, with a --port-base whose ports are free", async () => {
  const base = await findPortBase(1);
  const node = { clientPort: base + 21, peerPort: base + 22, httpPort: base + 23 };
  const plan = { host: "127.0.0.1", managerPorts: [base], nodes: [], leaving: [node] } as unknown as LocalPlan;
  await refuseBusyPorts(plan, base);
  const other = createServer().listen(base + 22, "127.0.0.1");
  await once(other, "listening");
  try {
    const refusal = await refuseBusyPorts(plan, base).then(
      () => "",
      (error: Error) => error.message,
    );
    const [, port, advised] = /^port (\d+) is in use; stop what uses it, .* --port-base (\d+)$/.exec(refusal) ?? [];
    expect(Number(port)).toBe(base + 22);
    expect(Number(advised)).toBeGreaterThan(base);
  } finally {
    other.close();
  }
});
