import { expect, test } from "vitest";
import type { ContainerStatus, Pod } from "../../../operator/plugin/cluster-objects.ts";
import { PodLogs } from "../../../operator/plugin/pod-logs.ts";

function pod(status: Partial<ContainerStatus>): Pod {
  const metadata = { name: "demo-nodes-0", namespace: "shop", labels: { "app.kubernetes.io/component": "node" } };
  const containerStatuses = ["node", "sidecar"].map((name) => ({ name, restartCount: 0, ...status }));
  return { metadata, spec: { containers: [] }, status: { containerStatuses } };
}

test("following a pod's log yields each line once across broken streams, crashes and a replaced pod", async () => {
  const kubelet = { current: ["1.5Z a", "2.25Z b"], previous: [] as string[] };
  const logs = new PodLogs({
    async *stream(args) {
      const lines = args.includes("--previous") ? kubelet.previous : kubelet.current;
      yield Buffer.from(lines.map((line) => `2026-12-27T09:30:0${line}\n`).join(""));
    },
  });
  const read = async (status: Partial<ContainerStatus>) => {
    const sources = logs.list([pod(status)]).filter(({ hasMore }) => hasMore);
    const options = { sinceMs: undefined, follows: true, signal: new AbortController().signal };
    const lines = await Promise.all(sources.map((source) => Array.fromAsync(source.read(options), ({ text }) => text)));
    return lines.map((texts) => texts.join(""));
  };
  const running = { containerID: "1", state: { running: {} } };
  expect(await read({ state: { waiting: {} } })).toEqual([]);
  expect(await read(running)).toEqual(["ab"]);
  kubelet.current.push("2.25Z c", "2.3Z d");
  expect(await read(running)).toEqual(["cd"]);
  Object.assign(kubelet, { previous: [...kubelet.current, "3Z crash"], current: ["4Z e"] });
  expect(await read({ ...running, containerID: "2", restartCount: 1, lastState: { terminated: {} } })).toEqual([
    "crashe",
  ]);
  kubelet.current = ["5Z f"];
  const ended = { containerID: "3", state: { terminated: {} } };
  expect(await read(ended)).toEqual(["f"]);
  expect(await read(ended)).toEqual([]);
});
