/** Runs the manifests and commands of docs/operations/teams.md on a real API server, and checks the limits of a team's access. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { hasHelm } from "../chart/helm.ts";
import { canRun } from "../support/not-run.ts";
import { makeSuiteFolder } from "../support/temporary-folder.ts";
import { hasControlPlane, type SharedCluster, shareControlPlane } from "./control-plane/shared-control-plane.ts";
import { pikaCluster } from "./ground/manifests.ts";
import { OperatorAccount } from "./ground/operator-account.ts";
import { OperatorGround, type OperatorPlace } from "./ground/operator-ground.ts";
import { missingPrograms, programPath } from "./tool-cache.ts";

const PAGE = readFileSync(join(import.meta.dirname, "../../docs/operations/teams.md"), "utf8");
const blocksOf = (language: string) =>
  [...PAGE.matchAll(new RegExp(`\`\`\`${language}\\n([^\`]*)\`\`\``, "g"))].map(([, text = ""]) => text);
const [, table = "", teamSecret = "", deliveryRole = "", , editorRole = ""] = blocksOf("yaml");
const [awaitDelivery = "", sharePassword = ""] = blocksOf("sh");
const apply = (manifests: string) => `kubectl apply -f - <<'END'\n${manifests}END\n`;

const noKubectl = missingPrograms(["kubectl"]).length === 0 ? "" : "no kubectl: run make test-tools";

describe.runIf(hasControlPlane() && hasHelm() && canRun("the page for teams", noKubectl))("a team", () => {
  const folder = makeSuiteFolder();
  let shared: SharedCluster;
  let ground: OperatorGround;
  let place: OperatorPlace;
  let ownNamespace = "";

  beforeAll(async () => {
    shared = await shareControlPlane();
    ground = await OperatorGround.open(shared);
    place = await ground.place();
    ownNamespace = `${place.namespace}-team`;
    await ground.api.post("/api/v1/namespaces", {
      apiVersion: "v1",
      kind: "Namespace",
      metadata: { name: ownNamespace },
    });
    await place.operator({ credentials: (await OperatorAccount.create(place)).credentials });
    await place.apply([pikaCluster("main", { nodes: { replicas: 2 } })]);
  }, 120_000);

  afterAll(async () => {
    if (ownNamespace !== "") await ground.api.delete(`/api/v1/namespaces/${ownNamespace}`);
    await ground?.close();
  }, 60_000);

  /** Runs a shell script in which `kubectl` acts as an administrator or as a member of the team. */
  async function run(who: "administrator" | "team", script: string): Promise<{ code: number; output: string }> {
    const as = who === "team" ? "--as=ann --as-group=shop --as-group=system:authenticated" : "";
    const shim = join(folder, "kubectl");
    writeFileSync(shim, `#!/bin/sh\nexec ${programPath("kubectl")} --kubeconfig=${shared.kubeconfig} ${as} "$@"\n`);
    chmodSync(shim, 0o755);
    const child = spawn("sh", ["-e"], { env: { ...process.env, PATH: `${folder}:${process.env.PATH}` } });
    let output = "";
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (chunk: Buffer) => (output += chunk.toString()));
    child.stdin.end(
      script
        .replaceAll(/databases|pika-system/g, place.namespace)
        .replaceAll("name: pika-operator", "name: operator")
        .replaceAll(/(-n|namespace:) shop/g, `$1 ${ownNamespace}`),
    );
    const [code] = (await once(child, "close")) as [number];
    return { code, output };
  }

  async function succeed(who: "administrator" | "team", script: string): Promise<string> {
    const { code, output } = await run(who, script);
    expect(code, output).toBe(0);
    return output;
  }

  test("gets its connection Secret once it grants the operator the Role, and may apply that Secret again", async () => {
    await succeed("administrator", apply([table, teamSecret, editorRole].join("---\n")));
    await place.until("pikatables", "orders", { type: "SecretsDelivered", status: "False", reason: "Forbidden" });
    await succeed("administrator", apply(deliveryRole));
    await succeed("team", awaitDelivery.replace("kubectl wait", "kubectl wait --timeout=150s"));
    const readUri = "kubectl get secret orders-connection -n shop -o jsonpath='{.data.uri}' | base64 -d";
    expect(await succeed("administrator", apply(teamSecret) + readUri)).toMatch(/unchanged\nrediss?:\/\/orders:\w+@/);

    await succeed("administrator", "kubectl create secret generic orders-password -n databases --from-literal=k=mine");
    const patch = '{"spec":{"passwordSecretRef":{"name":"orders-password","key":"k"}}}';
    await succeed("team", `kubectl patch pikatable orders -n databases --type=merge -p '${patch}'`);
    await place.until("pikatables", "orders", {
      type: "SecretsDelivered",
      status: "False",
      reason: "PasswordNotShared",
    });
    await succeed("administrator", sharePassword);
    await place.until("pikatables", "orders", { type: "SecretsDelivered", status: "True" });
    expect(await succeed("administrator", readUri)).toContain("//orders:mine@");
  }, 300_000);

  test.each([
    ["patch pikatable/orders", "yes"],
    ["get secret/orders-connection", "no"],
    ["get pikatable/orders", "yes"],
    ["get secret/main-admin", "no"],
    ["list secrets", "no"],
    ["create secrets", "no"],
    ["patch secret/orders-password", "no"],
    ["create pikatables", "no"],
    ["delete pikatable/orders", "no"],
    ["get pikatable/payments", "no"],
    ["patch pikacluster/main", "no"],
    ["create pods/exec", "no"],
  ])("has access only to its own table: `kubectl auth can-i %s` answers %s", async (what, answer) => {
    const { output } = await run("team", `kubectl auth can-i ${what} -n databases || true`);
    expect(output.trim()).toBe(answer);
  });
});
