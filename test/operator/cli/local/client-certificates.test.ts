import { readFileSync, statSync } from "node:fs";
import { expect, test } from "vitest";
import { readManifest } from "../../../../operator/api/v1alpha1/manifest.ts";
import {
  planClientCertificates,
  restoreCertificateArgs,
  writeClientCertificates,
} from "../../../../operator/cli/local/client-certificates.ts";
import { StateDirectory } from "../../../../operator/cli/local/state-directory.ts";
import { TestCa } from "../../../support/network/certificates.ts";
import { makeSuiteFolder } from "../../../support/temporary-folder.ts";

const dataDir = makeSuiteFolder();

function plan(stringData: Readonly<Record<string, string>>) {
  const tls = { mode: "Required", clientCertificates: { caSecretRef: { name: "s", key: "ca.crt" } } };
  const restore = { url: "s3://bucket", clientCertificateSecretRef: { name: "s" } };
  const apiVersion = "pika.io/v1alpha1";
  const objects = [
    { apiVersion, kind: "PikaCluster", metadata: { name: "demo" }, spec: { nodes: {}, tls } },
    { apiVersion, kind: "PikaTable", metadata: { name: "copy" }, spec: { clusterRef: { name: "demo" }, restore } },
    { apiVersion: "v1", kind: "Secret", metadata: { name: "s" }, stringData },
  ];
  const manifest = readManifest([
    { name: "m.yaml", text: objects.map((each) => JSON.stringify(each)).join("\n---\n") },
  ]);
  const [cluster] = manifest.clusters;
  if (!cluster) throw new Error(JSON.stringify(manifest.problems));
  return planClientCertificates(cluster, manifest);
}

test("a restore's client certificate is validated and written to files, with the key readable only by its owner", async () => {
  const { ca, cert, key } = await (await TestCa.create("ca")).identity("restore");
  const { files, problems } = plan({ "ca.crt": ca, "tls.crt": cert, "tls.key": key });
  expect(problems).toEqual([]);
  const state = new StateDirectory(dataDir, "demo");
  writeClientCertificates(files, state);
  const [, certFile = "", , keyFile = ""] = restoreCertificateArgs(files, "copy", state);
  expect([readFileSync(certFile, "utf8"), readFileSync(keyFile, "utf8"), statSync(keyFile).mode & 0o777]).toEqual([
    cert,
    key,
    0o600,
  ]);
  expect(restoreCertificateArgs(files, "other", state)).toEqual([]);
  expect(
    plan({ "ca.crt": cert, "tls.crt": cert }).problems.map(({ field, message }) => `${field}: ${message}`),
  ).toEqual([
    expect.stringMatching(/^spec.tls.clientCertificates.caSecretRef: .* is not a CA certificate$/),
    expect.stringMatching(/^spec.restore.clientCertificateSecretRef: .* tls.key/),
  ]);
});
