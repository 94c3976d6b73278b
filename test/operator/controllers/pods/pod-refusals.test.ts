import { expect, test } from "vitest";
import type { StatefulSet } from "../../../../operator/controllers/core/cluster-observation.ts";
import { findRefusal } from "../../../../operator/controllers/pods/pod-refusals.ts";
import { readApiError } from "../../../../operator/kube/api-error.ts";
import type { KubeClient } from "../../../../operator/kube/kube-client.ts";

const set = {
  metadata: { namespace: "team", name: "demo-nodes", uid: "s" },
  spec: { replicas: 3, template: { spec: { containers: [] } } },
} as unknown as StatefulSet;

const refuse = (status: number, message: string) =>
  readApiError({ what: "create pods team", status, body: JSON.stringify({ reason: "Forbidden", message }) });

function call(refusal: Error | undefined) {
  const asked: string[] = [];
  const spec = { containers: [{ name: "node", resources: { limits: { memory: "1Gi" } } }] };
  const client = {
    create: async (_: unknown, pod: { metadata: { name: string } }, options: { isDryRun?: boolean }) => {
      expect(options.isDryRun).toBe(true);
      asked.push(pod.metadata.name);
      if (refusal) throw refusal;
      return pod;
    },
    get: async () => ({ metadata: {}, spec }),
  };
  return { asked, client: client as unknown as KubeClient, signal: new AbortController().signal };
}

const QUOTA =
  'pods "p" is forbidden: exceeded quota: q, requested: limits.memory=1Gi, used: limits.memory=1Gi, limited: limits.memory=1Gi';

test.each<[string, Error | undefined, string | undefined]>([
  ["the dry run succeeds", undefined, undefined],
  ["a pod with that name exists", refuse(409, 'pods "demo-nodes-1" already exists'), undefined],
  [
    "the operator may not create pods",
    refuse(403, 'User "o" cannot create resource "pods" in API group ""'),
    undefined,
  ],
  ["a webhook does not support dry runs", refuse(400, 'admission webhook "w" does not support dry run'), undefined],
  [
    "a Pod Security violation",
    refuse(403, 'pods "p" is forbidden: violates PodSecurity "restricted"'),
    'pods "p" is forbidden: violates PodSecurity "restricted"',
  ],
  ["an exceeded ResourceQuota", refuse(403, QUOTA), QUOTA],
])(
  "findRefusal returns a dry run's error only if the real pod would be rejected too (case: %s)",
  async (_, refusal, words) => {
    expect(await findRefusal({ set, name: "demo-nodes-1" }, call(refusal))).toBe(words);
  },
);

test("a ResourceQuota does not block a restart if deleting the old pod frees enough quota for the new one", async () => {
  const leaving = { metadata: { namespace: "team", name: "demo-nodes-1", uid: "p" } };
  expect(await findRefusal({ set, name: "demo-nodes-1", leaving }, call(refuse(403, QUOTA)))).toBeUndefined();
});

test("an unreachable webhook counts as a pod rejection, but an unreachable or busy API server does not", async () => {
  const webhook = 'failed calling webhook "w": no endpoints available';
  expect(await findRefusal({ set, name: "demo-nodes-1" }, call(refuse(500, webhook)))).toBe(webhook);
  const busy = refuse(429, "too many requests");
  await expect(findRefusal({ set, name: "demo-nodes-1" }, call(busy))).rejects.toThrow("too many requests");
  await expect(findRefusal({ set, name: "demo-nodes-1" }, call(new Error("unavailable")))).rejects.toThrow(
    "unavailable",
  );
});

test("webhook errors omit the source port, so that a repeated error does not rewrite the status", async () => {
  const wordsOf = (source: string) => {
    const reason = `failed calling webhook "w": read tcp ${source}->10.96.0.1:443: read: connection reset by peer`;
    return findRefusal({ set, name: "demo-nodes-1" }, call(refuse(500, reason)));
  };
  expect(await wordsOf("10.0.0.1:40001")).toBe(await wordsOf("10.0.0.1:40002"));
  expect(await wordsOf("[fd00::1]:40001")).toBe(await wordsOf("[fd00::1]:40002"));
  expect(await wordsOf("10.0.0.1:40001")).toContain("read tcp 10.0.0.1->10.96.0.1:443: read");
});
