import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { parse, stringify } from "yaml";
import { installManifest, writeChart } from "../../packaging/chart.ts";
import { inTemporaryFolder, readVersion } from "../../packaging/checkout.ts";
import { hasHelm, helm } from "../chart/helm.ts";

test.runIf(hasHelm())("a released chart differs only in its image, and its index keeps the earlier versions", () => {
  inTemporaryFolder((out) => {
    const version = readVersion();
    const earlier = {
      apiVersion: "v2",
      name: "pika-operator",
      version: "0.0.1",
      urls: ["https://example.com/old.tgz"],
    };
    const previousIndex = stringify({ apiVersion: "v1", entries: { "pika-operator": [earlier] } });
    writeChart(helm, { out, repository: "registry.example/a/pika", url: "https://example.com/new", previousIndex });

    const manifest = readFileSync(join(out, "install.yaml"), "utf8");
    expect(manifest).toContain(`--image=registry.example/a/pika:${version}\n`);
    expect(manifest).toBe(installManifest(helm, "registry.example/a/pika"));
    const name = `pika-operator-${version}.tgz`;
    expect(parse(readFileSync(join(out, "index.yaml"), "utf8")).entries["pika-operator"]).toMatchObject([
      { version, urls: [`https://example.com/new/${name}`], digest: hash("sha256", readFileSync(join(out, name))) },
      earlier,
    ]);
  });
});
