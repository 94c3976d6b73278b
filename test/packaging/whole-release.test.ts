/**
 * `make release-check`: runs `make release` in a tagged clone of HEAD, publishes it to a registry on loopback, and uses each
 * result as a user would. The base images are local replacements, which that registry serves for both architectures.
 */

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { hash } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, copyFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync } from "node:fs";
import { rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { parse, stringify } from "yaml";
import { HOST_ARCHITECTURE } from "../../packaging/binaries.ts";
import { ROOT, readVersion } from "../../packaging/checkout.ts";
import { ImageBuilder } from "../../packaging/image-builder.ts";
import { readLayout } from "../../packaging/image-layout.ts";
import { hasHelm, helm } from "../chart/helm.ts";
import { expectNodeOnRocksDb } from "../image/image-node.ts";
import { buildLocalBases, hasImageBuilder } from "../image/local-bases.ts";
import { missingCommands, programPath } from "../kube/tool-cache.ts";
import { freePort } from "../support/free-port.ts";
import { canRun } from "../support/not-run.ts";
import { waitFor } from "../support/wait-for.ts";

const EMULATORS = { amd64: "qemu-x86_64-static", arm64: "qemu-aarch64-static" };
const DOWNLOADS = "https://downloads.example.com/pika";
const version = readVersion();
const missing = missingCommands(["skopeo", "docker-registry", ...Object.values(EMULATORS)]);
const lacks = missing.length === 0 ? "" : `no ${missing.join(", ")} (Debian: skopeo docker-registry qemu-user-static)`;

describe.runIf(hasImageBuilder() && hasHelm() && canRun("tests of a whole release", lacks))("a release", () => {
  let folder = "";
  let registry: ChildProcess | undefined;
  let host = "";
  let published = "";
  const inClone = (...path: readonly string[]): string => join(folder, "clone", ...path);
  const readOut = (name: string): string => readFileSync(inClone("out", name), "utf8");

  /** Runs a command with nothing of this checkout on its PATH. */
  async function shell(cwd: string, ...[command = "", ...args]: readonly string[]): Promise<string> {
    const paths = (process.env.PATH ?? "").split(delimiter).filter((path) => !path.startsWith(ROOT));
    const env = {
      ...process.env,
      PATH: [dirname(programPath("helm")), ...paths].join(delimiter),
      NODE_COMPILE_CACHE: undefined,
      NODE_ENV: undefined,
      MAKEFLAGS: undefined,
      CONTAINERS_REGISTRIES_CONF: join(folder, "registries.conf"),
    };
    return (await promisify(execFile)(command, args, { cwd, env, maxBuffer: 64 << 20 })).stdout;
  }
  const make = (...args: readonly string[]) => shell(inClone(), "make", "-s", "-o", "node_modules/.installed", ...args);

  function createFolder(name: string): string {
    mkdirSync(join(folder, name));
    return join(folder, name);
  }

  async function startRegistry(): Promise<void> {
    host = `127.0.0.1:${await freePort()}`;
    const storage = { filesystem: { rootdirectory: join(folder, "registry") } };
    await writeFile(join(folder, "registry.yaml"), stringify({ version: "0.1", storage, http: { addr: host } }));
    await writeFile(join(folder, "registries.conf"), `[[registry]]\nlocation = "${host}"\ninsecure = true\n`);
    registry = spawn("docker-registry", ["serve", join(folder, "registry.yaml")], { stdio: "ignore" });
    await waitFor(async () => (await fetch(`http://${host}/v2/`)).ok);
  }

  function pushBases(): void {
    const builder = new ImageBuilder();
    try {
      const bases = Object.keys(EMULATORS).map((architecture) => buildLocalBases(builder, architecture));
      for (const kind of ["build", "base"] as const) {
        builder.buildah("manifest", "create", `localhost/${kind}`);
        for (const base of bases)
          builder.buildah("manifest", "add", `localhost/${kind}`, `containers-storage:${base[kind]}`);
        builder.buildah(
          "manifest",
          "push",
          "--all",
          "--tls-verify=false",
          `localhost/${kind}`,
          `docker://${host}/${kind}:1`,
        );
      }
    } finally {
      builder.remove();
    }
  }

  async function cloneAndTag(): Promise<void> {
    await shell(folder, "git", "clone", "--quiet", "--no-tags", ROOT, "clone");
    await symlink(join(ROOT, "node_modules"), inClone("node_modules"));
    const changelog = readFileSync(inClone("CHANGELOG.md"), "utf8");
    await writeFile(inClone("CHANGELOG.md"), changelog.replace(/^## .*$/m, `## ${version} (trial)`));
    const author = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
    await shell(inClone(), "git", ...author, "commit", "--quiet", "--all", "--message", "Trial release");
    await shell(inClone(), "git", "tag", `v${version}`);
  }

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), "pika-release-"));
    await startRegistry();
    pushBases();
    await cloneAndTag();
    const bases = [`BUILD_IMAGE=${host}/build:1`, `BASE_IMAGE=${host}/base:1`];
    process.stdout.write(await make("release", `REPOSITORY=${host}/team/pika`, `URL=${DOWNLOADS}`, ...bases));
    published = await make("release-publish");
  });
  afterAll(async () => {
    if (registry?.kill("SIGKILL")) await once(registry, "exit");
    await rm(folder, { recursive: true, force: true });
  });

  test("has a checksum for each file", async () => {
    const names = readdirSync(inClone("out")).filter((name) => name !== "SHA256SUMS");
    expect(names).toHaveLength(13);
    const checked = await shell(inClone("out"), "sha256sum", "-c", "SHA256SUMS");
    expect(checked).toBe(names.map((name) => `${name}: OK\n`).join(""));
  });

  test.each(Object.entries(EMULATORS))("has a published image that runs a node on %s", async (architecture, qemu) => {
    const home = createFolder(architecture);
    const pinned = readOut("image.txt").trim().replace(`:${version}@`, "@");
    await shell(home, "skopeo", "copy", "--all", "--src-tls-verify=false", `docker://${pinned}`, "oci:layout:pika");
    const image = readLayout(join(home, "layout")).images.find(({ platform }) => platform === `linux/${architecture}`);
    const root = createFolder(`${architecture}/root`);
    for (const layer of image?.layers ?? []) await shell(root, "tar", "-xzf", layer);
    if (architecture === HOST_ARCHITECTURE) {
      expect(await shell(root, "chroot", root, "/usr/local/bin/pika", "--version")).toContain(version);
      return expectNodeOnRocksDb(root);
    }
    copyFileSync((await shell(root, "sh", "-c", `command -v ${qemu}`)).trim(), join(root, qemu));
    await expectNodeOnRocksDb(root, [`/${qemu}`]);
  });

  test("has a published chart whose operator and clusters use that image, as install.yaml does", () => {
    const chart = [`oci://${host}/team/pika/charts/pika-operator`, "--version", version, "--plain-http"];
    for (const text of [helm(["template", "pika-operator", ...chart]), readOut("install.yaml")]) {
      const images = [...text.matchAll(/(?:^ +image: "|--image=)([^"\n]+)/gm)].map(([, image]) => image);
      expect(images.length).toBeGreaterThan(1);
      expect(new Set(images)).toEqual(new Set([`${host}/team/pika:${version}`]));
    }
  });

  test("has a published chart for a cluster, whose test uses that image", () => {
    const chart = `${host}/team/pika/charts/pika`;
    expect(published).toContain(`cluster-chart=${chart}\ncluster-chart-digest=sha256:`);
    const text = helm(["template", "demo", `oci://${chart}`, "--version", version, "--plain-http"]);
    expect(text).toContain(`image: "${host}/team/pika:${version}"`);
  });

  test("has an npm package that installs", async () => {
    const home = createFolder("npm");
    await shell(home, "npm", "init", "--yes");
    await shell(home, "npm", "install", "--prefer-offline", inClone("out", `pika-cluster-${version}.tgz`));
    expect(await shell(home, "node_modules/.bin/pika", "--version")).toContain(version);
  });

  test("has the krew archives that its manifest names, and the plugin runs from one", async () => {
    const { platforms } = parse(readOut("pika.yaml")).spec as { platforms: { uri: string; sha256: string }[] };
    expect(platforms).toHaveLength(4);
    for (const { uri, sha256 } of platforms)
      expect(hash("sha256", readFileSync(uri.replace(DOWNLOADS, inClone("out"))))).toBe(sha256);
    const home = createFolder("krew");
    await shell(home, "tar", "-xzf", inClone("out", `kubectl-pika-${version}-linux-${HOST_ARCHITECTURE}.tar.gz`));
    await symlink(join(home, "bin/pika"), join(home, "kubectl-pika"));
    expect(await shell(home, "./kubectl-pika", "--help")).toContain("kubectl pika");
  });

  test("can be published again, but neither damaged nor over other contents", async () => {
    expect(published).toContain(`image-digest=${readOut("image.txt").split("@")[1]}`);
    expect(await make("release-publish")).toBe(published);

    const out = inClone("out");
    const changed = [`pika-operator-${version}.tgz`, "image.txt", "SHA256SUMS"];
    const originals = changed.map((name) => [join(out, name), readFileSync(join(out, name))] as const);
    onTestFinished(async () => {
      for (const [path, bytes] of originals) await writeFile(path, bytes);
    });
    const rewriteSums = async () => writeFile(join(out, "SHA256SUMS"), await shell(out, "sha256sum", "image.txt"));
    appendFileSync(join(out, `pika-operator-${version}.tgz`), "\0");
    await expect(make("release-publish")).rejects.toThrow("differs from its checksums");
    await rewriteSums();
    await expect(make("release-publish")).rejects.toThrow(`pika-operator:${version} is already published`);
    await writeFile(join(out, "image.txt"), `${host}/team/pika:${version}@sha256:${"0".repeat(64)}\n`);
    await rewriteSums();
    await expect(make("release-publish")).rejects.toThrow(`team/pika:${version} is already published`);
  });
});
