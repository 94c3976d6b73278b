/** Runs the manifests and commands of docs/operations/teams.md on a real API server, and checks the limits of a team's access. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { canRun } from "../support/not-run.ts";
import { makeSuiteFolder } from "../support/temporary-folder.ts";
import { hasControlPlane, type SharedCluster, shareControlPlane } from "./control-plane/shared-control-plane.ts";
import { pikaCluster } from "./ground/manifests.ts";
import { OperatorGround, type OperatorPlace } from "./ground/operator-ground.ts";
import { missingPrograms, programPath } from "./tool-cache.ts";

const PAGE = readFileSync(join(import.meta.dirname, "../../docs/operations/teams.md"), "utf8");
const blocksOf = (language: string) =>
  [...PAGE.matchAll(new RegExp(`\`\`\`${language}\\n([^\`]*)\`\`\``, "g"))].map(([, text = ""]) => text);
const [manifests = ""] = blocksOf("yaml");
const [setPassword = "", giveToPods = ""] = blocksOf("sh");

const noKubectl = missingPrograms(["kubectl"]).length === 0 ? "" : "no kubectl: run make test-tools";

describe.runIf(hasControlPlane() && canRun("the page for teams", noKubectl))("a team", () => {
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
    await place.operator();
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
    child.stdin.end(script.replaceAll("databases", place.namespace).replaceAll("-n shop", `-n ${ownNamespace}`));
    const [code] = (await once(child, "close")) as [number];
    return { code, output };
  }

  test("gets a table that becomes Ready once the team sets its password", async () => {
    expect(await run("administrator", `kubectl apply -f - <<'END'\n${manifests}END\n`)).toMatchObject({ code: 0 });
    await place.until("pikatables", "orders", { type: "Reconciling", status: "True", reason: "SecretNotFound" });
    expect(await run("team", setPassword.replace("kubectl wait", "kubectl wait --timeout=150s"))).toMatchObject({
      code: 0,
    });
    expect(await run("administrator", `password=x\n${giveToPods}`)).toMatchObject({ code: 0 });
  }, 200_000);

  test.each([
    ["get secret/orders-password", "yes"],
    ["patch secret/orders-password", "yes"],
    ["get pikatable/orders", "yes"],
    ["get secret/main-admin", "no"],
    ["list secrets", "no"],
    ["create secrets", "no"],
    ["delete secret/orders-password", "no"],
    ["create pikatables", "no"],
    ["patch pikatable/orders", "no"],
    ["get pikatable/payments", "no"],
    ["patch pikacluster/main", "no"],
    ["create pods/exec", "no"],
  ])("has access only to its own table and password: `kubectl auth can-i %s` answers %s", async (what, answer) => {
    const { output } = await run("team", `kubectl auth can-i ${what} -n databases || true`);
    expect(output.trim()).toBe(answer);
  });
});
