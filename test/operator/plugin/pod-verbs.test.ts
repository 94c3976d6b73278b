import { PassThrough, Readable } from "node:stream";
import { expect, test } from "vitest";
import type { Stdio } from "../../../operator/cli/cluster-finder.ts";
import type { ClusterLink } from "../../../operator/plugin/cluster-link.ts";
import { runLostWrites } from "../../../operator/plugin/pod-verbs.ts";
import { COMPONENT_LABEL } from "../../../operator/resources/child-names.ts";

const POD = {
  metadata: { name: "demo-nodes-0", labels: { [COMPONENT_LABEL]: "node" } },
  status: { containerStatuses: [{ name: "node", state: { running: {} } }] },
};

test("lost-writes succeeds for a node without lost writes, and says so", async () => {
  const start = (args: readonly string[]) => {
    expect(args).toContain("--allow-none");
    return { stdout: Readable.from([]), ended: Promise.resolve({ exitCode: 0, stderr: "" }) };
  };
  const link = { refuseOldCluster: () => {}, listPods: async () => [POD], kubectl: { start } };
  const stderr = new PassThrough();
  const options = { nodes: [], isJson: false };
  expect(await runLostWrites(link as unknown as ClusterLink, options, { stderr } as unknown as Stdio)).toBe(true);
  expect(String(stderr.read())).toBe("demo-nodes-0: no lost writes\n");
});
