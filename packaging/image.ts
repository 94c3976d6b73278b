/** Builds the Dockerfile for amd64 and arm64, and writes both images under one index as an OCI archive. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PackagingError, ROOT, readVersion, run } from "./checkout.ts";
import { ImageBuilder } from "./image-builder.ts";
import { checkBinaries, readLayout } from "./image-layout.ts";

const PLATFORMS = ["linux/amd64", "linux/arm64"];
const INDEX = "localhost/pika-release";

interface ImageOptions {
  readonly out: string;
  readonly repository: string;
  /** Arguments of the Dockerfile. An empty value leaves the default. */
  readonly buildArgs: Readonly<Record<string, string>>;
}

/** Also writes image.txt, which has the name, tag and digest that the image will be published under. */
export async function writeImage(options: ImageOptions, say: (text: string) => void): Promise<void> {
  const version = readVersion();
  const labels = { version, revision: run("git", ["rev-parse", "HEAD"]).trim(), licenses: "Apache-2.0" };
  const flags = [
    ...Object.entries(labels).map(([name, value]) => `--label=org.opencontainers.image.${name}=${value}`),
    ...Object.entries(options.buildArgs).flatMap(([name, value]) => (value ? [`--build-arg=${name}=${value}`] : [])),
  ];
  const builder = new ImageBuilder();
  const layout = mkdtempSync(join(tmpdir(), "pika-layout-"));
  try {
    for (const platform of PLATFORMS) {
      say(`building the image for ${platform}`);
      builder.build(ROOT, [...flags, "--platform", platform, "--manifest", INDEX]);
    }
    builder.buildah("manifest", "push", "--all", "--format", "oci", INDEX, `oci:${layout}:${version}`);
    const { digest, images } = readLayout(layout);
    const built = images.map(({ platform }) => platform).join(", ");
    if (built !== PLATFORMS.join(", ")) throw new PackagingError(`the images are for ${built}, not for ${PLATFORMS}`);
    for (const image of images) say(`all ${await checkBinaries(image)} binaries are for ${image.platform}`);
    const archive = join(options.out, `pika-${version}.oci.tar`);
    run("tar", ["-cf", archive, "oci-layout", "index.json", "blobs"], layout);
    writeFileSync(join(options.out, "image.txt"), `${options.repository}:${version}@${digest}\n`);
  } finally {
    rmSync(layout, { recursive: true });
    builder.remove();
  }
}
