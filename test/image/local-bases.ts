/**
 * Builds local replacements for the Dockerfile's two base images, so that no public registry is needed.
 * Needs root and a Debian mirror.
 * - The build image is a Debian from mmdebstrap, with our Node and this machine's npm. For a foreign architecture it holds only
 *   the libraries that Node needs, so a Dockerfile that ran a command in it would fail.
 * - The runtime base image is a minimal Debian that has the C library, but not Node's other libraries.
 */

import { execFileSync } from "node:child_process";
import { copyFileSync, cpSync, existsSync, globSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { HOST_ARCHITECTURE } from "../../packaging/binaries.ts";
import { inTemporaryFolder, ROOT } from "../../packaging/checkout.ts";
import type { ImageBuilder } from "../../packaging/image-builder.ts";
import { missingCommands } from "../kube/tool-cache.ts";
import { cacheFolder } from "../support/conda.ts";
import { canRun } from "../support/not-run.ts";

/** The Debian release of the Dockerfile's default images. */
const SUITE = "trixie";
const COMMANDS = ["buildah", "mmdebstrap", "npm", "chroot"];
const AUTHORITIES = "/etc/ssl/certs/ca-certificates.crt";
const NODE_LIBRARY = "lib{atomic,stdc++,gcc_s}.so*";

const BUILD_IMAGE = `FROM scratch
ADD debian.tar /
COPY node /usr/local/bin/node
COPY npm /usr/local/lib/node_modules/npm
COPY ca-certificates.crt ${AUTHORITIES}
ENV NODE_EXTRA_CA_CERTS=${AUTHORITIES}
RUN ln -s ../lib/node_modules/npm/bin/npm-cli.js /usr/local/bin/npm
`;
const FILES_ONLY = "FROM scratch\nCOPY root/ /\n";

/** Returns whether this machine can build images. If not, prints what is missing, or throws under CI=true. */
export function hasImageBuilder(): boolean {
  const missing = missingCommands(COMMANDS);
  const reason =
    process.platform !== "linux" || process.getuid?.() !== 0
      ? "it needs root on Linux"
      : missing.length > 0
        ? `no ${missing.join(", ")} (Debian: buildah mmdebstrap)`
        : "";
  return canRun("tests of the Dockerfile", reason);
}

/** Builds both images into the builder's store, and returns their names. */
export function buildLocalBases(builder: ImageBuilder, architecture: string): Record<"build" | "base", string> {
  const buildFrom = (kind: string, dockerfile: string, fill: (folder: string) => void): string =>
    inTemporaryFolder((folder) => {
      const name = `localhost/pika-${kind}-${architecture}`;
      writeFileSync(join(folder, "Dockerfile"), dockerfile);
      fill(folder);
      builder.build(folder, ["--platform", `linux/${architecture}`, "-t", name]);
      return name;
    });
  const libraries = findDebian(`debian-${SUITE}-libraries-${architecture}.tar`, [
    "--variant=extract",
    `--architectures=${architecture}`,
  ]);
  const unpack = (folder: string, ...args: readonly string[]): void => {
    mkdirSync(folder);
    execFileSync("tar", ["-xf", libraries, "-C", folder, ...args]);
  };
  const base = buildFrom("base", FILES_ONLY, (folder) => {
    const others = ["./dev", "libatomic.so*", "libstdc++.so*", "libgcc_s.so*"];
    unpack(join(folder, "root"), ...others.map((pattern) => `--exclude=${pattern}`));
  });
  if (architecture === HOST_ARCHITECTURE) return { base, build: buildFrom("build", BUILD_IMAGE, fillBuildImage) };
  const build = buildFrom("build", FILES_ONLY, (folder) => {
    unpack(join(folder, "all"), "--exclude=./dev");
    for (const path of globSync(`${folder}/all/usr/lib/*-linux-gnu/${NODE_LIBRARY}`))
      cpSync(path, join(folder, "root/usr/lib", basename(dirname(path)), basename(path)), { verbatimSymlinks: true });
  });
  return { base, build };
}

function fillBuildImage(folder: string): void {
  copyFileSync(findDebian(`debian-${SUITE}.tar`, ["--variant=essential"]), join(folder, "debian.tar"));
  copyFileSync(join(ROOT, "node_modules/.bin/node"), join(folder, "node"));
  const npm = execFileSync("sh", ["-c", "readlink -f $(command -v npm)"], { encoding: "utf8" }).trim();
  cpSync(dirname(dirname(npm)), join(folder, "npm"), { recursive: true });
  copyFileSync(AUTHORITIES, join(folder, "ca-certificates.crt"));
}

/** Returns the path of a Debian root tarball with the libraries that Node links to. Builds it on first use, and caches it. */
function findDebian(name: string, flags: readonly string[]): string {
  const path = join(cacheFolder(), name);
  if (existsSync(path)) return path;
  mkdirSync(cacheFolder(), { recursive: true });
  const unfinished = `${path}.${process.pid}.tar`;
  // base-files has the links /lib and /lib64, through which programs find their loader.
  const args = [...flags, "--include=base-files,libatomic1,libstdc++6", SUITE, unfinished];
  execFileSync("mmdebstrap", args, { stdio: ["ignore", "ignore", "pipe"] });
  renameSync(unfinished, path);
  return path;
}
