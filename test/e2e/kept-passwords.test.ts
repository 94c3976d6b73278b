/** Tests that a table of a local cluster loses its password only through `access: Open`. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { clusterText, secretText, tableText } from "../support/backup/backup-manifests.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";

const PASSWORD = "passwordSecretRef: {name: s, key: k}";

let cluster: LocalClusterProcess;

function writeManifest(fields: string, ...more: readonly string[]): string {
  const orders = tableText("orders", `connectionSecret: app, ${fields}`);
  return cluster.writeManifest(
    [clusterText(""), secretText("s", { k: "sesame" }), tableText("default"), orders, ...more].join(""),
  );
}

function logIn(password: string): Promise<string> {
  return cluster
    .client(0)
    .call("AUTH", "orders", password)
    .then(String, (error: Error) => error.message);
}

const readBinding = () => readFileSync(join(cluster.dataDir, "demo/bindings/app/uri"), "utf8");

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("demo", 1);
});
afterAll(() => cluster.remove());

test.each([
  ["restore", /table copy: a restored table .* set spec.passwordSecretRef, or set spec.access to Open/],
  ["replicaOf", /table copy: a new standby .* set spec.passwordSecretRef .* or set spec.access to Open/],
])("a new cluster with %s and neither field is refused before anything starts", async (field, message) => {
  const copy = tableText("copy", `${field}: {url: "${cluster.archiveUrl}", table: orders}`);
  expect(await cluster.up(writeManifest("", copy))).toMatchObject({ code: 1, stderr: expect.stringMatching(message) });
  expect(cluster.findRecord()).toBeUndefined();
});

test("a table keeps its password and its connection Secret when the field goes, until it is declared open", async () => {
  expect(await cluster.up(writeManifest(PASSWORD))).toMatchObject({ code: 0 });
  const note = expect.stringContaining("table orders keeps its password");
  expect(await cluster.apply(writeManifest("readOnly: true"))).toMatchObject({ code: 0, stdout: note });
  expect([await logIn("other"), await logIn("sesame")]).toEqual([expect.stringMatching(/^WRONGPASS/), "OK"]);
  expect(readBinding()).toContain("orders:sesame@");
  expect(await cluster.pika("cli", "orders")).toMatchObject({ code: 1, stderr: note });

  const opened = await cluster.apply(writeManifest("access: Open"));
  expect(opened).toMatchObject({ code: 0, stdout: expect.not.stringContaining("keeps its password") });
  expect(await logIn("other")).toBe("OK");
  expect(readBinding()).not.toContain("sesame");
});

test("a running cluster refuses to create a restored table with neither field, also in place of an existing one", async () => {
  const restore = `restore: {url: "${cluster.archiveUrl}", backup: first}`;
  const refusal = { code: 1, stderr: expect.stringContaining("a restored table does not get its source's password") };
  expect(await cluster.apply(writeManifest("", tableText("copy", restore)))).toMatchObject(refusal);
  expect(await cluster.apply(writeManifest(restore), ["--recreate", "orders"])).toMatchObject(refusal);
  expect(await cluster.askManagers((client) => client.tables())).toMatchObject([
    { name: "default" },
    { name: "orders" },
  ]);
});
