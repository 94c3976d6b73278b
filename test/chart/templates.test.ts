/**
 * Compares the operator chart's output with golden files (`vitest -u` updates them), and checks rules that the output must meet.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { parse } from "yaml";
import { silentLogger } from "../../node/base/log.ts";
import { Metrics } from "../../node/base/metrics.ts";
import { AdminHttp } from "../../node/base/network/admin-http.ts";
import { flagName, readOptions } from "../../node/base/options.ts";
import { operatorOptions } from "../../operator/operator-options.ts";
import { hasIPv6 } from "../support/network/ipv6.ts";
import { references } from "../support/reference/references.ts";
import { CHART, hasHelm, type Rendered, readObjects, render } from "./helm.ts";

const DIGEST = `sha256:${"0".repeat(64)}`;

/** The chart values for each golden file. Keys are value paths, as for Helm's `--set`. */
const CASES: Readonly<Record<string, Readonly<Record<string, unknown>>>> = {
  default: { "crds.install": false },
  everything: {
    "crds.install": false,
    image: { repository: "registry.example/pika", digest: DIGEST, pullPolicy: "Always" },
    operandImage: "registry.example/pika:1.2.3",
    imagePullSecrets: [{ name: "registry" }],
    replicas: 2,
    logLevel: "debug",
    extraArgs: ["--lease-namespace=locks"],
    env: [{ name: "TZ", value: "UTC" }],
    omitUserIds: true,
    "rbac.viewerRoles": ["shop/demo"],
    podSecurityContext: { supplementalGroups: [5] },
    flowControl: { enabled: true, concurrencyShares: 20 },
    "serviceAccount.annotations": { "cloud.example/role": "pika" },
    podLabels: { team: "storage" },
    podAnnotations: { note: "x" },
    nodeSelector: { disk: "ssd" },
    tolerations: [{ key: "dedicated", operator: "Exists" }],
    priorityClassName: "system-cluster-critical",
    networkPolicy: { metricsFrom: [{ namespaceSelector: {} }], restrictEgress: true, apiServerPorts: [6443] },
    "monitoring.serviceMonitor.enabled": true,
    "monitoring.podMonitor.enabled": true,
    "monitoring.perCluster": true,
    "monitoring.runbookBaseUrl": "https://git.example.com/pika/blob/v0.3.0",
    "monitoring.prometheusRule": { enabled: true, labels: { release: "prometheus" } },
  },
  namespaced: { "crds.install": false, "rbac.aggregateRoles": false, watchNamespaces: ["one", "two"] },
  "secrets-get": { "crds.install": false, "rbac.aggregateRoles": false, "rbac.secrets": "get" },
  "secrets-named": {
    "crds.install": false,
    "rbac.aggregateRoles": false,
    watchNamespaces: ["one"],
    rbac: { secrets: "named", secretNames: ["c-admin", "c-secret"] },
  },
  least: {
    "crds.install": false,
    rbac: { create: false, aggregateRoles: false },
    serviceAccount: { create: false, name: "given" },
    "networkPolicy.enabled": false,
    replicas: 1,
    fullnameOverride: "pika",
  },
};

const OF_THE_WHOLE = /^(Cluster|CustomResourceDefinition|Namespace)/;

function find(objects: readonly Rendered[], kind: string): readonly Rendered[] {
  return objects.filter((object) => object.kind === kind);
}

interface PodSpec {
  readonly securityContext: object;
  readonly tolerations: readonly object[];
  readonly containers: readonly { args: readonly string[]; env?: readonly object[]; securityContext: object }[];
}

function operatorPod(values: Readonly<Record<string, unknown>>): PodSpec {
  const [deployment] = readObjects(render(values, { flags: ["--show-only", "templates/deployment.yaml"] }));
  return (deployment as unknown as { spec: { template: { spec: PodSpec } } }).spec.template.spec;
}

describe.runIf(hasHelm())("the operator's pod", () => {
  const soon = (taint: string) => ({
    key: `node.kubernetes.io/${taint}`,
    operator: "Exists",
    effect: "NoExecute",
    tolerationSeconds: 5,
  });

  test("runs as two replicas with anti-affinity, and tolerates a failed machine for only seconds", () => {
    const [deployment] = find(readObjects(render({})), "Deployment");
    const spec = { affinity: { podAntiAffinity: {} }, tolerations: [soon("not-ready"), soon("unreachable")] };
    expect(deployment?.spec).toMatchObject({ replicas: 2, template: { spec } });
  });

  test.runIf(hasIPv6("the operator's probes on IPv6"))("answers probes on IPv6 and IPv4", async () => {
    const flag = operatorPod({}).containers[0]?.args.find((arg) => arg.startsWith("--http-host="));
    const deps = { log: silentLogger, metrics: new Metrics(), hanging: () => [], unready: () => [] };
    const http = new AdminHttp({ host: flag?.split("=")[1] ?? operatorOptions.httpHost.default, port: 0 }, deps);
    await http.start();
    const probes = ["[::1]", "127.0.0.1"].map(async (host) => (await fetch(`http://${host}:${http.port}/readyz`)).ok);
    expect(await Promise.all(probes).finally(() => http.stop())).toEqual([true, true]);
  });

  test("keeps the user's tolerations for the not-ready and unreachable taints", () => {
    const patient = { ...soon("unreachable"), tolerationSeconds: 600 };
    expect(operatorPod({ tolerations: [patient] }).tolerations).toEqual([patient, soon("not-ready")]);
    expect(operatorPod({ tolerations: [{ operator: "Exists" }] }).tolerations).toEqual([{ operator: "Exists" }]);
  });

  test("has no user or group id with omitUserIds, and gets the flag --omit-user-ids", () => {
    expect(operatorPod({}).securityContext).toMatchObject({ runAsUser: 65_532, runAsGroup: 65_532 });
    expect(render({ omitUserIds: true, "crds.install": false })).not.toMatch(/runAsUser|runAsGroup|fsGroup/);
    expect(operatorPod({ omitUserIds: true }).containers[0]?.args).toContain("--omit-user-ids=true");
  });

  test("merges security contexts field by field, including false and null values", () => {
    const { securityContext, containers } = operatorPod({
      podSecurityContext: { runAsUser: 1000, runAsGroup: null },
      securityContext: { readOnlyRootFilesystem: false },
    });
    expect(securityContext).toEqual({
      runAsNonRoot: true,
      runAsUser: 1000,
      seccompProfile: { type: "RuntimeDefault" },
    });
    expect(containers[0]?.securityContext).toMatchObject({
      readOnlyRootFilesystem: false,
      allowPrivilegeEscalation: false,
    });
  });

  test("gets extra flags and environment variables verbatim, without duplicate variables", () => {
    const env = [{ name: "NODE_OPTIONS", value: "--max-old-space-size=300" }];
    const [container] = operatorPod({ env, extraArgs: ["--lease-name", "a: {b} #c"] }).containers;
    expect([container?.env, container?.args.slice(-2)]).toEqual([env, ["--lease-name", "a: {b} #c"]]);
  });
});

describe.runIf(hasHelm())("the chart", () => {
  test.each(Object.entries(CASES))("matches the golden file for the values %s", async (name, values) => {
    await expect(render(values)).toMatchFileSnapshot(`golden/${name}.yaml`);
  });

  test("renders cluster-scoped objects only where they are needed", () => {
    const ofTheWhole = (values: object) =>
      readObjects(render({ ...values })).filter(({ kind }) => OF_THE_WHOLE.test(kind));
    const { namespaced, least } = CASES;
    // The only ClusterRole lets the operator patch PikaTables, so that it can remove its finalizer from them.
    const [role, ...bindings] = ofTheWhole(namespaced ?? {});
    expect(role?.rules).toEqual([{ apiGroups: ["pika.io"], resources: ["pikatables"], verbs: ["patch"] }]);
    expect(bindings.map(({ kind }) => kind)).toEqual(["ClusterRoleBinding"]);
    expect(ofTheWhole({ ...namespaced, "rbac.namespaceDeletion": false })).toEqual([]);
    const given = readObjects(render(least ?? {})).map(({ kind }) => kind);
    expect(given.filter((kind) => /Role|ServiceAccount/.test(kind))).toEqual([]);
  });

  test.each([
    [{}, true],
    [{ "rbac.readNodes": false }, false],
    [{ "rbac.create": false }, false],
    [{ watchNamespaces: ["one"] }, false],
    [{ watchNamespaces: ["one"], "rbac.readNodes": true }, true],
  ])(
    "grants read access to Nodes according to `rbac` and `watchNamespaces`: values %j, granted: %s",
    (values, isGranted) => {
      const objects = readObjects(render(values));
      const rules = find(objects, "ClusterRole").flatMap((role) => role.rules ?? []);
      expect(rules.filter((rule) => JSON.stringify(rule).includes('"nodes"'))).toEqual(
        isGranted ? [{ apiGroups: [""], resources: ["nodes"], verbs: ["get"] }] : [],
      );
    },
  );

  test.each([
    [{}, false],
    [{ "rbac.replaceVolumes": true }, true],
    [{ watchNamespaces: ["one"], "rbac.readNodes": true }, false],
    [{ watchNamespaces: ["one"], "rbac.readNodes": true, "rbac.replaceVolumes": true }, true],
  ])(
    "grants access to PersistentVolumes only with `rbac.replaceVolumes`: values %j, granted: %s",
    (values, isGranted) => {
      const rules = find(readObjects(render(values)), "ClusterRole").flatMap((role) => role.rules ?? []);
      expect(rules.filter((rule) => JSON.stringify(rule).includes('"persistentvolumes"'))).toEqual(
        isGranted ? [{ apiGroups: [""], resources: ["persistentvolumes"], verbs: ["get", "patch"] }] : [],
      );
    },
  );

  test.each([{ "rbac.readNodes": false }, { watchNamespaces: ["one"] }])(
    "refuses `rbac.replaceVolumes` if the operator may not read Nodes: %j",
    (values) => {
      expect(() => render({ ...values, "rbac.replaceVolumes": true })).toThrow("set rbac.readNodes=true");
    },
  );

  test.each([
    [{}, []],
    [{ "rbac.readNodes": false }, ["--read-nodes=false"]],
    [{ "rbac.readNodes": true, "rbac.create": false }, ["--read-nodes=true"]],
  ])("passes `rbac.readNodes` to the operator as a flag: values %j, flags %j", (values, flags) => {
    expect(operatorPod(values).containers[0]?.args?.filter((arg) => arg.startsWith("--read-nodes"))).toEqual(flags);
  });

  test("prefixes ClusterRole names with the namespace, so that releases of the same name do not collide", () => {
    const roles = find(readObjects(render({})), "ClusterRole").map(({ metadata }) => metadata.name);
    expect(roles).not.toEqual([]);
    for (const name of roles) expect(name).toMatch(/^pika-system:/);
  });

  test("uses selector labels that do not depend on the values, and puts them on the pods", () => {
    type Workload = {
      spec: { selector: { matchLabels: object }; template: { metadata: { labels: Record<string, string> } } };
    };
    const selectors = [...Object.values(CASES), { nameOverride: "other" }].map((values) => {
      const [deployment] = find(readObjects(render(values)), "Deployment") as unknown as [Workload];
      const { selector, template } = deployment.spec;
      expect(template.metadata.labels).toMatchObject(selector.matchLabels);
      return selector.matchLabels;
    });
    expect(new Set(selectors.map((labels) => JSON.stringify(labels))).size).toBe(1);
  });

  test("passes only flags that the operator knows", () => {
    type Workload = { spec: { template: { spec: { containers: readonly { args: readonly string[] }[] } } } };
    for (const values of Object.values(CASES)) {
      const [deployment] = find(readObjects(render(values)), "Deployment") as unknown as [Workload];
      const [verb, ...flags] = deployment.spec.template.spec.containers[0]?.args ?? [];
      expect(verb).toBe("operator");
      const known = new Map(Object.keys(operatorOptions).map((option) => [`--${flagName(option)}`, option]));
      const given = flags.map((flag) => flag.split("=", 1)[0] ?? "");
      expect(given.filter((flag) => !known.has(flag))).toEqual([]);
      const lists = flags.filter((flag) => flag.startsWith("--watch-namespace="));
      expect(lists).toHaveLength((values as { watchNamespaces?: readonly string[] }).watchNamespaces?.length ?? 0);
      const read = flags
        .filter((flag) => !lists.includes(flag))
        .map((flag) => {
          const [name = "", ...value] = flag.split("=");
          return [known.get(name) ?? "", value.join("=")];
        });
      expect(() =>
        readOptions(operatorOptions, [{ describe: String, values: Object.fromEntries(read) }]),
      ).not.toThrow();
    }
  });

  test("renders the CRDs of crds/, annotated so that Helm and Argo CD keep them", () => {
    const rendered = find(readObjects(render({})), "CustomResourceDefinition");
    const names = ["pikabackups.pika.io", "pikaclusters.pika.io", "pikatables.pika.io"];
    expect(rendered.map(({ metadata }) => metadata.name)).toEqual(names);
    for (const { metadata, ...rest } of rendered) {
      const { annotations, ...others } = metadata;
      const source = parse(readFileSync(join(CHART, `../../crds/${metadata.name}.yaml`), "utf8")) as object;
      expect({ ...rest, metadata: others }).toEqual(source);
      expect(annotations).toEqual({
        "helm.sh/resource-policy": "keep",
        "argocd.argoproj.io/sync-options": "Prune=false",
      });
    }
  });

  test("guards the CRDs against downgrades if it installs them", async () => {
    const flags = ["--show-only", "templates/crd-guard.yaml", "--show-only", "templates/downgrade-guard.yaml"];
    await expect(render({}, { flags })).toMatchFileSnapshot("golden/crd-guard.yaml");
    for (const off of ["crds.install", "crds.guard"]) {
      const kinds = readObjects(render({ [off]: false })).map(({ kind }) => kind);
      expect(kinds.filter((kind) => kind.startsWith("ValidatingAdmission"))).toEqual([]);
    }
  });

  test("has the same version as package.json", () => {
    const version = (parse(readFileSync(join(CHART, "../../package.json"), "utf8")) as { version: string }).version;
    const chart = parse(readFileSync(join(CHART, "Chart.yaml"), "utf8")) as { version: string; appVersion: string };
    expect([chart.version, chart.appVersion]).toEqual([version, version]);
  });

  test("grants no pod exec, and no permission that the operator does not need", () => {
    interface Rule {
      readonly resources: readonly string[];
      readonly verbs: readonly string[];
    }
    const objects = readObjects(render({}));
    const roles = objects.filter(({ kind }) => /^(Cluster)?Role$/.test(kind));
    const rules = roles.flatMap((role) => role.rules as Rule[]);
    const resources = new Set(rules.flatMap((rule) => rule.resources));
    // Only the role for kubectl plugin users may forward ports, and the chart binds that role to nobody.
    const forwarding = roles.filter((role) => JSON.stringify(role.rules).includes("pods/portforward"));
    expect(forwarding.map(({ metadata }) => metadata.name)).toEqual([expect.stringMatching(/:plugin$/)]);
    expect(JSON.stringify(forwarding[0]?.metadata)).not.toContain("aggregate-to");
    expect(JSON.stringify(objects.filter(({ kind }) => kind.endsWith("RoleBinding")))).not.toContain(":plugin");
    for (const resource of ["*", "pods/exec", "nodes/proxy", "customresourcedefinitions", "roles"]) {
      expect(resources.has(resource), resource).toBe(false);
    }
    expect(rules.flatMap(({ verbs }) => verbs).filter((verb) => ["*", "escalate", "bind"].includes(verb))).toEqual([]);
  });

  test("renders pods that meet the restricted Pod Security level", () => {
    const objects = readObjects(render({}));
    const [deployment] = find(objects, "Deployment") as unknown as [{ spec: { template: { spec: PodSpec } } }];
    const [pod] = find(objects, "Pod") as unknown as [{ spec: PodSpec }];
    for (const spec of [deployment.spec.template.spec, pod.spec]) {
      expect(spec.securityContext).toMatchObject({ runAsNonRoot: true, seccompProfile: { type: "RuntimeDefault" } });
      for (const { securityContext } of spec.containers) {
        const wanted = {
          allowPrivilegeEscalation: false,
          readOnlyRootFilesystem: true,
          capabilities: { drop: ["ALL"] },
        };
        expect(securityContext).toEqual(wanted);
      }
    }
  });

  test("does not alert on Secret permissions that were left out on purpose", () => {
    const flags = ["--show-only", "templates/prometheus-rule.yaml"];
    const alert = (secrets: string) => {
      const text = render({ "monitoring.prometheusRule.enabled": true, "rbac.secrets": secrets }, { flags });
      type Rules = { spec: { groups: { rules: { alert: string; expr: string }[] }[] } };
      const [rules] = readObjects(text) as unknown as [Rules];
      const all = rules.spec.groups.flatMap((group) => group.rules);
      return all.find(({ alert: name }) => name === "PikaOperatorForbidden")?.expr ?? "";
    };
    expect(alert("watch")).toMatch(/code="403"\}\[15m\]\)\) > 0$/);
    for (const secrets of ["get", "named"]) {
      expect(alert(secrets)).toMatch(/ > 0 unless sum by .*verb=~"list\|watch",resource="secrets"\}\)$/);
    }
  });

  test.each([
    ["cert-manager.io", "rbac.certManager"],
    ["monitoring.coreos.com", "rbac.monitoring"],
  ])(
    "omits the permissions for an optional API group by default if `watchNamespaces` or `rbac.secrets: named` is set: %s",
    (group, value) => {
      const mayManage = (values: Record<string, unknown>) =>
        render({ "crds.install": false, ...values }).includes(`apiGroups: [${group}]`);
      const narrowed = [{ watchNamespaces: ["a"] }, { "rbac.secrets": "named" }];
      expect([{}, { [value]: false }, ...narrowed].map(mayManage)).toEqual([true, false, false, false]);
      expect(narrowed.map((values) => mayManage({ ...values, [value]: true }))).toEqual([true, true]);
    },
  );

  test("uses only existing metrics in its dashboard and alerts", () => {
    const known = references().get("docs/reference/metrics.md") ?? "";
    const texts = [
      render({ "crds.install": false, "monitoring.prometheusRule.enabled": true }),
      readFileSync(join(CHART, "files/dashboard.json"), "utf8"),
    ];
    const used = texts.flatMap(
      (text) =>
        text.match(/\b(pika_(node|manager|operator|table)|controller_runtime|workqueue|leader_election)_\w+/g) ?? [],
    );
    const unknown = used.filter(
      (name) => !known.includes(`\`${name.replace(/_(bucket|sum|count)$/, "")}\``) && !known.includes(`\`${name}\``),
    );
    expect(used.length).toBeGreaterThan(30);
    expect(unknown).toEqual([]);
  });

  test("puts the dashboard into a ConfigMap that Grafana finds", () => {
    type Dashboard = Rendered & { readonly data: { readonly "pika.json": string } };
    const objects = readObjects(render({ "crds.install": false, "monitoring.dashboard.enabled": true }));
    const [map] = find(objects, "ConfigMap") as [Dashboard];
    expect(map.metadata.labels?.grafana_dashboard).toBe("1");
    const { panels } = JSON.parse(map.data["pika.json"]) as { readonly panels: readonly { readonly id: number }[] };
    expect(new Set(panels.map(({ id }) => id)).size).toBe(panels.length);
  });
});
