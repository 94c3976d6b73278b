/** The program behind `make release`, `make krew` and `make install-yaml`. Its flags are make's variables. */

import { hash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { HOST_ARCHITECTURE } from "./binaries.ts";
import { type Helm, installManifest, writeCharts } from "./chart.ts";
import { PackagingError, ROOT, run } from "./checkout.ts";
import { parseDestination, parseDownloadUrl } from "./destination.ts";
import { writeImage } from "./image.ts";
import { writeKrew } from "./krew.ts";
import { PLATFORMS } from "./krew-manifest.ts";
import { createSbom } from "./sbom.ts";
import { readTaggedVersion } from "./tagged-version.ts";

const TEXT = { type: "string", default: "" } as const;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    helm: TEXT,
    repository: TEXT,
    url: TEXT,
    image: TEXT,
    "previous-index": TEXT,
    "build-image": TEXT,
    "base-image": TEXT,
  },
});
const [target = "", ...platforms] = positionals;
const helm: Helm = (args) => run(values.helm, args);

function say(text: string): void {
  process.stdout.write(`${text}\n`);
}

function createEmptyFolder(name: string): string {
  const folder = join(ROOT, name);
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  return folder;
}

function readPreviousIndex(path: string): string {
  if (path === "") return "";
  const text = existsSync(path) ? readFileSync(path, "utf8") : "";
  if (text === "") throw new PackagingError(`PREVIOUS_INDEX names ${path}, which is missing or empty`);
  return text;
}

/** SHA256SUMS is written last, so a build that failed cannot be published. */
async function release(): Promise<void> {
  const version = readTaggedVersion(ROOT);
  const { repository, url } = parseDestination(values.repository, values.url, version);
  // It may be in out/, which is emptied next.
  const previousIndex = readPreviousIndex(values["previous-index"]);
  run("buildah", ["--version"]);
  const out = createEmptyFolder("out");

  say("packing the charts, the SBOM and the npm package");
  writeCharts(helm, { out, repository, url, previousIndex });
  writeFileSync(join(out, `pika-${version}.cdx.json`), createSbom());
  // The package's script `prepare` builds dist/, which the krew archives use too.
  run("npm", ["pack", "--ignore-scripts=false", "--pack-destination", out]);
  const buildArgs = { BUILD_IMAGE: values["build-image"], BASE_IMAGE: values["base-image"] };
  await writeImage({ out, repository, buildArgs }, say);
  say("packing the krew archives");
  writeKrew(out, url, Object.keys(PLATFORMS));

  const names = readdirSync(out).sort();
  const sums = names.map((name) => `${hash("sha256", readFileSync(join(out, name)))}  ${name}\n`);
  writeFileSync(join(out, "SHA256SUMS"), sums.join(""));
  say(`wrote ${version} to out/. make release-publish pushes it to ${repository}, and its files belong at ${url}`);
}

function krew(): void {
  const url = parseDownloadUrl(values.url);
  const here = `${process.platform}/${HOST_ARCHITECTURE}`;
  writeKrew(createEmptyFolder("dist/krew"), url, platforms.length > 0 ? platforms : [here]);
  say(`wrote dist/krew/pika.yaml; publish the archives beside it at ${url}`);
}

function installYaml(): void {
  mkdirSync(join(ROOT, "dist"), { recursive: true });
  writeFileSync(join(ROOT, "dist/install.yaml"), installManifest(helm, values.image));
}

const TARGETS: Readonly<Record<string, () => void | Promise<void>>> = { release, krew, "install-yaml": installYaml };

try {
  const work = TARGETS[target];
  if (work === undefined) throw new PackagingError(`the targets are ${Object.keys(TARGETS).join(", ")}`);
  await work();
} catch (error) {
  if (!(error instanceof PackagingError)) throw error;
  process.stderr.write(`make ${target}: ${error.message}\n`);
  process.exitCode = 2;
}
