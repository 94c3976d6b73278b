/**
 * The software bill of materials, as CycloneDX from `npm sbom`. It lists every npm package that a release contains on any
 * platform. It does not list the base image, or the libraries that are compiled into Node and the addons.
 */

import { copyFileSync, globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { inTemporaryFolder, ROOT, run } from "./checkout.ts";

type Versions = Readonly<Record<string, string>>;

export function createSbom(): string {
  const manifest = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as {
    readonly name: string;
    readonly dependencies: Versions;
    readonly devDependencies: Versions;
  };
  // The console's packages are development dependencies, but they are shipped inside its bundle.
  const page = globSync("console/page/**/*.{ts,tsx}", { cwd: ROOT })
    .map((path) => readFileSync(join(ROOT, path), "utf8"))
    .join("\n");
  const isBundled = (name: string): boolean => page.includes(` from "${name}"`) || page.includes(` from "${name}/`);
  const { bundled = [], others = [] } = Object.groupBy(Object.entries(manifest.devDependencies), ([name]) =>
    isBundled(name) ? "bundled" : "others",
  );
  const shipped = {
    ...manifest,
    dependencies: { ...manifest.dependencies, ...Object.fromEntries(bundled) },
    devDependencies: Object.fromEntries(others),
  };
  return inTemporaryFolder((parent) => {
    // npm names the SBOM's subject after its folder.
    const folder = join(parent, manifest.name);
    mkdirSync(folder);
    writeFileSync(join(folder, "package.json"), JSON.stringify(shipped));
    copyFileSync(join(ROOT, "package-lock.json"), join(folder, "package-lock.json"));
    const flags = ["--sbom-format=cyclonedx", "--sbom-type=application", "--package-lock-only", "--omit=dev"];
    return run("npm", ["sbom", ...flags], folder);
  });
}
