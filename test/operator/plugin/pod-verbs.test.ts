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
const MISSING = "pika: /data/lost-writes: does not exist\ncommand terminated with exit code 1\n";

test.each([
  [undefined, false],
  ["5", false],
  ["6", true],
])(
  "lost-writes passes --allow-none to the pod only from feature level 6 (level %s: %s)",
  async (featureLevel, isPassed) => {
    const start = (args: readonly string[]) => {
      expect(args.includes("--allow-none")).toBe(isPassed);
      const result = isPassed ? { exitCode: 0, stderr: "" } : { exitCode: 1, stderr: MISSING };
      return { stdout: Readable.from([]), ended: Promise.resolve(result) };
    };
    const link = { object: { status: { featureLevel } }, listPods: async () => [POD], kubectl: { start } };
    const stderr = new PassThrough();
    const options = { nodes: [], isJson: false };
    expect(await runLostWrites(link as unknown as ClusterLink, options, { stderr } as unknown as Stdio)).toBe(true);
    expect(String(stderr.read())).toBe("demo-nodes-0: no lost writes\n");
  },
);
