/**
 * Builds the Dockerfile with a real builder (buildah) and without an image registry: the build image is a Debian made
 * by mmdebstrap with our Node and this machine's npm, the base image is Debian's C library alone. Needs root, Linux, a
 * Debian mirror and an npm registry. Everything but the cached Debian is kept in one folder, which `remove` takes away.
 */

import { execFileSync } from "node:child_process";
import { copyFileSync, cpSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { cacheFolder } from "../../support/conda.ts";
import { canRun } from "../../support/not-run.ts";
import { missingCommands } from "../tool-cache.ts";

const ROOT = join(import.meta.dirname, "../../..");
/** As the Dockerfile's default images. */
const SUITE = "bookworm";
const COMMANDS = ["buildah", "mmdebstrap", "npm", "dpkg-deb", "apt-get", "chroot"];
const AUTHORITIES = "/etc/ssl/certs/ca-certificates.crt";

const BUILD_IMAGE = `FROM scratch
ADD debian.tar /
COPY node /usr/local/bin/node
COPY npm /usr/local/lib/node_modules/npm
COPY ca-certificates.crt ${AUTHORITIES}
ENV NODE_EXTRA_CA_CERTS=${AUTHORITIES}
RUN ln -s ../lib/node_modules/npm/bin/npm-cli.js /usr/local/bin/npm
`;
const BASE_IMAGE = "FROM scratch\nCOPY root/ /\n";

/** Says what it needs where it cannot run, and throws there under CI=true. */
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

/** What an image says of itself. */
export interface ImageConfig {
  readonly User: string;
  readonly Env: readonly string[];
  readonly Entrypoint: readonly string[];
  readonly WorkingDir: string;
}

export class ImageBuilder {
  readonly #folder = mkdtempSync(join(tmpdir(), "pika-image-"));

  /** Builds the Dockerfile of this checkout. */
  build(name: string): void {
    this.#buildFrom("build", BUILD_IMAGE, (folder) => {
      copyFileSync(findDebian(), join(folder, "debian.tar"));
      copyFileSync(join(ROOT, "node_modules/node/bin/node"), join(folder, "node"));
      const npm = execFileSync("sh", ["-c", "readlink -f $(command -v npm)"], { encoding: "utf8" }).trim();
      cpSync(dirname(dirname(npm)), join(folder, "npm"), { recursive: true });
      copyFileSync(AUTHORITIES, join(folder, "ca-certificates.crt"));
    });
    this.#buildFrom("base", BASE_IMAGE, (folder) => {
      execFileSync("apt-get", ["download", "-q", "-o", "APT::Sandbox::User=root", "libc6"], {
        cwd: folder,
        stdio: "ignore",
      });
      execFileSync("sh", ["-c", "dpkg-deb -x libc6_*.deb root"], { cwd: folder });
    });
    const bases = ["BUILD_IMAGE=localhost/pika-build", "BASE_IMAGE=localhost/pika-base"];
    this.#buildah("bud", "--isolation", "chroot", ...bases.flatMap((arg) => ["--build-arg", arg]), "-t", name, ROOT);
  }

  config(name: string): ImageConfig {
    const text = this.#buildah("inspect", "--type", "image", name);
    return (JSON.parse(text) as { readonly OCIv1: { readonly config: ImageConfig } }).OCIv1.config;
  }

  /** Where the files of the image are. */
  mount(name: string): string {
    const container = this.#buildah("from", "--pull-never", name).trim();
    return this.#buildah("mount", container).trim();
  }

  remove(): void {
    this.#buildah("umount", "--all");
    rmSync(this.#folder, { recursive: true });
  }

  #buildFrom(name: string, dockerfile: string, fill: (folder: string) => void): void {
    const folder = join(this.#folder, name);
    mkdirSync(folder);
    writeFileSync(join(folder, "Dockerfile"), dockerfile);
    fill(folder);
    this.#buildah("bud", "--isolation", "chroot", "-t", `localhost/pika-${name}`, folder);
  }

  /** @throws with what it said where it failed. */
  #buildah(...args: readonly string[]): string {
    const place = ["--root", join(this.#folder, "store"), "--runroot", join(this.#folder, "run")];
    return execFileSync("buildah", [...place, "--storage-driver", "vfs", ...args], {
      encoding: "utf8",
      stdio: ["ignore", "pipe", "pipe"],
      maxBuffer: 64 << 20,
    });
  }
}

/** A Debian with what Node is linked with, as a tar; made once for a machine. */
function findDebian(): string {
  const path = join(cacheFolder(), `debian-${SUITE}.tar`);
  if (existsSync(path)) return path;
  mkdirSync(cacheFolder(), { recursive: true });
  const unfinished = `${path}.${process.pid}.tar`;
  const flags = ["--variant=essential", "--include=libatomic1,libstdc++6"];
  execFileSync("mmdebstrap", [...flags, SUITE, unfinished], { stdio: ["ignore", "ignore", "pipe"] });
  renameSync(unfinished, path);
  return path;
}
