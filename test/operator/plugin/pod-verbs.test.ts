import { PassThrough, Readable } from "node:stream";
import { expect, test } from "vitest";
import type { Stdio } from "../../../operator/cli/cluster-finder.ts";
import type { ClusterLink } from "../../../operator/plugin/cluster-link.ts";
import { runInArchiver, runLostWrites } from "../../../operator/plugin/pod-verbs.ts";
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

test.each([
  [[], "backup delete x --url s3://b --manager https://m --secret-file /s"],
  [["--cluster-id=other"], "backup delete x --cluster-id=other --url s3://b"],
])(
  "backup delete in the archiver's pod asks the managers only about their own backups: %j",
  async (flags, expected) => {
    const args = "backup run --managers https://m --secret-file /s --url s3://b".split(" ");
    const pod = {
      metadata: { name: "demo-archiver-1", labels: { [COMPONENT_LABEL]: "archiver" } },
      spec: { containers: [{ name: "archiver", args }] },
      status: { containerStatuses: [{ name: "archiver", state: { running: {} } }] },
    };
    let command = "";
    const start = (words: readonly string[]) => {
      command = words.join(" ");
      return { stdout: Readable.from([]), ended: Promise.resolve({ exitCode: 0, stderr: "" }) };
    };
    const link = {
      refuseOldCluster: () => {},
      object: { spec: { backup: {} } },
      listPods: async () => [pod],
      kubectl: { start },
    };
    const stdio = { stderr: new PassThrough() } as unknown as Stdio;
    await runInArchiver(link as unknown as ClusterLink, ["backup", "delete", "x", ...flags], { stdio });
    expect(command.split(" -- pika ")[1]).toBe(expected);
  },
);
