/** Packs the built program with its packages and its Node for each platform, and writes the krew manifest. */

import { hash } from "node:crypto";
import { cpSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { stringify } from "yaml";
import { platformOfBinary } from "./binaries.ts";
import { inTemporaryFolder, PackagingError, ROOT, readVersion, run } from "./checkout.ts";
import { archiveName, type KrewArchive, krewManifest, PLATFORMS } from "./krew-manifest.ts";

const FILES = [
  "LICENSE",
  "package.json",
  "package-lock.json",
  "bin/pika",
  "dist/package.json",
  "dist/bin",
  "dist/console",
];

/** Writes the archives and pika.yaml to `out`. dist/ must be built. @param url of the directory that will serve them. */
export function writeKrew(out: string, url: string, platforms: readonly string[]): void {
  const archives = platforms.map((platform) => inTemporaryFolder((stage) => pack(platform, stage, out)));
  writeFileSync(join(out, "pika.yaml"), stringify(krewManifest(readVersion(), url, archives), { lineWidth: 0 }));
}

function pack(platform: string, stage: string, out: string): KrewArchive {
  const names = PLATFORMS[platform];
  if (names === undefined)
    throw new PackagingError(`PLATFORMS may have ${Object.keys(PLATFORMS).join(", ")}, not ${platform}`);
  const { os, cpu } = names;
  const filter = (path: string): boolean => !path.endsWith(".map");
  for (const file of FILES) cpSync(join(ROOT, file), join(stage, file), { recursive: true, filter });
  // krew unpacks no symbolic links.
  const flags = ["--omit=dev", "--ignore-scripts", "--no-bin-links", "--no-audit", "--no-fund", "--loglevel=error"];
  run("npm", ["ci", ...flags, `--os=${os}`, `--cpu=${cpu}`, "--libc=glibc"], stage);
  // npm does not fail when it cannot install an optional package.
  const rocksDb = `@harperfast/rocksdb-js-${os}-${cpu}${os === "linux" ? "-glibc" : ""}/rocksdb-js.node`;
  for (const binary of [`node-bin-${os}-${cpu}/bin/node`, rocksDb]) {
    const path = join(stage, "node_modules", binary);
    if (!existsSync(path) || platformOfBinary(readFileSync(path)) !== platform)
      throw new PackagingError(`npm did not install ${binary} for ${platform}`);
  }
  const archive = join(out, archiveName(readVersion(), platform));
  run("tar", ["-czf", archive, "LICENSE", "package.json", "bin", "dist", "node_modules"], stage);
  return { platform, sha256: hash("sha256", readFileSync(archive)) };
}
