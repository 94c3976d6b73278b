/**
 * Checks that the tests use the etcd version that the operator deploys, and take a program from the PATH only
 * in a suitable version.
 */

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { parse } from "yaml";
import { operatorOptions } from "../../operator/operator-options.ts";
import { makeFolder } from "../support/temporary-folder.ts";
import { ETCD, searchPath } from "./tool-cache.ts";

const values = readFileSync(join(import.meta.dirname, "../../charts/pika-operator/values.yaml"), "utf8");

it.each([
  ["the operator's default", operatorOptions.etcdImage.default],
  ["the chart's default", (parse(values) as { readonly etcdImage: string }).etcdImage],
])("the etcd image tag matches the version of the etcd binary that the tests use: %s", (_name, image) => {
  expect(image).toMatch(new RegExp(`:v${ETCD.version.replaceAll(".", "\\.")}$`));
});

it("searchPath skips programs on the PATH whose version is unsuitable, and says why", () => {
  const root = makeFolder();
  const folders = ["v1.32.4-dispatcher", "v1.4.0", "v2.40.0", "broken", "v1.100.1"].map((version) => {
    const folder = join(root, version);
    mkdirSync(folder);
    writeFileSync(join(folder, "kubectl"), `#!/bin/sh\necho "Client Version: ${version}"\n`, { mode: 0o755 });
    return folder;
  });
  const { path, skipped } = searchPath("kubectl", folders.join(":"));
  expect(path).toBe(join(root, "v1.100.1/kubectl"));
  expect(skipped).toHaveLength(4);
  expect(skipped[0]).toBe(
    `${folders[0]}/kubectl is not used: its version is 1.32.4, and the tests need 1.34.0 or a later 1.x`,
  );
  expect(searchPath("kubectl", folders.slice(0, -1).join(":")).path).toBeUndefined();
});
