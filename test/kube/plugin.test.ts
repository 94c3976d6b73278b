/**
 * Tests `kubectl pika` through the real kubectl, on an API server without nodes: cluster discovery,
 * permissions, reports and restarts.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { readOnlyTokenOf } from "../../node/base/auth/read-only-token.ts";
import { hasHelm, readObjects, render } from "../chart/helm.ts";
import { findLeaks, KubectlPlugin, unpackReport } from "../support/operator/kubectl-plugin.ts";
import { waitFor } from "../support/wait-for.ts";
import { hasControlPlane, type SharedCluster, shareControlPlane } from "./control-plane/shared-control-plane.ts";
import { type Manifest, OperatorGround, type OperatorPlace } from "./ground/operator-ground.ts";

const API = "pika.io/v1alpha1";
const RBAC = "rbac.authorization.k8s.io/v1";
const PLANTED = ["planted-password", "planted-variable", "planted-argument", "planted-annotation"];

function cluster(name: string, nodes: object = {}): Manifest {
  const spec = { nodes: { replicas: 2, ...nodes }, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } };
  return { apiVersion: API, kind: "PikaCluster", metadata: { name }, spec };
}

function shop(): Manifest[] {
  const sidecars = [{ name: "agent", image: "localhost/agent", args: ["--token=planted-argument"] }];
  const podTemplate = { env: [{ name: "LICENCE", value: "planted-variable" }], sidecars };
  const spec = {
    clusterRef: { name: "shop" },
    slots: 4,
    leaders: "Spread",
    passwordSecretRef: { name: "orders", key: "password" },
  };
  const metadata = { name: "orders", annotations: { "example.com/note": "planted-annotation" } };
  const secret = { apiVersion: "v1", kind: "Secret", metadata, stringData: { password: "planted-password" } };
  return [cluster("shop", { podTemplate }), { apiVersion: API, kind: "PikaTable", metadata, spec }, secret];
}

describe.runIf(hasControlPlane())("kubectl pika", () => {
  let plane: SharedCluster;
  let ground: OperatorGround;
  let place: OperatorPlace;
  let plugin: KubectlPlugin;
  const pika = (line: string) => plugin.run([...line.split(" "), "-n", place.namespace]);

  beforeAll(async () => {
    plane = await shareControlPlane();
    ground = await OperatorGround.open(plane);
    place = await ground.place({ isPatient: true });
    plugin = new KubectlPlugin(plane.kubeconfig);
    await place.operator();
    await place.apply(shop());
    await place.ready("pikaclusters", "shop");
  }, 200_000);
  afterAll(async () => {
    await plugin?.close();
    await ground?.close();
  }, 60_000);

  /**
   * Creates a service account, and writes a kubeconfig for it.
   * The context names the namespace, and a credential plugin supplies the token.
   */
  const writeKubeconfig = async (account: string): Promise<string> => {
    const accounts = place.path("v1", "serviceaccounts");
    await place.api.post(accounts, { apiVersion: "v1", kind: "ServiceAccount", metadata: { name: account } });
    const request = { apiVersion: "authentication.k8s.io/v1", kind: "TokenRequest", spec: {} };
    const { token } = ((await place.api.post(`${accounts}/${account}/token`, request)) as { status: { token: string } })
      .status;
    const apiVersion = "client.authentication.k8s.io/v1";
    const args = [JSON.stringify({ apiVersion, kind: "ExecCredential", status: { token } })];
    const { url, ca = "" } = await place.administrator().current();
    const file = join(plugin.directory, `${account}.json`);
    const config = {
      apiVersion: "v1",
      kind: "Config",
      clusters: [{ name: "c", cluster: { server: url, "certificate-authority-data": btoa(ca) } }],
      users: [{ name: "u", user: { exec: { apiVersion, command: "echo", args, interactiveMode: "Never" } } }],
      contexts: [{ name: "team", context: { cluster: "c", user: "u", namespace: place.namespace } }],
    };
    writeFileSync(file, JSON.stringify(config));
    return file;
  };

  const grant = async (account: string, name: string, rules: unknown): Promise<void> => {
    const subjects = [{ kind: "ServiceAccount", name: account, namespace: place.namespace }];
    const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "Role", name };
    await place.api.post(place.path(RBAC, "roles"), { apiVersion: RBAC, kind: "Role", metadata: { name }, rules });
    await place.api.post(place.path(RBAC, "rolebindings"), {
      apiVersion: RBAC,
      kind: "RoleBinding",
      metadata: { name },
      subjects,
      roleRef,
    });
  };

  test("reports a namespace without clusters, and asks for --cluster if there are several", async () => {
    const other = await ground.place();
    const there = (...words: string[]) => plugin.run([...words, "-n", other.namespace]);
    expect((await there("status")).stderr).toMatch(
      `there is no PikaCluster in namespace ${other.namespace} of context`,
    );
    await other.apply([cluster("one"), cluster("two")]);
    expect((await there("status")).stderr).toContain("has several PikaClusters: choose one of one, two with --cluster");
    // No operator watches this namespace, so the cluster has neither a Secret nor a status.
    expect(await there("status", "two")).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(
        /has not created the Secret two-secret yet\nwarning: PikaCluster two is not ready: it has no status/,
      ),
    });
  });

  test.runIf(hasHelm())(
    "names the verb and resource of each RBAC permission that the user lacks",
    async () => {
      const file = await writeKubeconfig("on-call");
      const missing = async (line: string): Promise<string | undefined> => {
        const { stderr } = await plugin.run([...line.split(" "), "--kubeconfig", file, "--context", "team"]);
        const user = `system:serviceaccount:${place.namespace}:on-call`;
        return new RegExp(`missing right: (.*) in namespace ${place.namespace}, for user ${user};`).exec(stderr)?.[1];
      };
      expect(await missing("status")).toBe("list pikaclusters (API group pika.io)");
      const role = readObjects(render({})).find(({ metadata }) => metadata.name.endsWith(":plugin"));
      const { rules } = role as unknown as { rules: readonly { resources: readonly string[] }[] };
      await grant(
        "on-call",
        "most",
        rules.filter(({ resources }) => !resources.includes("pods/portforward")),
      );
      await waitFor(async () => (await missing("status")) === 'get secrets "shop-secret"', {
        what: "the role to hold",
      });
      expect(await missing("restart --role node")).toBe('patch statefulsets (API group apps) "shop-nodes"');
      const resourceNames = ["shop-secret", "shop-tls-operator"];
      await grant("on-call", "secrets", [{ apiGroups: [""], resources: ["secrets"], verbs: ["get"], resourceNames }]);
      await expect.poll(() => missing("cli orders")).toBe('get secrets "orders"');
      expect(await missing("status")).toBe('create pods/portforward "shop-manager-0"');
    },
    120_000,
  );

  test.runIf(hasHelm())(
    "the chart's viewer role has the permissions for `status`, but cannot read a table's password for `cli`",
    async () => {
      const rendered = readObjects(render({ "rbac.viewerRoles": [`${place.namespace}/shop`] }));
      await place.api.post(
        place.path(RBAC, "roles"),
        rendered.find(({ metadata }) => metadata.name === "shop-viewer") ?? {},
      );
      await place.api.post(place.path(RBAC, "rolebindings"), {
        metadata: { name: "viewers" },
        subjects: [{ apiGroup: "rbac.authorization.k8s.io", kind: "Group", name: "cn=viewers,dc=example" }],
        roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "Role", name: "shop-viewer" },
      });
      const may = async (verb: string, what: string, name = ""): Promise<boolean> => {
        const [, resource, group = "", subresource = ""] = /^([^./]+)(?:\.([^/]+))?(?:\/(.+))?$/.exec(what) ?? [];
        const resourceAttributes = { namespace: place.namespace, verb, group, resource, subresource, name };
        const spec = { user: "ada", groups: ["cn=viewers,dc=example"], resourceAttributes };
        const review = await place.api.post("/apis/authorization.k8s.io/v1/subjectaccessreviews", { spec });
        return (review as { status: { allowed: boolean } }).status.allowed;
      };
      const allowed = async (verb: string, what: string): Promise<string[]> => {
        const names = (await place.list("v1", what.split("/")[0] ?? "")).map(({ metadata }) => metadata.name);
        const answers = await Promise.all(names.map((name) => may(verb, what, name)));
        return names.filter((_, index) => answers[index]);
      };
      await waitFor(() => may("list", "pods"), { what: "the role to hold" });
      expect(await allowed("get", "secrets")).toEqual(["shop-read-only-token"]);
      expect([await may("list", "secrets"), await may("watch", "secrets")]).toEqual([false, false]);
      for (const verb of ["get", "create"]) {
        expect(await allowed(verb, "pods/portforward")).toEqual(["shop-manager-0"]);
        for (const what of ["pods/exec", "pods/attach", "pods/proxy", "services/proxy"])
          expect(await allowed(verb, what), `${verb} ${what}`).toEqual([]);
      }
      const kinds = ["pikaclusters.pika.io", "pikatables.pika.io", "pikabackups.pika.io", "statefulsets.apps", "pods"];
      for (const verb of ["create", "update", "patch", "delete"])
        for (const what of [...kinds, "secrets"]) expect(await may(verb, what), `${verb} ${what}`).toBe(false);

      const asViewer = (line: string) => pika(`${line} --as ada --as-group cn=viewers,dc=example --as-uid 7`);
      const [status, prompt, stranger] = await Promise.all([
        asViewer("status"),
        asViewer("cli orders"),
        pika("status --as ada"),
      ]);
      // This error shows that `status` passed all permission checks. It fails only because the pods do not really run.
      expect(status.stderr).toContain("no manager of shop can be reached");
      expect(prompt.stderr).toMatch(/missing right: get secrets "orders" .*for user ada;/);
      expect(stranger.stderr).toMatch(/missing right: list pikaclusters .*for user ada;/);
    },
    120_000,
  );

  test("the read-only token's Secret holds only the token and the CA certificate, and is updated when the cluster secret rotates", async () => {
    const read = async (name: string) =>
      (await place.api.get<{ data: Record<string, string> }>(place.path("v1", "secrets", name))).data;
    const secret = atob((await read("shop-secret")).secret ?? "").trim();
    const ca = (await read("shop-tls-operator"))["ca.crt"];
    expect(await read("shop-read-only-token")).toEqual({ secret: btoa(readOnlyTokenOf(secret)), "ca.crt": ca });
    const data = { secret: btoa(`next\n${secret}\n`) };
    await place.api.patch(place.path("v1", "secrets", "shop-secret"), { data });
    await waitFor(async () => (await read("shop-read-only-token")).secret === btoa(readOnlyTokenOf("next")), {
      timeoutMs: 30_000,
      what: "the next token",
    });
  }, 60_000);

  test("a report lists what could not be read, and leaks none of the planted secrets", async () => {
    const { code, stdout } = await pika("report --file report.tar.gz");
    expect([code, stdout]).toEqual([0, expect.stringContaining("wrote report.tar.gz")]);
    const files = await unpackReport(readFileSync(join(plugin.directory, "report.tar.gz")));
    // The pods do not really run, so the report cannot reach a manager.
    expect(files.get("README.txt")).toMatch(/not read: .*status\.txt: no manager of shop can be reached/);
    expect(files.get("resources/pods.yaml")).toContain("name: LICENCE");
    expect(files.get("resources/pikatables.yaml")).toContain("example.com/note");
    expect(files.get("pods.txt")).toMatch(/^shop-nodes-1 .* Ready$/m);
    expect(files.get("events.txt")).toContain("StatefulSet/shop-nodes");
    expect(files.get("versions.json")).toContain("serverVersion");
    expect(findLeaks(files, PLANTED)).toEqual([]);
  }, 120_000);

  test("`restart --role` replaces only that role's pods, and `restart` fails while updates are paused", async () => {
    const uidsOf = async () =>
      new Map((await place.list("v1", "pods")).map(({ metadata }) => [metadata.name, metadata.uid]));
    const before = await uidsOf();
    const { code, stdout } = await pika("restart --role manager");
    expect([code, stdout]).toEqual([
      0,
      expect.stringMatching(/shop-manager-0 has restarted \(1 of 1\)\n(.*\n)*shop has restarted and is ready\n$/),
    ]);
    expect([...(await uidsOf())].filter(([name, uid]) => before.get(name) !== uid).map(([name]) => name)).toEqual([
      "shop-manager-0",
    ]);
    await place.edit("pikaclusters", "shop", { spec: { update: { paused: true } } });
    expect(await pika("restart")).toMatchObject({ code: 1, stderr: expect.stringContaining("its updates are paused") });
  }, 200_000);

  test("completes table names through kubectl", async () => {
    const { stdout } = await plugin.start(["__complete", "pika", "cli", "-n", place.namespace, "o"], "").ended;
    expect(stdout).toBe("orders\n:4\n");
  });
});
