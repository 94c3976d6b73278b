/** `make krew`: packs the built program with its packages and its Node for each platform, and writes the krew manifest. */

import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { stringify } from "yaml";
import { archiveName, type KrewArchive, krewManifest, PLATFORMS } from "./krew-manifest.ts";

const ROOT = join(import.meta.dirname, "../..");
const OUT = join(ROOT, "dist/krew");
const FILES = ["LICENSE", "package.json", "package-lock.json", "bin/pika", "dist"];
const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { version: string };

function packFor(platform: string): KrewArchive {
  const { os, cpu } =
    PLATFORMS[platform] ?? fail(`PLATFORMS may have ${Object.keys(PLATFORMS).join(", ")}, not ${platform}`);
  const stage = mkdtempSync(join(tmpdir(), "pika-krew-"));
  try {
    const filter = (path: string) => path !== OUT && !path.endsWith(".map");
    for (const file of FILES) cpSync(join(ROOT, file), join(stage, file), { recursive: true, filter });
    // krew unpacks no symbolic links.
    const flags = ["--omit=dev", "--ignore-scripts", "--no-bin-links", "--no-audit", "--no-fund", "--loglevel=error"];
    execFileSync("npm", ["ci", ...flags, `--os=${os}`, `--cpu=${cpu}`], { cwd: stage, stdio: "inherit" });
    if (!existsSync(join(stage, `node_modules/node-bin-${os}-${cpu}/bin/node`)))
      throw new Error(`npm installed no Node for ${platform}`);
    const archive = join(OUT, archiveName(version, platform));
    execFileSync("tar", ["-czf", archive, "-C", stage, "LICENSE", "package.json", "bin", "dist", "node_modules"]);
    return { platform, sha256: hash("sha256", readFileSync(archive)) };
  } finally {
    rmSync(stage, { recursive: true, force: true });
  }
}

function fail(text: string): never {
  process.stderr.write(`make krew: ${text}\n`);
  process.exit(2);
}

const [url = "", ...named] = process.argv.slice(2);
if (!/^https?:\/\/./.test(url))
  fail("say where you will publish the archives, such as URL=https://downloads.example.com/pika");
const here = `${process.platform}/${process.arch === "x64" ? "amd64" : process.arch}`;
rmSync(OUT, { recursive: true, force: true });
mkdirSync(OUT, { recursive: true });
const archives = (named.length > 0 ? named : [here]).map(packFor);
writeFileSync(join(OUT, "pika.yaml"), stringify(krewManifest(version, url, archives), { lineWidth: 0 }));
process.stdout.write(`wrote dist/krew/pika.yaml; publish the archives beside it at ${url}\n`);
