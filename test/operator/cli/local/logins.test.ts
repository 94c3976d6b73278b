import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { sha256 } from "../../../../node/base/auth/mac.ts";
import { nodeOptions } from "../../../../node/options/node-options.ts";
import { readManifest } from "../../../../operator/api/v1alpha1/manifest.ts";
import { writeBindings } from "../../../../operator/cli/local/secrets.ts";
import { StateDirectory } from "../../../../operator/cli/local/state-directory.ts";
import { describeReady, planManifest } from "../../../../operator/cli/local/up.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

const EXAMPLE = readFileSync(join(import.meta.dirname, "../../../../examples/application.yaml"), "utf8");

const plan = (text: string) =>
  planManifest(readManifest([{ name: "m.yaml", text }]), { portBase: 9200, hasEtcd: true, nodeOptions });

test("the admin, table and user passwords may each have a previous password", () => {
  const admin = EXAMPLE.replace("  nodes:", "  auth: {adminSecretRef: {name: shop-passwords, key: cache}}\n  nodes:");
  const rotating = plan(`${admin}  app-previous: a\n  reader-previous: "r "\n  cache-previous: c\n`);
  expect(rotating).toMatchObject({ adminPassword: "trial-cache", previousAdminPassword: "c" });
  expect(rotating.tables[0]).toMatchObject({
    password: "trial-app",
    previousPassword: "a",
    features: { users: [{ name: "reader", passwordHashes: ["trial-reader", "r "].map(sha256) }] },
  });
  expect(rotating.notices).toEqual([expect.stringContaining("reader-previous in the Secret shop-passwords")]);
});

test.each([
  ["-@dangerous", "-@nosuch", /^m\.yaml:\d+:\d+: spec\.users\.0\.rules: user reader: rule '-@nosuch'/],
  ["key: reader", "key: none", /spec\.users\.0\.passwordSecretRef: .* no value for the key none in these files$/],
  ["allkeys-lru", "lru", /spec\.quota\.evictionPolicy: .*allkeys-lru/],
  ["maxBytes: 5Gi", "maxBytes: '0'", /spec\.quota\.maxBytes: is 0/],
  ["  app: trial", '  app-previous: "a\\n"\n  app: trial', /spec\.passwordSecretRef: the value of app-previous .*line/],
  ["app-reader-connection", "app-connection", /spec\.users\.0\.connectionSecret: is already used by a table/],
  ["cache-connection", "app-reader-connection", /spec\.connectionSecret: is already used by a user/],
])(
  "an invalid user, quota or password is refused with the name of the field: %s replaced by %j",
  (right, wrong, message) => {
    expect(() => plan(EXAMPLE.replace(right, wrong))).toThrow(message);
  },
);

test("a declared user gets a connection Secret and a printed login command", () => {
  const dataDir = makeFolder();
  const state = new StateDirectory(dataDir, "shop");
  writeBindings(plan(EXAMPLE), state);
  expect(readFileSync(join(state.bindingsDirectory, "app-reader-connection/uri"), "utf8")).toBe(
    "redis://app_reader:trial-reader@127.0.0.1:9221",
  );
  expect(describeReady(plan(EXAMPLE), state).join("\n")).toContain("redis-cli -p 9221 --user app_reader --pass …");
  const keys = () => readdirSync(join(state.bindingsDirectory, "app-reader-connection"));
  expect(keys()).toContain("ssl");
  const field = "  connectionSecret: app-connection";
  writeBindings(plan(EXAMPLE.replace(field, `  connectionSecretOmitsSsl: true\n${field}`)), state);
  expect(keys()).not.toContain("ssl");
});
