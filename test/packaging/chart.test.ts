import { hash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { parse, stringify } from "yaml";
import { installManifest, writeCharts } from "../../packaging/chart.ts";
import { CHARTS, inTemporaryFolder, ROOT, readVersion } from "../../packaging/checkout.ts";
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
    writeCharts(helm, { out, repository: "registry.example/a/pika", url: "https://example.com/new", previousIndex });

    const manifest = readFileSync(join(out, "install.yaml"), "utf8");
    expect(manifest).toContain(`--image=registry.example/a/pika:${version}\n`);
    expect(manifest).toBe(installManifest(helm, "registry.example/a/pika"));
    const name = `pika-operator-${version}.tgz`;
    const { entries } = parse(readFileSync(join(out, "index.yaml"), "utf8"));
    expect(entries["pika-operator"]).toMatchObject([
      { version, urls: [`https://example.com/new/${name}`], digest: hash("sha256", readFileSync(join(out, name))) },
      earlier,
    ]);
    expect(entries.pika).toMatchObject([{ version, urls: [`https://example.com/new/pika-${version}.tgz`] }]);
    const cluster = helm(["template", "demo", join(out, `pika-${version}.tgz`)]);
    expect(cluster.match(/image: .*/g)).toEqual([`image: "registry.example/a/pika:${version}"`]);
  });
});

test("every chart is packaged, pushed and signed", () => {
  const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");
  const names = Object.keys(CHARTS);
  expect(names.toSorted()).toEqual(readdirSync(join(ROOT, "charts")).toSorted());
  const script = read("packaging/publish.sh");
  expect(script).toContain(`for name in ${names.join(" ")}; do`);
  for (const name of names) {
    const [, key] = new RegExp(`^print_chart (\\S+) ${name}$`, "m").exec(script) ?? [];
    expect(read(".github/workflows/release.yaml")).toContain(`steps.pushed.outputs.${key}-digest`);
  }
});
