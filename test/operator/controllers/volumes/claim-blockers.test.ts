import { expect, test } from "vitest";
import { findRecreationBlocker } from "../../../../operator/controllers/volumes/claim-blockers.ts";
import { readApiError } from "../../../../operator/kube/api-error.ts";

const shape = (storageClassName: string, storage: string) => ({
  storageClassName,
  resources: { requests: { storage } },
});
const set = {
  metadata: { name: "demo-nodes" },
  spec: { selector: {}, volumeClaimTemplates: [{ spec: shape("new", "5Gi") }] },
};
const mounting = (name: string, nodeName?: string) => ({
  metadata: { name },
  spec: { nodeName, volumes: [{ persistentVolumeClaim: { claimName: "data-demo-nodes-0" } }] },
});
const full = (name: string, resource: string, amount: string) => ({
  metadata: { name },
  status: { hard: { [resource]: amount }, used: { [resource]: amount } },
});
const TOTAL = full("total", "requests.storage", "40Gi");
const OF_CLASS = full("fast", "new.storageclass.storage.k8s.io/persistentvolumeclaims", "1");
const QUOTA = "exceeded quota: total, requested: requests.storage=5Gi";

interface Scene {
  readonly pods?: readonly object[];
  readonly resourcequotas?: readonly object[];
  readonly refusal?: string;
  readonly metadata?: object;
}

test.each<[string, Scene, RegExp]>([
  ["its own pod and an unscheduled one", { pods: [mounting("demo-nodes-0", "m"), mounting("later")] }, /^$/],
  ["a scheduled pod on a later page", { pods: [mounting("later"), mounting("debug", "m")] }, /^the pod debug holds/],
  ["a foreign finalizer before the deletion", { metadata: { finalizers: ["example.com/a"] } }, /^$/],
  [
    "a foreign finalizer after the deletion",
    { metadata: { finalizers: ["kubernetes.io/pvc-protection", "example.com/a"], deletionTimestamp: "x" } },
    /^the finalizer example.com\/a holds/,
  ],
  [
    "a snapshot in progress",
    { metadata: { finalizers: ["snapshot.storage.kubernetes.io/pvc-as-source-protection"] } },
    /^the finalizer snapshot/,
  ],
  ["a policy", { refusal: "denied by policy" }, /^Kubernetes would refuse its new claim: denied by policy$/],
  [
    "a missing right",
    { refusal: 'User "o" cannot create resource "persistentvolumeclaims"' },
    /^the operator cannot test/,
  ],
  ["a quota that the old claim frees", { refusal: QUOTA, resourcequotas: [TOTAL] }, /^$/],
  [
    "a second quota that it does not free",
    { refusal: QUOTA, resourcequotas: [TOTAL, OF_CLASS] },
    /exceeded quota: fast/,
  ],
  ...(["NotIn", "In"] as const).map((operator): [string, Scene, RegExp] => {
    const matchExpressions = [{ scopeName: "VolumeAttributesClass", operator, values: ["gold"] }];
    const scoped = { ...OF_CLASS, spec: { scopeSelector: { matchExpressions } } };
    const scene = { refusal: QUOTA, resourcequotas: [TOTAL, scoped] };
    return [`a second quota with the scope ${operator}`, scene, operator === "In" ? /^$/ : /exceeded quota: fast/];
  }),
])("the check before a claim's deletion, with %s", async (_, scene, expected) => {
  const client = {
    async create() {
      const body = JSON.stringify({ reason: "Forbidden", message: scene.refusal });
      if (scene.refusal) throw readApiError({ what: "create persistentvolumeclaims team", status: 403, body });
    },
    async listPage({ plural }: { plural: "pods" | "resourcequotas" }, query: { parameters: { continue?: string } }) {
      const [items, at] = [scene[plural] ?? [], Number(query.parameters.continue ?? 0)];
      return { items: items.slice(at, at + 1), continueToken: at + 1 < items.length ? `${at + 1}` : "" };
    },
  };
  const claim = { metadata: { name: "data-demo-nodes-0", ...scene.metadata }, spec: shape("old", "10Gi") };
  const blocker = await findRecreationBlocker({ set, pod: "demo-nodes-0", claim } as never, { client } as never);
  expect(blocker?.message ?? "").toMatch(expected);
});
