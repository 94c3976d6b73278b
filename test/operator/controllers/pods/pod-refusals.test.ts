import { expect, test } from "vitest";
import type { StatefulSet } from "../../../../operator/controllers/core/cluster-observation.ts";
import { findRefusal } from "../../../../operator/controllers/pods/pod-refusals.ts";
import { fitBatch } from "../../../../operator/controllers/pods/pod-restarter.ts";
import { readApiError } from "../../../../operator/kube/api-error.ts";
import type { KubeClient } from "../../../../operator/kube/kube-client.ts";

const set = {
  metadata: { namespace: "team", name: "demo-nodes", uid: "s" },
  spec: { replicas: 3, selector: {}, template: { spec: { containers: [{ name: "node" }] } } },
} as unknown as StatefulSet;

const refuse = (status: number, message: string) =>
  readApiError({ what: "create pods team", status, body: JSON.stringify({ reason: "Forbidden", message }) });

const full = (name: string, hard: string) => ({
  metadata: { name },
  status: { hard: { "limits.memory": hard }, used: { "limits.memory": "3Gi" } },
});

/** The old pods have 1Gi each. The new ones get 2Gi from a LimitRange. */
function call(refusal: Error | undefined, quotas: readonly object[] | Error = []) {
  const spec = { containers: [{ name: "node", resources: { limits: { memory: "1Gi" } } }] };
  const range = { spec: { limits: [{ type: "Container", default: { memory: "2Gi" } }] } };
  const client = {
    create: async (_: unknown, pod: object, options: { isDryRun?: boolean }) => {
      expect(options.isDryRun).toBe(true);
      if (refusal) throw refusal;
      return pod;
    },
    get: async () => ({ metadata: {}, spec }),
    listPage: async ({ plural }: { plural: string }) => {
      if (quotas instanceof Error) throw quotas;
      if (plural === "pods") return { items: Array(4).fill({ ...leaving, spec }) };
      return { items: plural === "limitranges" ? [range] : quotas };
    },
  };
  return { client: client as unknown as KubeClient, signal: new AbortController().signal };
}

const messageOf = async (...args: Parameters<typeof findRefusal>) => (await findRefusal(...args))?.message;

const QUOTA =
  'pods "p" is forbidden: exceeded quota: q, requested: limits.memory=1Gi, used: limits.memory=1Gi, limited: limits.memory=1Gi';

test.each<[string, Error | undefined, string | undefined]>([
  ["the dry run succeeds", undefined, undefined],
  ["a pod with that name exists", refuse(409, 'pods "demo-nodes-1" already exists'), undefined],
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
    expect(await messageOf({ set, name: "demo-nodes-1" }, call(refusal))).toBe(words);
  },
);

const leaving = { metadata: { namespace: "team", name: "demo-nodes-1", uid: "p" } };
const NO_LIST = refuse(403, 'User "o" cannot list resource "resourcequotas"');

test.each<[string, string, readonly object[] | Error, RegExp]>([
  ["all quotas have room without the old pod", QUOTA, [full("q", "4Gi"), full("r", "4Gi")], /^$/],
  ["a quota that Kubernetes did not name has none", QUOTA, [full("q", "4Gi"), full("r", "3Gi")], /quota: r has too/],
  ["no quota of the namespace explains the refusal", QUOTA, [full("r", "9Gi")], /quota: q, requested/],
  ["a policy refuses, beside a full quota", "violates PodSecurity", [full("q", "4Gi")], /PodSecurity/],
  ["the quotas may not be listed", QUOTA, NO_LIST, /cannot list resource "resourcequotas"/],
])("the replacement of a pod, if %s", async (_, words, quotas, expected) => {
  const refusal = await findRefusal({ set, name: "demo-nodes-1", leaving }, call(refuse(403, words), quotas));
  expect(refusal?.message ?? "").toMatch(expected);
  expect(refusal?.isRightMissing).toBeFalsy();
});

test.each<[string, readonly object[] | Error, number | undefined]>([
  ["no quota", [], 4],
  ["room for all", [full("q", "7Gi")], 4],
  ["room for two", [full("q", "7Gi"), full("r", "5Gi")], 2],
  ["room for one", [full("q", "4Gi")], undefined],
  ["quotas that may not be listed", NO_LIST, undefined],
])("a batch of four restarts is fitted to %s", async (_, quotas, maxUnavailable) => {
  const batch = { candidates: [leaving, leaving, leaving], peers: [], maxUnavailable: 4 };
  const step = { pod: leaving, role: "node", isBroken: false, set, batch } as const;
  const fitted = await fitBatch(step, { runtime: call(undefined, quotas) } as never);
  expect(fitted.batch?.maxUnavailable).toBe(maxUnavailable);
});

test("an unreachable webhook counts as a pod rejection, but an unreachable or busy API server does not", async () => {
  const webhook = 'failed calling webhook "w": no endpoints available';
  expect(await messageOf({ set, name: "demo-nodes-1" }, call(refuse(500, webhook)))).toBe(webhook);
  const busy = refuse(429, "too many requests");
  await expect(findRefusal({ set, name: "demo-nodes-1" }, call(busy))).rejects.toThrow("too many requests");
  await expect(findRefusal({ set, name: "demo-nodes-1" }, call(new Error("unavailable")))).rejects.toThrow(
    "unavailable",
  );
});

test("webhook errors omit the source port, so that a repeated error does not rewrite the status", async () => {
  const wordsOf = (source: string) => {
    const reason = `failed calling webhook "w": read tcp ${source}->10.96.0.1:443: read: connection reset by peer`;
    return messageOf({ set, name: "demo-nodes-1" }, call(refuse(500, reason)));
  };
  expect(await wordsOf("10.0.0.1:40001")).toBe(await wordsOf("10.0.0.1:40002"));
  expect(await wordsOf("[fd00::1]:40001")).toBe(await wordsOf("[fd00::1]:40002"));
  expect(await wordsOf("10.0.0.1:40001")).toContain("read tcp 10.0.0.1->10.96.0.1:443: read");
});
