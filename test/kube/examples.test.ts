/**
 * Checks the files in examples/:
 * - A real API server accepts them in a dry run.
 * - Pika's manifest reader accepts those with Pika resources.
 * - The chart accepts the values in the Argo CD and Flux examples.
 * - Argo CD's health scripts classify each cluster state correctly. They run in redis-server, which has Lua 5.1 like Argo CD.
 */

import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import { readOptions } from "../../node/base/options.ts";
import { nodeOptions } from "../../node/options/node-options.ts";
import { customResourceDefinitions } from "../../operator/api/v1alpha1/custom-resources.ts";
import { readManifest } from "../../operator/api/v1alpha1/manifest.ts";
import { nameOfTable } from "../../operator/api/v1alpha1/pika-table.ts";
import { judgeMemory } from "../../operator/controllers/status/core/judge-memory.ts";
import { CHART, hasHelm, readObjects as readRendered, render } from "../chart/helm.ts";
import { renderChildren } from "../platforms/children.ts";
import { canRun } from "../support/not-run.ts";
import { RedisServer } from "../support/redis/redis-server.ts";
import { waitFor } from "../support/wait-for.ts";
import { ControlPlane } from "./control-plane/control-plane.ts";
import { KubeApi } from "./control-plane/kube-api.ts";
import { hasOwnControlPlane } from "./control-plane/shared-control-plane.ts";
import { missingCommands, missingPrograms, programPath } from "./tool-cache.ts";

const EXAMPLES = join(import.meta.dirname, "../../examples");

interface Manifest {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly namespace?: string };
  readonly spec?: Readonly<Record<string, unknown>>;
  readonly data?: Readonly<Record<string, string>>;
}

const all = readdirSync(EXAMPLES, { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith(".yaml"))
  .toSorted();
/** kustomize's own configuration files, which are not Kubernetes objects. */
const KUSTOMIZE = ["kustomize/kustomization.yaml", "kustomize/name-references.yaml"];
/** An example that works only outside Kubernetes. Its archive is a local directory, which the CRD refuses without a PVC. */
const LOCAL_ONLY = "local-backup.yaml";
/** An example without Pika resources. test/migration/import-job.test.ts runs its command line. */
const IMPORT_JOB = "import-job.yaml";
/** The examples that are only for Kubernetes, and rely on its generated passwords. */
const GENERATING = ["kubernetes.yaml", "team.yaml"];
const files = all.filter((name) => !KUSTOMIZE.includes(name));
const readText = (name: string): string => readFileSync(join(EXAMPLES, name), "utf8");
const readObjects = (name: string): readonly Manifest[] =>
  parseAllDocuments(readText(name)).map((document) => document.toJS() as Manifest);

/**
 * The Argo CD and Flux kinds that the examples use.
 * Their real CRDs are not in this repository, so they get stubs that accept any field.
 */
const FOREIGN = files
  .flatMap(readObjects)
  .filter(({ apiVersion }) => /argoproj|fluxcd/.test(apiVersion))
  .map(({ apiVersion, kind }) => ({ apiVersion, kind }))
  .filter((one, index, all) => all.findIndex(({ kind }) => kind === one.kind) === index);

function pluralOf(kind: string): string {
  return kind.endsWith("y") ? `${kind.slice(0, -1).toLowerCase()}ies` : `${kind.toLowerCase()}s`;
}

function foreignDefinition({ apiVersion, kind }: (typeof FOREIGN)[number]): Record<string, unknown> {
  const [group = "", version = ""] = apiVersion.split("/");
  const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `${pluralOf(kind)}.${group}` },
    spec: {
      group,
      scope: "Namespaced",
      names: { kind, plural: pluralOf(kind), singular: kind.toLowerCase() },
      versions: [{ name: version, served: true, storage: true, schema }],
    },
  };
}

test("the examples folder has exactly the files that the docs refer to", () => {
  expect(all).toEqual([
    "application.yaml",
    "external-etcd.yaml",
    "gitops/argo-cd/application.yaml",
    "gitops/argo-cd/health.yaml",
    "gitops/flux/clusters.yaml",
    "gitops/flux/operator.yaml",
    IMPORT_JOB,
    "kubernetes.yaml",
    ...KUSTOMIZE,
    "kustomize/shop.yaml",
    "local-backup.yaml",
    "more.yaml",
    "ordered-keys.yaml",
    "production.yaml",
    "quickstart.yaml",
    "standby.yaml",
    "team.yaml",
    "three-zones.yaml",
  ]);
});

describe.each(files.filter((name) => !name.startsWith("gitops/") && name !== IMPORT_JOB))("the example %s", (name) => {
  test("parses as a manifest without problems", () => {
    // `pika up` has no namespaces.
    const objects = readObjects(name).filter(({ kind }) => kind !== "Namespace");
    const text =
      name === "team.yaml" ? objects.map((object) => JSON.stringify(object)).join("\n---\n") : readText(name);
    expect(readManifest([{ name, text }]).problems).toEqual([]);
  });

  test("has no password-less table and no inline password, unless it is one of the getting-started examples", () => {
    const { tables, secrets } = readManifest([{ name, text: readText(name) }]);
    const hasOpenTable = tables.some(({ object: { spec } }) =>
      GENERATING.includes(name) ? spec.access === "Open" : spec.passwordSecretRef === undefined,
    );
    const hasPassword = secrets.some(({ object }) => (object.data ?? object.stringData) !== undefined);
    expect(hasOpenTable || hasPassword).toBe(
      ["application.yaml", "quickstart.yaml", "more.yaml", "ordered-keys.yaml", LOCAL_ONLY].includes(name),
    );
  });

  test("uses only valid node options", () => {
    for (const { object } of readManifest([{ name, text: readText(name) }]).clusters) {
      const values = object.spec.nodes.config;
      expect(() => readOptions(nodeOptions, [{ describe: (option) => option, values }])).not.toThrow();
    }
  });

  test("gives nodes the memory that their cache needs", () => {
    for (const { object } of readManifest([{ name, text: readText(name) }]).clusters) {
      expect(judgeMemory(object.spec, nodeOptions)).toBeUndefined();
    }
  });
});

const noKubectl = missingPrograms(["kubectl"]).length === 0 ? "" : "no kubectl: run make test-tools";

test.runIf(canRun("the example for kustomize", noKubectl))(
  "kustomize prefixes the names of a cluster's objects, and the references to them",
  () => {
    const run = spawnSync(programPath("kubectl"), ["kustomize", join(EXAMPLES, "kustomize")], { encoding: "utf8" });
    expect(run.stderr).toBe("");
    const { clusters, tables, problems } = readManifest([{ name: "kustomize", text: run.stdout }]);
    expect(problems).toEqual([]);
    expect(clusters.map(({ object }) => object.metadata.name)).toEqual(["blue-shop"]);
    const reported = tables.map(({ object }) => {
      const { clusterRef, passwordSecretRef } = object.spec;
      return [object.metadata.name, clusterRef.name, nameOfTable(object), passwordSecretRef?.name];
    });
    expect(reported).toEqual([
      ["blue-default", "blue-shop", "default", "blue-default-password"],
      ["blue-orders", "blue-shop", "orders", "blue-orders-password"],
    ]);
  },
);

describe.runIf(hasOwnControlPlane("the examples on an API server"))("a real API server", () => {
  const plane = new ControlPlane();
  let api: KubeApi;
  const dryRun = (object: Manifest): Promise<unknown> => {
    const root = object.apiVersion.includes("/") ? `/apis/${object.apiVersion}` : `/api/${object.apiVersion}`;
    const place = object.kind === "Namespace" ? root : `${root}/namespaces/${object.metadata.namespace ?? "default"}`;
    return api.post(`${place}/${pluralOf(object.kind)}?dryRun=All&fieldValidation=Strict`, object);
  };

  beforeAll(async () => {
    await plane.start();
    api = new KubeApi(plane.kubeconfig);
    const definitions = [...customResourceDefinitions(), ...FOREIGN.map(foreignDefinition)];
    const path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    for (const definition of definitions) await api.post(path, definition);
    for (const name of ["argocd", "flux-system", "shop"]) {
      await api.post("/api/v1/namespaces", { apiVersion: "v1", kind: "Namespace", metadata: { name } });
    }
    const kinds = [...FOREIGN.map(({ apiVersion }) => apiVersion), "pika.io/v1alpha1"];
    await waitFor(() => Promise.all(kinds.map((version) => api.get(`/apis/${version}`))).then(Boolean, () => false), {
      what: "the definitions to be served",
    });
  }, 90_000);
  afterAll(async () => {
    api?.close();
    await plane.stop();
  });

  test.each(files.filter((name) => name !== LOCAL_ONLY))("accepts the example %s", async (name) => {
    const objects = readObjects(name);
    expect(objects).not.toEqual([]);
    // The examples' namespaces exist already.
    for (const object of objects.filter(({ kind }) => kind !== "Namespace")) {
      await waitFor(
        () =>
          dryRun(object).then(Boolean, (error: Error) =>
            /: 404 /.test(error.message) ? false : Promise.reject(error),
          ),
        { what: `${object.kind} to be served` },
      );
    }
  });

  test("accepts the workloads and network objects that the operator creates for production.yaml", async () => {
    const versions: Readonly<Record<string, string>> = {
      StatefulSet: "apps/v1",
      Deployment: "apps/v1",
      Job: "batch/v1",
      Service: "v1",
      NetworkPolicy: "networking.k8s.io/v1",
    };
    const cluster = readObjects("production.yaml").find(({ kind }) => kind === "PikaCluster");
    for (const child of renderChildren(cluster?.spec)) {
      const apiVersion = versions[child.kind];
      const metadata = { ...child.metadata, namespace: "default" };
      if (apiVersion) await expect(dryRun({ ...child, apiVersion, metadata })).resolves.toBeDefined();
    }
  });

  test("refuses an example with an unknown field", async () => {
    const [cluster] = readObjects("quickstart.yaml") as [Manifest];
    await expect(dryRun({ ...cluster, spec: { ...cluster.spec, node: {} } })).rejects.toThrow(
      /unknown field .*spec\.node/,
    );
  });
});

/**
 * The GitOps examples that install the chart.
 * Each row has the file, the field with the chart's path, and the field with its values.
 */
const CHART_USES = [
  ["gitops/argo-cd/application.yaml", "spec.source.path", "spec.source.helm.valuesObject"],
  ["gitops/flux/operator.yaml", "spec.chart.spec.chart", "spec.values"],
] as const;

interface UsedValues {
  readonly replicas: number;
  readonly image: { readonly repository: string };
}

function readField(object: unknown, path: string): unknown {
  return path.split(".").reduce((at, key) => (at as Record<string, unknown> | undefined)?.[key], object);
}

test("the Flux example declares its target namespace, which Flux does not create, and protects it from pruning", () => {
  const objects = readObjects("gitops/flux/clusters.yaml");
  const name = readField(
    objects.find(({ kind }) => kind === "Kustomization"),
    "spec.targetNamespace",
  );
  const annotations = { "kustomize.toolkit.fluxcd.io/prune": "disabled" };
  expect(objects).toContainEqual({ apiVersion: "v1", kind: "Namespace", metadata: { name, annotations } });
});

describe.runIf(hasHelm())("the chart", () => {
  test.each(CHART_USES)(
    "renders with the chart path and the values that an example uses: %s",
    (file, chartPath, valuesPath) => {
      const user = readObjects(file).find((object) => readField(object, valuesPath) !== undefined);
      expect(join(EXAMPLES, "..", `${readField(user, chartPath)}`)).toBe(CHART);
      const values = readField(user, valuesPath) as UsedValues;
      // Rendering fails if the example has a value that the chart does not know. test/chart/values.test.ts checks that.
      const deployment = readRendered(render({ ...values })).find(({ kind }) => kind === "Deployment");
      const container = { image: expect.stringMatching(`^${values.image.repository}:`) };
      const template = { spec: { containers: [container] } };
      expect(deployment?.spec).toMatchObject({ replicas: values.replicas, template });
    },
  );
});

const READY = { type: "Ready", status: "True", message: "all is well" };
const WAITS = { type: "Ready", status: "False", message: "a node is not ready" };

/** Statuses of an object at generation 2, each with the health that Argo CD must derive from it. */
const STATES: readonly (readonly [conditions: readonly object[] | undefined, observed: number, health: string])[] = [
  [undefined, 2, "Progressing"],
  [[READY], 1, "Progressing"],
  [[READY], 2, "Healthy"],
  [[WAITS], 2, "Progressing"],
  [[WAITS, { type: "Reconciling", status: "True", message: "it starts" }], 2, "Progressing"],
  [[WAITS, { type: "Stalled", status: "True", message: "no such field" }], 2, "Degraded"],
];

const hasLua = missingCommands(["redis-server"]).length === 0;
const noLua = hasLua ? "" : "no redis-server: run make test-tools";

describe.runIf(canRun("Argo CD's health scripts", noLua))("Argo CD's health scripts", () => {
  const { data = {} } = parse(readText("gitops/argo-cd/health.yaml")) as Manifest;
  const scripts = Object.entries(data);
  let lua: RedisServer;
  beforeAll(async () => {
    lua = await RedisServer.start();
  });
  afterAll(() => lua.stop());

  const assess = async (script: string, object: unknown): Promise<{ status: string; message: string }> => {
    const wrapped = `local obj = cjson.decode(ARGV[1])\nlocal function assess()\n${script}\nend\nreturn cjson.encode(assess())`;
    const [reply] = await lua.exchange([["EVAL", wrapped, "0", JSON.stringify(object)]]);
    const text = reply?.toString() ?? "";
    if (!text.startsWith("$")) throw new Error(text);
    return JSON.parse(text.slice(text.indexOf("\n") + 1)) as { status: string; message: string };
  };

  test("exist for each custom resource kind", () => {
    const kinds = ["PikaCluster", "PikaTable", "PikaBackup"].map(
      (kind) => `resource.customizations.health.pika.io_${kind}`,
    );
    expect(Object.keys(data)).toEqual(kinds);
  });

  test.each(scripts)(
    "derive the health status and message from the resource's conditions: %s",
    async (_name, script) => {
      const metadata = { name: "c", generation: 2 };
      expect(await assess(script, { metadata })).toMatchObject({ status: "Progressing" });
      for (const [conditions, observedGeneration, health] of STATES) {
        const answer = await assess(script, { metadata, status: { observedGeneration, conditions } });
        expect(answer.status, JSON.stringify(conditions)).toBe(health);
        const last = conditions?.at(-1) as { message?: string } | undefined;
        if (observedGeneration === 2 && last) expect(answer.message).toBe(last.message);
      }
    },
  );

  test("report a suspended cluster as Suspended", async () => {
    const conditions = [WAITS, { type: "Suspended", status: "True", message: "no pods run" }];
    const cluster = { metadata: { generation: 1 }, status: { observedGeneration: 1, conditions } };
    expect(await assess(scripts[0]?.[1] ?? "", cluster)).toEqual({ status: "Suspended", message: "no pods run" });
  });
});
