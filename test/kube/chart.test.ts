/**
 * Tests the operator's chart with real Helm on a real API server: install, upgrade, rollback, uninstall, multiple releases, the
 * CRDs that outlive a release, and the resulting RBAC permissions. CRDs are cluster-wide, so this file starts its own control
 * plane. No pods run here. test/cluster/install.test.ts covers the running operator.
 */

import { spawnSync } from "node:child_process";
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { get } from "node:https";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { parseAllDocuments } from "yaml";
import { KubeconfigCredentials } from "../../operator/kube/kubeconfig-credentials.ts";
import { installManifest } from "../../packaging/chart.ts";
import { CHART, hasHelm, helm, readObjects, valueFlags } from "../chart/helm.ts";
import { extractPaths, hasCommit } from "../releases/program-copy.ts";
import { makeFolder, makeSuiteFolder } from "../support/temporary-folder.ts";
import { waitFor } from "../support/wait-for.ts";
import { ControlPlane } from "./control-plane/control-plane.ts";
import { KubeApi, type KubeObject } from "./control-plane/kube-api.ts";
import { hasOwnControlPlane } from "./control-plane/shared-control-plane.ts";
import { pikaCluster } from "./ground/manifests.ts";
import { OperatorPlace } from "./ground/operator-ground.ts";
import { programPath } from "./tool-cache.ts";

const NAMESPACE = "pika-system";
const CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const DEPLOYMENTS = "/apis/apps/v1";
const ACCOUNT = "system:serviceaccount:pika-system:pika-operator";
const ALL_NEWER = ["99.0.0", "99.0.0", "99.0.0"];
const VERSION = "app.kubernetes.io/version";

interface Deployment extends KubeObject {
  readonly spec: {
    readonly template: { readonly spec: { readonly containers: readonly { readonly image: string }[] } };
  };
}

/** The API path of each kind of object that the chart installs. */
const PATHS: Readonly<Record<string, string>> = {
  Namespace: "/api/v1/namespaces",
  ServiceAccount: "/api/v1/namespaces/pika-system/serviceaccounts",
  Service: "/api/v1/namespaces/pika-system/services",
  CustomResourceDefinition: CRDS,
  Deployment: `${DEPLOYMENTS}/namespaces/pika-system/deployments`,
  ValidatingAdmissionPolicy: "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies",
  ValidatingAdmissionPolicyBinding: "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings",
  PodDisruptionBudget: "/apis/policy/v1/namespaces/pika-system/poddisruptionbudgets",
  NetworkPolicy: "/apis/networking.k8s.io/v1/namespaces/pika-system/networkpolicies",
  ClusterRole: "/apis/rbac.authorization.k8s.io/v1/clusterroles",
  ClusterRoleBinding: "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
  Role: "/apis/rbac.authorization.k8s.io/v1/namespaces/pika-system/roles",
  RoleBinding: "/apis/rbac.authorization.k8s.io/v1/namespaces/pika-system/rolebindings",
};

/** A test runs Helm up to ten times, and each run takes a second or two on an idle host. */
const TIMEOUT_MS = 300_000;

describe.runIf(hasHelm() && hasOwnControlPlane("the chart by Helm"))("helm", { timeout: TIMEOUT_MS }, () => {
  // Run only one controller. The garbage collector would watch the custom resources, which makes the API server recompile their
  // validation rules after each CRD change.
  const plane = new ControlPlane({ hasControllers: true, controllers: "clusterrole-aggregation-controller" });
  const folder = makeSuiteFolder();
  const newer = join(folder, "newer");
  let api: KubeApi;

  const runValidated = (...args: readonly string[]): string => helm([...args, "--kubeconfig", plane.kubeconfig]);
  /**
   * Runs Helm without its OpenAPI validation, which doubles the run time.
   * Helm's server-side apply rejects unknown fields anyway.
   */
  const run = (verb: string, ...args: readonly string[]): string =>
    runValidated(verb, ...args, ...(["install", "upgrade"].includes(verb) ? ["--disable-openapi-validation"] : []));
  const install = (release: string, values: Readonly<Record<string, unknown>> = {}, ...flags: readonly string[]) =>
    run("install", release, CHART, "-n", NAMESPACE, ...valueFlags(values), ...flags);
  const upgrade = (chart: string, values: Readonly<Record<string, unknown>> = {}, ...flags: readonly string[]) =>
    run("upgrade", "pika-operator", chart, "-n", NAMESPACE, ...valueFlags(values), ...flags);
  const image = async (name: string): Promise<string | undefined> => {
    const path = `${DEPLOYMENTS}/namespaces/${NAMESPACE}/deployments/${name}`;
    return (await api.get<Deployment>(path)).spec.template.spec.containers[0]?.image;
  };
  const versions = async (): Promise<(string | undefined)[]> =>
    (await api.list<KubeObject>(CRDS)).map(({ metadata }) => metadata.labels?.[VERSION]);
  const createNamespace = (name: string) =>
    api.post("/api/v1/namespaces", { apiVersion: "v1", kind: "Namespace", metadata: { name } });
  /** Whether RBAC lets the user perform the action, which has the form `verb [group/]resource[:subresource]`. */
  const isAllowed = async (user: string, action: string, namespace: string): Promise<boolean> => {
    const [verb, what = ""] = action.split(" ");
    const [, group = "", resource, subresource = ""] = /^(?:([\w.]+)\/)?(\w+)(?::(\w+))?$/.exec(what) ?? [];
    const resourceAttributes = { verb, group, resource, subresource, namespace };
    const groups = user === ACCOUNT ? [`system:serviceaccounts:${NAMESPACE}`] : [];
    const review = { apiVersion: "authorization.k8s.io/v1", kind: "SubjectAccessReview" };
    const answer = await api.post("/apis/authorization.k8s.io/v1/subjectaccessreviews", {
      ...review,
      spec: { user, groups, resourceAttributes },
    });
    return (answer as { readonly status: { readonly allowed: boolean } }).status.allowed;
  };
  /** Runs `kubectl apply` on the text, and returns kubectl's output line for each object. */
  const kubectlApply = (text: string, ...flags: readonly string[]): string[] => {
    const args = ["apply", "-f", "-", ...flags, "--kubeconfig", plane.kubeconfig];
    const { status, stdout, stderr } = spawnSync(programPath("kubectl"), args, { input: text, encoding: "utf8" });
    if (status !== 0) throw new Error(`kubectl apply: ${stderr}`);
    return stdout.trim().split("\n");
  };

  beforeAll(async () => {
    await plane.start();
    api = new KubeApi(plane.kubeconfig);
    for (const name of [NAMESPACE, "one", "two"]) await createNamespace(name);
    cpSync(CHART, newer, { recursive: true });
    const edit = (file: string, change: (text: string) => string) =>
      writeFileSync(join(newer, file), change(readFileSync(join(newer, file), "utf8")));
    edit("Chart.yaml", (text) => text.replaceAll(/^(version|appVersion): .*$/gm, "$1: 99.0.0"));
    for (const name of readdirSync(join(newer, "files/crds"))) {
      edit(`files/crds/${name}`, (text) => text.replace(/(app\.kubernetes\.io\/version): .*/, "$1: 99.0.0"));
    }
  }, TIMEOUT_MS);
  afterAll(async () => {
    api?.close();
    await plane.stop();
  });

  /** Each test starts without any Helm release. CRDs from earlier tests remain installed. */
  beforeEach(async () => {
    for (const line of run("list", "-A", "-q").split("\n").filter(Boolean)) run("uninstall", line, "-n", NAMESPACE);
    const left = await api.list<KubeObject>(`${DEPLOYMENTS}/namespaces/${NAMESPACE}/deployments`);
    expect(left).toEqual([]);
  });

  /**
   * Deletes all CRDs, for the tests of CRD ownership and versions. No custom resources exist at that point, so the CRDs'
   * finalizers are removed. The API server's own cleanup takes minutes about once in several hundred runs.
   */
  async function deleteDefinitions(): Promise<void> {
    for (const { metadata } of await api.list<KubeObject>(CRDS)) {
      const path = `${CRDS}/${metadata.name}`;
      await api.delete(path);
      // The CRD may already be gone.
      await api.patch(path, { metadata: { finalizers: null } }).catch(() => undefined);
    }
    await waitFor(async () => (await api.list(CRDS)).length === 0, { what: "the definitions to be gone" });
  }

  /**
   * Waits until the API server starts or stops enforcing the admission policy against downgrades.
   * Enforcement lags behind a change.
   */
  async function untilGuarded(isGuarded: boolean): Promise<void> {
    const older = { metadata: { labels: { [VERSION]: "0.0.1" } } };
    const downgrade = () => api.patch(`${PATHS.Deployment}/pika-operator?dryRun=All`, older).then(() => "", String);
    await waitFor(async () => /downgrades\.pika\.io/.test(await downgrade()) === isGuarded, { what: "the policy" });
  }

  /** Deletes the binding of the admission policy against downgrades, as the manual says to do before a deliberate downgrade. */
  async function allowDowngrade(): Promise<void> {
    await api.delete(`${PATHS.ValidatingAdmissionPolicyBinding}/downgrades.pika.io`);
    await untilGuarded(false);
  }

  test("kubectl finds the CRDs through the symlinks in crds/, and the packaged chart contains them", () => {
    const args = ["--kubeconfig", plane.kubeconfig, "apply", "--dry-run=server", "-o", "name", "-f"];
    const applied = spawnSync(programPath("kubectl"), [...args, join(CHART, "../../crds")], { encoding: "utf8" });
    const names = ["pikabackups.pika.io", "pikaclusters.pika.io", "pikatables.pika.io"];
    expect(applied.stdout.match(/\w+\.pika\.io/g), applied.stderr).toEqual(names);
    const [archive = ""] = /\S+\.tgz/.exec(run("package", CHART, "-d", folder)) ?? [];
    const rendered = readObjects(run("template", archive, "--validate", "-n", NAMESPACE, "-s", "templates/crds.yaml"));
    expect(rendered.map(({ metadata }) => metadata.name)).toEqual(names);
  });

  test("the install notes contain commands that create a first cluster when pasted", async () => {
    const said = runValidated("install", "pika-operator", CHART, "-n", NAMESPACE, "--set", "watchNamespaces={two}");
    expect(said).toMatch(/^kubectl wait -n two --for=condition=Ready/m);
    const [commands] = /^ *kubectl apply[\s\S]*?^ *END$/m.exec(said) ?? [];
    // Without HOME, kubectl would write its cache into the checkout, where the next `make check` would find it.
    const env = {
      HOME: folder,
      PATH: `${dirname(programPath("kubectl"))}:${process.env.PATH}`,
      KUBECONFIG: plane.kubeconfig,
    };
    const paste = () => spawnSync("sh", { input: commands, env, encoding: "utf8", timeout: 30_000 });
    // The API server needs a moment to serve new CRDs, so the commands are retried.
    const isMade = (text: string) => /^pikacluster.pika.io\/demo \w+\npikatable.pika.io\/default \w+\n$/.test(text);
    await waitFor(() => isMade(paste().stdout), { what: "the cluster and its table to be made" });
    for (const kind of ["pikatables/default", "pikaclusters/demo"]) {
      await api.delete(`/apis/pika.io/v1alpha1/namespaces/two/${kind}`);
    }
  });

  test("install, upgrade and rollback work, and uninstall keeps the CRDs and their resources", async () => {
    install("pika-operator");
    const cluster = pikaCluster("c", { nodes: {} });
    const clusters = "/apis/pika.io/v1alpha1/namespaces/one/pikaclusters";
    await waitFor(() => api.post(clusters, cluster).then(Boolean, () => false), { what: "PikaClusters to be known" });
    upgrade(CHART, { "image.tag": "other" });
    expect(await image("pika-operator")).toBe("pika:other");
    run("rollback", "pika-operator", "1", "-n", NAMESPACE);
    expect(await image("pika-operator")).toMatch(/^pika:\d/);
    run("uninstall", "pika-operator", "-n", NAMESPACE);
    expect(await versions()).toHaveLength(3);
    expect(await api.list(clusters)).toHaveLength(1);
    await api.delete(`${clusters}/c`);
    const roles = await api.list<KubeObject>(PATHS.ClusterRole ?? "");
    expect(roles.filter(({ metadata }) => /pika/.test(metadata.name))).toEqual([]);
  });

  test("upgrading to an older chart leaves the newer CRDs in place and prints a note about them", async () => {
    await deleteDefinitions();
    install("pika-operator");
    upgrade(newer);
    expect(await versions()).toEqual(ALL_NEWER);
    await allowDowngrade();
    for (const time of ["first", "second"]) {
      expect(upgrade(CHART), time).toContain("pikatables.pika.io was left at 99.0.0, which is newer");
      expect(await versions()).toEqual(ALL_NEWER);
    }
    expect(upgrade(newer)).not.toContain("was left at");
    expect(await versions()).toEqual(ALL_NEWER);
  });

  test("a rollback to older CRDs is refused, but an upgrade to the older chart succeeds", async () => {
    await deleteDefinitions();
    install("pika-operator");
    upgrade(newer);
    // The admission policy takes effect a moment after it is created.
    const older = { metadata: { labels: { [VERSION]: "98.9.9" } } };
    const downgrade = () => api.patch(`${CRDS}/pikatables.pika.io?dryRun=All`, older).then(() => "", String);
    await waitFor(async () => /is not replaced by 98.9.9/.test(await downgrade()), { what: "the policy" });
    const rollback = () => run("rollback", "pika-operator", "1", "-n", NAMESPACE);
    expect(rollback).toThrow(/version 99.0.0 of this definition is not replaced by \d/);
    await allowDowngrade();
    upgrade(CHART);
    expect(await versions()).toEqual(ALL_NEWER);
    const without = { metadata: { labels: { [VERSION]: null } } };
    await api.patch(`${CRDS}/pikatables.pika.io`, without);
    upgrade(CHART);
    expect((await versions()).toSorted()).not.toEqual(ALL_NEWER);
  });

  for (const [commit, version] of [
    ["a8365fb", "0.1.0"],
    ["40b0731", "0.2.0"],
  ] as const) {
    const name = `a rollback to ${version} leaves the operator as it is, and a deliberate downgrade works`;
    test.runIf(hasCommit(commit, name))(name, async () => {
      const folder = makeFolder();
      extractPaths(commit, ["charts"], folder);
      const released = join(folder, "charts/pika-operator");
      const paths = ["Deployment", "Service", "ServiceAccount", "NetworkPolicy", "ClusterRole", "Role", "RoleBinding"];
      const versionsOfRelease = async () => {
        const lists = paths.map((kind) => api.list<KubeObject>(`${PATHS[kind]}?labelSelector=${VERSION}`));
        return [...new Set((await Promise.all(lists)).flat().map(({ metadata }) => metadata.labels?.[VERSION]))];
      };
      await deleteDefinitions();
      run("install", "pika-operator", released, "-n", NAMESPACE);
      const notes = upgrade(CHART, {}, "--reset-then-reuse-values");
      const [today] = await versions();
      expect(notes).toContain(`-p '{"spec":{"version":"${today}"}}'`);
      await untilGuarded(true);

      const remedy = /kubectl delete validatingadmissionpolicybinding downgrades.pika.io/;
      expect(() => run("rollback", "pika-operator", "1", "-n", NAMESPACE)).toThrow(remedy);
      expect([await image("pika-operator"), await versionsOfRelease()]).toEqual([`pika:${today}`, [today]]);
      // Helm has recorded the refused rollback as a failed revision. The manual says to repair that first.
      run("rollback", "pika-operator", "2", "-n", NAMESPACE);

      await allowDowngrade();
      upgrade(released, {}, "--reset-then-reuse-values");
      expect([await image("pika-operator"), await versionsOfRelease()]).toEqual([`pika:${version}`, [version]]);
      expect(await versions()).toEqual([today, today, today]);
      upgrade(CHART, {}, "--reset-then-reuse-values");
      await untilGuarded(true);
    });
  }

  test("a new release needs --take-ownership to adopt the CRDs that an uninstalled release left behind", async () => {
    await deleteDefinitions();
    run("install", "first", newer, "-n", NAMESPACE);
    run("uninstall", "first", "-n", NAMESPACE);
    expect(install("older")).toContain("was left at 99.0.0");
    expect(await versions()).toEqual(ALL_NEWER);
    run("uninstall", "older", "-n", NAMESPACE);
    expect(() => run("install", "second", newer, "-n", NAMESPACE)).toThrow(
      /cannot be imported into the current release/,
    );
    run("install", "second", newer, "-n", NAMESPACE, "--take-ownership");
    const owners = (await api.list<KubeObject>(CRDS)).map(({ metadata }) => metadata.annotations);
    for (const annotations of owners) expect(annotations?.["meta.helm.sh/release-name"]).toBe("second");
  });

  test("install.yaml applies idempotently with kubectl, and the chart can take it over", async () => {
    await deleteDefinitions();
    const manifest = installManifest(helm, "");
    const first = kubectlApply(manifest);
    expect(first).toHaveLength(readObjects(manifest).length);
    // The namespace already exists, so it is the only object that is not created.
    expect(first.filter((line) => !line.endsWith(" created"))).toEqual(["namespace/pika-system configured"]);
    // kubectl always reports a PodDisruptionBudget as changed, because it resends the selector.
    // The generation shows that it is unchanged.
    const again = kubectlApply(manifest).filter((line) => !/^poddisruptionbudget| unchanged$/.test(line));
    expect(again).toEqual([]);
    expect(await api.list(PATHS.PodDisruptionBudget ?? "")).toMatchObject([{ metadata: { generation: 1 } }]);
    expect(kubectlApply(manifest, "--server-side").filter((line) => !line.endsWith(" serverside-applied"))).toEqual([]);
    expect(() => install("pika-operator")).toThrow(/cannot be imported/);
    const uid = (await api.get<KubeObject>(`${PATHS.Deployment}/pika-operator`)).metadata.uid;
    install("pika-operator", { "image.tag": "other" }, "--take-ownership", "--force-conflicts");
    expect(await image("pika-operator")).toBe("pika:other");
    expect((await api.get<KubeObject>(`${PATHS.Deployment}/pika-operator`)).metadata.uid).toBe(uid);
    // kubectl and Helm now both own the fields whose values were equal, so changing those fields needs --force-conflicts again.
    expect(() => upgrade(newer)).toThrow(/conflict/);
    upgrade(newer, {}, "--force-conflicts");
    expect(await versions()).toEqual(ALL_NEWER);
  });

  test("the operator reports missing CRDs, and becomes ready once they are installed", async () => {
    await deleteDefinitions();
    const place = new OperatorPlace(api, "one", plane.kubeconfig);
    const { operator } = await place.operator();
    const ready = async () => {
      const answer = await fetch(`http://127.0.0.1:${operator.runtime.port}/readyz`);
      return [answer.status, await answer.text()] as const;
    };
    const missing = /pikaclusters: not listed yet \(.*is its CustomResourceDefinition installed\?/;
    await waitFor(async () => missing.test((await ready())[1]), { what: "what is missing to be named" });
    expect((await ready())[0]).toBe(503);
    install("pika-operator");
    await waitFor(async () => (await ready())[0] === 200, { timeoutMs: 60_000, what: "the operator to be ready" });
    await operator.stop();
  });

  test("two releases can each watch their own namespace, without access to the other's Secrets and PikaClusters", async () => {
    const bound = (namespace: string) => ({ watchNamespaces: [namespace], "rbac.aggregateRoles": false });
    expect(install("pika-operator", bound("one"))).toContain("kubectl apply -n one -f -");
    install("second", { ...bound("two"), "crds.install": false });
    expect(await image("second-pika-operator")).toBeDefined();
    expect(await isAllowed(ACCOUNT, "create apps/statefulsets", "one")).toBe(true);
    expect(await isAllowed(ACCOUNT, "get secrets", "two")).toBe(false);
    expect(await isAllowed(ACCOUNT, "list pika.io/pikaclusters", "two")).toBe(false);
    // The exception is patching PikaTables in any namespace.
    // The operator must still remove their finalizers when a namespace is being deleted and its Role is already gone.
    const letsGo = () => isAllowed(ACCOUNT, "patch pika.io/pikatables", "three");
    await waitFor(letsGo, { what: "the right to let tables go" });
    expect(await isAllowed(ACCOUNT, "patch pika.io/pikatables:status", "three")).toBe(false);
    upgrade(CHART, { ...bound("one"), "rbac.namespaceDeletion": false });
    await waitFor(async () => !(await letsGo()), { what: "that right to end" });
    expect(await isAllowed(ACCOUNT, "create coordination.k8s.io/leases", NAMESPACE)).toBe(true);
  });

  test("a LimitRange with a minimum and a ratio admits the operator's pod and the pod of helm test", async () => {
    const ranges = `/api/v1/namespaces/${NAMESPACE}/limitranges`;
    const limits = [
      { type: "Container", min: { cpu: "100m" }, default: { cpu: "1" }, maxLimitRequestRatio: { cpu: "4" } },
    ];
    await api.post(ranges, { apiVersion: "v1", kind: "LimitRange", metadata: { name: "team" }, spec: { limits } });
    try {
      install("pika-operator");
      const { template } = (await api.get<Deployment>(`${PATHS.Deployment}/pika-operator`)).spec;
      const pod = { apiVersion: "v1", kind: "Pod", metadata: { name: "operator" }, spec: template.spec };
      const hooks = parseAllDocuments(run("get", "hooks", "pika-operator", "-n", NAMESPACE)).map((one) => one.toJS());
      const pods = [pod, ...hooks.filter((hook) => hook?.kind === "Pod")];
      expect(pods).toHaveLength(2);
      for (const one of pods) {
        const spec = { ...one.spec, serviceAccountName: "pika-operator" };
        await api.post(`/api/v1/namespaces/${NAMESPACE}/pods?dryRun=All`, { ...one, spec });
      }
    } finally {
      await api.delete(`${ranges}/team`);
    }
  });

  test("the operator has the permissions that it needs in all namespaces, and no others", async () => {
    install("pika-operator");
    const may: readonly (readonly [verb: string, what: string])[] = [
      ["watch", "pika.io/pikaclusters"],
      ["patch", "pika.io/pikatables:status"],
      ["patch", "apps/statefulsets"],
      ["create", "secrets"],
      ["delete", "persistentvolumeclaims"],
      ["create", "pods:eviction"],
      ["create", "events"],
      // The operator creates pods and PVCs only as dry runs.
      ["create", "pods"],
      ["create", "persistentvolumeclaims"],
      ["list", "resourcequotas"],
      ["watch", "limitranges"],
      ["get", "namespaces"],
    ];
    for (const [verb, what] of may) {
      await waitFor(() => isAllowed(ACCOUNT, `${verb} ${what}`, "two"), { what: `the right to ${verb} ${what}` });
    }
    const mayNot: readonly (readonly [verb: string, what: string])[] = [
      ["patch", "pika.io/pikaclusters"],
      ["create", "pika.io/pikaclusters"],
      ["create", "pods:exec"],
      ["delete", "pods"],
      ["get", "coordination.k8s.io/leases"],
      ["create", "rbac.authorization.k8s.io/rolebindings"],
      ["patch", "apiextensions.k8s.io/customresourcedefinitions"],
    ];
    for (const [verb, what] of mayNot) expect(await isAllowed(ACCOUNT, `${verb} ${what}`, "two"), what).toBe(false);
  });

  test("the API server matches the operator's requests to the chart's two FlowSchemas: one for Leases and one for the rest", async () => {
    install("pika-operator", { "flowControl.enabled": true });
    const schemas = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";
    const uidOf = async (name: string) => (await api.get<KubeObject>(`${schemas}/${name}`)).metadata.uid;
    const expected = [await uidOf("pika-system-pika-operator"), await uidOf("pika-system-pika-operator-lease")];
    const { url, ...endpoint } = await new KubeconfigCredentials({ file: plane.kubeconfig, context: "" }).current();
    const headers = { "impersonate-user": ACCOUNT };
    const tls = { ca: endpoint.ca, cert: endpoint.certificate, key: endpoint.key };
    /** Sends a request as the operator, and returns the UID of the FlowSchema that the API server matched. */
    const matched = (path: string) =>
      new Promise<unknown>((resolve, reject) => {
        get(`${url}${path}`, { ...tls, headers, agent: false }, (answer) => {
          answer.resume();
          resolve(answer.headers["x-kubernetes-pf-flowschema-uid"]);
        }).once("error", reject);
      });
    const paths = [
      "/api/v1/namespaces/one/pods",
      `/apis/coordination.k8s.io/v1/namespaces/${NAMESPACE}/leases/pika-operator`,
    ];
    // The API server starts using a FlowSchema a moment after it is created.
    await waitFor(async () => (await Promise.all(paths.map(matched))).join() === expected.join(), {
      timeoutMs: 30_000,
      what: "the API server to use the schemas",
    });
  });

  test("a Service Binding controller finds PikaTables by their label and may read them", async () => {
    await deleteDefinitions();
    install("pika-operator");
    const marked = await api.list<KubeObject>(`${CRDS}?labelSelector=servicebinding.io/provisioned-service=true`);
    expect(marked.map(({ metadata }) => metadata.name)).toEqual(["pikatables.pika.io"]);
    const roles = await api.list<KubeObject>(`${PATHS.ClusterRole}?labelSelector=servicebinding.io/controller=true`);
    const rule = { apiGroups: ["pika.io"], resources: ["pikatables"], verbs: ["get", "list", "watch"] };
    expect(roles).toMatchObject([{ rules: [rule] }]);
  });

  test("the built-in view, edit and admin roles cover PikaClusters and PikaTables", async () => {
    install("pika-operator");
    for (const role of ["view", "edit", "admin"]) {
      await api.apply(`/apis/rbac.authorization.k8s.io/v1/namespaces/one/rolebindings/${role}`, {
        apiVersion: "rbac.authorization.k8s.io/v1",
        kind: "RoleBinding",
        metadata: { name: role },
        roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: role },
        subjects: [{ apiGroup: "rbac.authorization.k8s.io", kind: "User", name: `${role}er` }],
      });
    }
    // The controller manager aggregates the chart's ClusterRoles into the built-in roles a moment after the install.
    for (const user of ["viewer", "editer", "adminer"]) {
      await waitFor(() => isAllowed(user, "list pika.io/pikatables", "one"), { what: `rights of the ${user}` });
    }
    for (const user of ["editer", "adminer"]) {
      await waitFor(() => isAllowed(user, "delete pika.io/pikaclusters", "one"), { what: `rights of the ${user}` });
      expect(await isAllowed(user, "patch pika.io/pikaclusters:scale", "one")).toBe(true);
      expect(await isAllowed(user, "patch pika.io/pikaclusters:status", "one")).toBe(false);
    }
    expect(await isAllowed("viewer", "patch pika.io/pikaclusters", "one")).toBe(false);
    expect(await isAllowed("editer", "list pika.io/pikaclusters", "two")).toBe(false);
  });
});
