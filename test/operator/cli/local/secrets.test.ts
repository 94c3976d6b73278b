import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { nodeOptions } from "../../../../node/options/node-options.ts";
import { readManifest } from "../../../../operator/api/v1alpha1/manifest.ts";
import { writeBindings, writeCertificate } from "../../../../operator/cli/local/secrets.ts";
import { StateDirectory } from "../../../../operator/cli/local/state-directory.ts";
import { describeReady, planManifest } from "../../../../operator/cli/local/up.ts";
import { pikaResource } from "../../../kube/ground/manifests.ts";
import { TestCa } from "../../../support/network/certificates.ts";
import { makeSuiteFolder } from "../../../support/temporary-folder.ts";

const dataDir = makeSuiteFolder();

const table = (name: string, connectionSecret: string) =>
  pikaResource("PikaTable", name, { clusterRef: { name: "demo" }, connectionSecret });
const secret = (stringData: object) => ({ apiVersion: "v1", kind: "Secret", metadata: { name: "cert" }, stringData });

function plan(tls: object, ...others: readonly object[]) {
  const text = [pikaResource("PikaCluster", "demo", { nodes: {}, tls }), ...others]
    .map((each) => JSON.stringify(each))
    .join("\n---\n");
  return planManifest(readManifest([{ name: "m.yaml", text }]), { portBase: 9200, hasEtcd: true, nodeOptions });
}

test("the generated test certificate is reused until it is old, and a certificate from a Secret replaces it", async () => {
  const state = new StateDirectory(dataDir, "a");
  const shown = async (wanted: ReturnType<typeof plan>, days = 0) => {
    await writeCertificate(wanted, state, Date.now() + days * 86_400_000);
    return readFileSync(join(state.tlsDirectory, "tls.crt"), "utf8");
  };
  const trial = plan({ mode: "Required", secretRef: { name: "cert" } });
  expect(trial.notices.join()).toContain("there is no Secret cert in these files");
  const first = await shown(trial);
  expect(statSync(join(state.tlsDirectory, "tls.key")).mode & 0o777).toBe(0o600);
  const { cert, key } = await (await TestCa.create("own")).issue("own");
  const own = plan(
    { mode: "Required", secretRef: { name: "cert" } },
    secret({ "tls.crt": cert, "tls.key": key }),
    table("t", ""),
  );
  expect(await shown(own)).toBe(cert);
  expect(readdirSync(state.tlsDirectory)).toEqual(["tls.crt", "tls.key"]);
  expect(describeReady(own, state).at(-1)).toContain("-p 9221 --tls,");
  expect(await shown(trial, 300)).toBe(first);
  expect(await shown(trial, 340)).not.toBe(first);
});

test("local connection Secrets are written as directories and kept in sync with the manifests", async () => {
  const state = new StateDirectory(dataDir, "b");
  const secure = plan({ mode: "Preferred" }, table("t", "one"), table("u", "two"));
  await writeCertificate(secure, state, Date.now());
  writeBindings(secure, state);
  expect(readdirSync(join(state.bindingsDirectory, "one"))).toContain("ca.crt");
  writeBindings(plan({}, table("t", "one")), state);
  expect(readdirSync(state.bindingsDirectory)).toEqual(["one"]);
  expect(readdirSync(join(state.bindingsDirectory, "one"))).not.toContain("ca.crt");
  expect(readFileSync(join(state.bindingsDirectory, "one/uri"), "utf8")).toBe("redis://t:any@127.0.0.1:9221");
});

test("a local manifest is refused if its certificate is not PEM, or if a connectionSecret name is a path or is used twice", () => {
  const tls = { mode: "Required", secretRef: { name: "cert" } };
  expect(() => plan(tls, secret({ "tls.crt": "x" }))).toThrow(
    /spec\.tls\.secretRef: in the Secret cert tls\.crt is not PEM/,
  );
  expect(() => plan({}, table("t", "../x"))).toThrow(/spec\.connectionSecret: .*the name of a Secret/);
  expect(() => plan({}, table("t", "x"), table("u", "x"))).toThrow("is already used by another table");
});
