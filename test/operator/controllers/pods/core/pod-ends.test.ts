import { expect, test } from "vitest";
import type { Pod } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { reportLastEnd } from "../../../../../operator/controllers/pods/core/pod-ends.ts";

const AT = "2026-01-01T00:00:00Z";
const NOW_MS = Date.parse(AT) + 3_600_000;

function pod(
  terminated: object,
  over: { readonly name?: string; readonly container?: string; readonly limit?: string } = {},
): Pod {
  const { name = "demo-nodes-1", container = "node", limit } = over;
  const resources = limit === undefined ? {} : { limits: { memory: limit } };
  return {
    metadata: { name, labels: { "app.kubernetes.io/component": "node" } },
    spec: { containers: [{ name: container, resources }] },
    status: { containerStatuses: [{ name: container, state: { running: {} }, lastState: { terminated } }] },
  } as unknown as Pod;
}

const lastEnd = (pods: readonly Pod[], nowMs: number) => reportLastEnd(pods, nowMs).conditions[0];
const ended = (exitCode: number, reason = "Error", finishedAt = AT) => ({ exitCode, reason, finishedAt });

test("an OOM-killed node is reported with its memory limit and the remedy", () => {
  expect(lastEnd([pod(ended(137, "OOMKilled"), { limit: "200Mi" })], NOW_MS)).toEqual({
    type: "ProcessEnded",
    status: "True",
    reason: "OOMKilled",
    message:
      "demo-nodes-1 was killed at 2026-01-01T00:00:00Z because it exceeded its memory limit of 200Mi (OOMKilled): " +
      "raise spec.nodes.podTemplate.resources.limits.memory, or lower spec.nodes.config.cacheBytes",
  });
  expect(lastEnd([pod(ended(137, "OOMKilled"))], NOW_MS)?.message).toContain("its Kubernetes node ran out of memory");
});

test.each([
  [135, "DiskReadError"],
  [134, "Aborted"],
  [137, "Killed"],
  [139, "Crashed"],
  [0, undefined],
  [1, undefined],
  [143, undefined],
])("exit code %d is reported as %s", (exitCode, reason) => {
  expect(lastEnd([pod(ended(exitCode))], NOW_MS)?.reason).toBe(reason);
});

test("the latest crash of any pod is reported for a day, and sidecar crashes are ignored", () => {
  const later = ended(135, "Error", "2026-01-01T00:30:00Z");
  expect(lastEnd([pod(ended(139)), pod(later, { name: "demo-nodes-2" })], NOW_MS)?.message).toMatch(/^demo-nodes-2 /);
  expect(lastEnd([pod(ended(139))], Date.parse(AT) + 25 * 3_600_000)).toBeUndefined();
  expect(lastEnd([pod(ended(139), { container: "exporter" })], NOW_MS)).toBeUndefined();
});
