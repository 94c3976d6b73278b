/**
 * Builds container images without a registry or an image builder. The root file system is assembled from the host's files, and
 * written as a docker-archive for `ctr images import`. The same files always produce the same layer.
 */

import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, relative } from "node:path";
import { folderOf, installClient } from "../../programs/clients.ts";
import { programPath } from "../tool-cache.ts";
import { IMAGES, PROGRAM_LAYOUT, USER } from "./layout.ts";

const ROOT = join(import.meta.dirname, "../../..");
/** The libraries that glibc loads at run time for name resolution. `ldd` does not list them. */
const NAME_SERVICES = ["libnss_dns.so.2", "libnss_files.so.2", "libresolv.so.2"];
/** Matches the prebuilt binaries that npm packages ship for other platforms. The image omits them. */
const FOREIGN_PREBUILD = new RegExp(`/prebuilds/(?!linux-${process.arch}(/|$))`);

interface Image {
  readonly name: string;
  readonly entrypoint: readonly string[];
  readonly environment?: readonly string[];
  readonly user?: number;
  /** Copies the image's files into the folder `root`. */
  readonly fill: (root: string) => void;
}

/** @param checkout a folder with dist/, package-lock.json and node_modules. */
function programImage(name: string, checkout: string): Image {
  return {
    name,
    entrypoint: PROGRAM_LAYOUT.entrypoint,
    environment: PROGRAM_LAYOUT.environment,
    user: USER,
    fill: (root) => {
      putProgram(root, join(ROOT, "node_modules/.bin/node"), PROGRAM_LAYOUT.node);
      const { path, text } = PROGRAM_LAYOUT.launcher;
      writeFileSync(join(root, path), text);
      chmodSync(join(root, path), 0o755);
      putAccounts(root);
      const app = join(root, PROGRAM_LAYOUT.program);
      if (!existsSync(join(checkout, "dist/bin/pika-start.js"))) throw new Error("there is no dist/: run make build");
      cpSync(join(checkout, "dist"), app, { recursive: true });
      const filter = (path: string) => !FOREIGN_PREBUILD.test(path);
      for (const folder of productionPackages(checkout)) {
        cpSync(join(checkout, folder), join(app, folder), { recursive: true, dereference: true, filter });
      }
    },
  };
}

const images: Readonly<Record<keyof typeof IMAGES, Image>> = {
  pause: {
    name: IMAGES.pause,
    entrypoint: ["/pause"],
    fill: (root) => copyFileSync(programPath("pause"), join(root, "pause")),
  },
  program: programImage(IMAGES.program, ROOT),
  etcd: {
    name: IMAGES.etcd,
    entrypoint: ["/usr/local/bin/etcd"],
    environment: ["PATH=/usr/local/bin"],
    user: USER,
    fill: (root) => {
      // etcd is statically linked, so no libraries are copied.
      put(root, programPath("etcd"), "/usr/local/bin/etcd");
      putAccounts(root);
    },
  },
  python: {
    name: IMAGES.python,
    entrypoint: [],
    environment: ["PATH=/usr/local/bin", "PYTHONPATH=/app"],
    user: USER,
    fill: putPython,
  },
};

/** Copies the host's Python as `python`, with its standard library and redis-py. */
function putPython(root: string): void {
  installClient("redis-py", () => undefined);
  const script =
    "import os, redis, sys; print(sys.executable, os.path.dirname(os.__file__), redis.__path__[0], sep='\\n')";
  const printed = execFileSync(join(folderOf("python"), "venv/bin/python"), ["-c", script], { encoding: "utf8" });
  // Python finds its standard library from the real path of its program, and so may the loader find shared libraries.
  const [program = "", library = "", client = ""] = printed
    .trimEnd()
    .split("\n")
    .map((path) => realpathSync(path));
  putProgram(root, program, program);
  mkdirSync(join(root, "usr/local/bin"), { recursive: true });
  symlinkSync(program, join(root, "usr/local/bin/python"));
  const filter = (path: string) => !/\/(test|site-packages|__pycache__|config-[^/]*|sitecustomize\.py)$/.test(path);
  cpSync(library, join(root, library), { recursive: true, dereference: true, filter });
  for (const module of globSync(join(library, "lib-dynload/{_ssl,_hashlib,_uuid,zlib}.*.so")))
    putProgram(root, module, module);
  cpSync(client, join(root, "app/redis"), { recursive: true });
  putAccounts(root);
}

/** Copies an image's files into the folder `root`, which must already contain `etc`. */
export function fillRoot(key: keyof typeof IMAGES, root: string): void {
  images[key].fill(root);
}

/** Writes an image's archive into the folder, and returns the archive's path. */
export function buildImage(key: keyof typeof IMAGES, folder: string): string {
  return writeArchive(images[key], key, folder);
}

/** The program of an earlier release, bundled in the folder `checkout`, and the name of its image. */
export interface ReleasedImage {
  readonly name: string;
  readonly checkout: string;
}

/** Like `buildImage`, for the program of an earlier release. */
export function buildReleasedImage({ name, checkout }: ReleasedImage, folder: string): string {
  return writeArchive(programImage(name, checkout), "released", folder);
}

function writeArchive(image: Image, key: string, folder: string): string {
  const work = join(folder, `image-${key}`);
  const root = join(work, "root");
  for (const path of ["tmp", "dev", "proc", "sys", "etc"]) mkdirSync(join(root, path), { recursive: true });
  image.fill(root);
  const layer = join(work, "layer.tar");
  const fixed = ["--sort=name", "--mtime=@0", "--owner=0", "--group=0", "--numeric-owner"];
  execFileSync("tar", [...fixed, "-C", root, "-cf", layer, "."]);
  const config = {
    architecture: process.arch === "x64" ? "amd64" : process.arch,
    os: "linux",
    config: {
      Entrypoint: image.entrypoint,
      Env: image.environment ?? [],
      WorkingDir: "/",
      ...(image.user === undefined ? {} : { User: `${image.user}:${image.user}` }),
    },
    rootfs: { type: "layers", diff_ids: [`sha256:${createHash("sha256").update(readFileSync(layer)).digest("hex")}`] },
  };
  writeFileSync(join(work, "config.json"), JSON.stringify(config));
  const manifest = [{ Config: "config.json", RepoTags: [image.name], Layers: ["layer.tar"] }];
  writeFileSync(join(work, "manifest.json"), JSON.stringify(manifest));
  const archive = join(folder, `${key}.tar`);
  execFileSync("tar", ["-C", work, "-cf", archive, "manifest.json", "config.json", "layer.tar"]);
  rmSync(work, { recursive: true });
  return archive;
}

/** Copies a program to `target` in the image. Its shared libraries are copied to the same paths as on the host. */
function putProgram(root: string, program: string, target: string): void {
  put(root, realpathSync(program), target);
  const linked = execFileSync("ldd", [program], { encoding: "utf8" });
  const libraries = [...linked.matchAll(/(\/\S+) \(0x/g)].map((match) => match[1] as string);
  for (const library of libraries) put(root, library, library);
  // The loader needs its cache to find libraries outside the standard folders, such as those of a newer GCC.
  put(root, "/etc/ld.so.cache", "/etc/ld.so.cache");
  const folder = libraries.map((path) => dirname(path)).find((path) => existsSync(join(path, "libresolv.so.2")));
  if (folder === undefined) return;
  for (const name of NAME_SERVICES) put(root, join(folder, name), join(folder, name));
}

function put(root: string, source: string, target: string): void {
  if (!existsSync(source)) return;
  mkdirSync(dirname(join(root, target)), { recursive: true });
  copyFileSync(source, join(root, target));
}

function putAccounts(root: string): void {
  const accounts = `root:x:0:0:root:/:/none\npika:x:${USER}:${USER}:pika:/:/none\n`;
  writeFileSync(join(root, "etc/passwd"), accounts);
  writeFileSync(join(root, "etc/group"), `root:x:0:\npika:x:${USER}:\n`);
  writeFileSync(join(root, "etc/nsswitch.conf"), "hosts: files dns\n");
}

/** Returns the folders of the production dependencies, relative to the checkout. Node's own package is omitted. */
function productionPackages(checkout: string): string[] {
  const { packages } = JSON.parse(readFileSync(join(checkout, "package-lock.json"), "utf8")) as {
    readonly packages: Readonly<Record<string, { readonly dev?: boolean; readonly devOptional?: boolean }>>;
  };
  return (
    Object.entries(packages)
      .filter(([path, { dev, devOptional }]) => path !== "" && !dev && !devOptional && existsSync(join(checkout, path)))
      .map(([path]) => relative("", path))
      // The image has its own copy of the Node binary, and type declarations are not needed at run time.
      .filter((path) => !/^node_modules\/(node-bin-|@types\/)/.test(path))
      .filter((path) => path.lastIndexOf("node_modules/") === 0)
  );
}
