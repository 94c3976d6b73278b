/**
 * Tests the operator's drift detection against a real API server. Its handling of lists and selectors must match the server's
 * OpenAPI schemas. Defaults that the server adds, and values that it normalizes, must not count as drift.
 */

import { describe, expect, test } from "vitest";
import { findDifference } from "../../../operator/kube/core/intent.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { pikaCluster } from "../ground/manifests.ts";
import { conditionOf, type Manifest } from "../ground/operator-ground.ts";
import { untilRest } from "../ground/rest.ts";

interface Schema {
  readonly type?: string;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly items?: Schema;
  readonly allOf?: readonly Schema[];
  readonly $ref?: string;
  readonly additionalProperties?: Schema;
  readonly "x-kubernetes-map-type"?: "granular" | "atomic";
  readonly "x-kubernetes-list-type"?: "map" | "set" | "atomic";
  readonly "x-kubernetes-list-map-keys"?: readonly string[];
}

/** A list field in the OpenAPI schema of a resource kind. */
interface KnownList {
  /** The field's path, such as `spec.template.spec.containers[].env`. */
  readonly path: string;
  /** The keys by which the API server merges the list's items, or undefined if it does not merge them by key. */
  readonly keys: readonly string[] | undefined;
}

const KINDS = [
  ["api/v1", "io.k8s.api.core.v1", "Service"],
  ["api/v1", "io.k8s.api.core.v1", "ServiceAccount"],
  ["api/v1", "io.k8s.api.core.v1", "ConfigMap"],
  ["api/v1", "io.k8s.api.core.v1", "Secret"],
  ["apis/apps/v1", "io.k8s.api.apps.v1", "StatefulSet"],
  ["apis/apps/v1", "io.k8s.api.apps.v1", "Deployment"],
  ["apis/policy/v1", "io.k8s.api.policy.v1", "PodDisruptionBudget"],
  ["apis/networking.k8s.io/v1", "io.k8s.api.networking.v1", "NetworkPolicy"],
] as const;

/** Field names that drift detection might mistake for a list's merge key. */
const ANY_KEYS = ["name", "port", "protocol", "type", "ip", "uid", "key", "mountPath"];

/** Builds an object that has `value` at the dotted path. A path segment that ends in `[]` becomes a list of one item. */
function objectWith(path: string, value: object): object {
  const [first = "", ...rest] = path.split(".");
  const isList = first.endsWith("[]");
  const name = isList ? first.slice(0, -2) : first;
  const inner = rest.length === 0 ? value : objectWith(rest.join("."), value);
  return { [name]: isList ? [inner] : inner };
}

function listsOf(schemas: Readonly<Record<string, Schema>>, root: Schema): KnownList[] {
  const lists: KnownList[] = [];
  const walk = (schema: Schema, path: readonly string[]): void => {
    const reference = schema.$ref ?? schema.allOf?.[0]?.$ref;
    const name = reference?.split("/").at(-1) ?? "";
    const resolved = schemas[name] ? { ...schema, ...schemas[name] } : schema;
    for (const [field, inner] of Object.entries(resolved.properties ?? {})) {
      if (path.length === 0 && field === "status") continue;
      if (inner.type === "array") {
        const isMap = inner["x-kubernetes-list-type"] === "map";
        lists.push({
          path: [...path, field].join("."),
          keys: isMap ? inner["x-kubernetes-list-map-keys"] : undefined,
        });
        walk(inner.items ?? {}, [...path, `${field}[]`]);
      } else walk(inner, [...path, field]);
    }
  };
  walk(root, []);
  return lists;
}

/** Returns the paths of all selectors in a kind's schema, which are its atomic maps and its LabelSelectors. */
function selectorsOf(schemas: Readonly<Record<string, Schema>>, root: Schema): string[] {
  const found: string[] = [];
  const walk = (schema: Schema, path: readonly string[]): void => {
    const name = (schema.$ref ?? schema.allOf?.[0]?.$ref)?.split("/").at(-1) ?? "";
    const resolved = schemas[name] ? { ...schema, ...schemas[name] } : schema;
    const isMap = resolved.additionalProperties !== undefined && resolved["x-kubernetes-map-type"] === "atomic";
    if (isMap || name.endsWith(".LabelSelector")) found.push(path.join("."));
    for (const [field, inner] of Object.entries(resolved.properties ?? {})) {
      if (path.length === 0 && field === "status") continue;
      if (inner.type === "array") walk(inner.items ?? {}, [...path, `${field}[]`]);
      else walk(inner, [...path, field]);
    }
  };
  walk(root, []);
  return found.filter((path) => !path.endsWith("[]"));
}

/** A pod template that uses every kind of setting, with values that the API server normalizes or completes with defaults. */
const POD_TEMPLATE = {
  labels: { team: "storage" },
  annotations: { note: "" },
  resources: { requests: { cpu: "1000m", memory: "1024Mi" }, limits: { cpu: 2, memory: "2e9" } },
  nodeSelector: { disk: "ssd" },
  tolerations: [{ key: "dedicated", operator: "Exists" }],
  affinity: {
    podAntiAffinity: {
      requiredDuringSchedulingIgnoredDuringExecution: [
        {
          topologyKey: "kubernetes.io/hostname",
          labelSelector: { matchExpressions: [{ key: "a", operator: "Exists" }] },
        },
      ],
    },
  },
  topologySpreadConstraints: [{ maxSkew: 1, topologyKey: "rack", whenUnsatisfiable: "ScheduleAnyway" }],
  imagePullSecrets: [{ name: "registry" }],
  imagePullPolicy: "IfNotPresent",
  securityContext: { fsGroup: 2000, supplementalGroups: [1, 2] },
  env: [
    { name: "EMPTY", value: "" },
    { name: "CPU", valueFrom: { resourceFieldRef: { resource: "limits.cpu", divisor: "1000m" } } },
    { name: "IP", valueFrom: { fieldRef: { fieldPath: "status.podIP" } } },
  ],
  volumes: [
    { name: "scratch", emptyDir: { sizeLimit: "1024Mi" } },
    { name: "files", configMap: { name: "files", items: [{ key: "a", path: "a" }] } },
    {
      name: "all",
      projected: { sources: [{ downwardAPI: { items: [{ path: "l", fieldRef: { fieldPath: "metadata.labels" } }] } }] },
    },
    {
      name: "more",
      ephemeral: {
        volumeClaimTemplate: {
          spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1024Mi" } } },
        },
      },
    },
  ],
  sidecars: [
    {
      name: "exporter",
      image: "exporter",
      ports: [
        { name: "metrics", containerPort: 9999 },
        { name: "udp", containerPort: 9999, protocol: "UDP" },
      ],
      readinessProbe: { tcpSocket: { port: "metrics" } },
      livenessProbe: { exec: { command: ["true"] } },
      lifecycle: { preStop: { httpGet: { path: "/", port: 9999 } } },
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ["ALL"] } },
      resources: { limits: { memory: "65536Ki" } },
      volumeMounts: [{ name: "scratch", mountPath: "/scratch", readOnly: false }],
      stdin: false,
    },
  ],
};

const RICH: Manifest = pikaCluster("demo", {
  nodes: {
    replicas: 2,
    zones: [{ name: "a" }, { name: "b" }],
    podTemplate: POD_TEMPLATE,
    storage: { size: "1024Mi" },
  },
  manager: { replicas: 1, podTemplate: POD_TEMPLATE },
  etcd: { managed: { replicas: 1, podTemplate: POD_TEMPLATE } },
  service: {
    type: "LoadBalancer",
    externalTrafficPolicy: "Local",
    annotations: { "cloud.example/internal": "true" },
  },
  networkPolicy: { clients: [{ namespaceSelector: {} }, { ipBlock: { cidr: "10.0.0.0/8" } }] },
});

describe.runIf(hasControlPlane())("desired objects and the API server", () => {
  const ground = useGround();

  test.each(KINDS)(
    "drift detection matches list items by key for exactly those lists that the API server merges by key: %s %s.%s",
    async (path, prefix, kind) => {
      const { components } = await ground.api.get<{ components: { schemas: Record<string, Schema> } }>(
        `/openapi/v3/${path}`,
      );
      const root = components.schemas[`${prefix}.${kind}`];
      const lists = listsOf(components.schemas, root ?? {});
      expect(lists.length).toBeGreaterThan(1);
      const wrong: string[] = [];
      for (const { path: list, keys } of lists) {
        const fields = keys ?? ANY_KEYS;
        const element = (value: string) => Object.fromEntries(fields.map((key) => [key, value]));
        const intent = objectWith(list, [element("ours")]);
        const live = objectWith(list, [element("theirs"), element("ours")]);
        const isByKey = findDifference(intent, live) === undefined;
        if (isByKey !== (keys !== undefined)) wrong.push(`${list}: ${keys?.join() ?? "not by key"}`);
      }
      expect(wrong).toEqual([]);
    },
  );

  test.each(KINDS)("an extra key in a live object's selector counts as drift: %s %s.%s", async (path, prefix, kind) => {
    const { components } = await ground.api.get<{ components: { schemas: Record<string, Schema> } }>(
      `/openapi/v3/${path}`,
    );
    const selectors = selectorsOf(components.schemas, components.schemas[`${prefix}.${kind}`] ?? {});
    const hasNone = ["ServiceAccount", "ConfigMap", "Secret"].includes(kind);
    expect(selectors.length > 0).toBe(!hasNone);
    const withKeys = (selector: string, ...keys: readonly string[]): object =>
      objectWith(selector, Object.fromEntries(keys.map((key) => [key, "x"])));
    const isBlind = (selector: string) =>
      findDifference(withKeys(selector, "ours"), withKeys(selector, "ours", "theirs")) === undefined;
    expect(selectors.filter(isBlind)).toEqual([]);
  });

  test("a spec with every pod and Service setting is applied once, without repeated writes", async () => {
    const place = await ground.place();
    const operator = await place.operator();
    await place.apply([RICH]);
    await place.ready("pikaclusters", "demo");
    await untilRest(operator);
  }, 120_000);

  test.each<[string, object, RegExp]>([
    ["a field that pods do not have", { sidecars: [{ name: "x", image: "y", imag: "z" }] }, /imag/],
    ["a field of the wrong type", { volumes: [{ name: "x", emptyDir: "none" }] }, /emptyDir|volumes/],
    ["a duplicate container name", { sidecars: [{ name: "manager", image: "y" }] }, /manager/],
    ["an invalid toleration operator", { tolerations: [{ operator: "Often" }] }, /Often/],
  ])(
    "a pod template that the API server rejects is reported as InvalidSpec: %s",
    async (_, podTemplate, words) => {
      const place = await ground.place();
      await place.operator();
      const spec = { nodes: { replicas: 1 }, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } };
      await place.apply([{ ...RICH, spec: { ...spec, manager: { replicas: 1, podTemplate } } }]);
      const refused = await place.until("pikaclusters", "demo", {
        type: "Stalled",
        status: "True",
        reason: "InvalidSpec",
      });
      expect(conditionOf(refused, "Stalled")?.message).toMatch(words);
      await place.apply([{ ...RICH, spec }]);
      await place.ready("pikaclusters", "demo");
    },
    120_000,
  );
});
