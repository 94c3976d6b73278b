/** Installs the npm package outside the checkout, as a user would, and runs the quickstart with it. */

import { execFileSync } from "node:child_process";
import { copyFileSync, mkdtempSync, readdirSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { findPortBase, LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { ROOT } from "../support/processes/program.ts";

/** The timeout of an installation. npm fetches about 160 packages, including Node, and more if it must build the program. */
export const INSTALL_MS = 900_000;

/** The environment of a user's shell: the PATH has nothing from this checkout, and npm may install packages from git. */
const environment = {
  ...process.env,
  PATH: (process.env.PATH ?? "")
    .split(delimiter)
    .filter((path) => !path.startsWith(ROOT))
    .join(delimiter),
  NODE_COMPILE_CACHE: undefined,
  npm_config_allow_git: "all",
};

export function shell(command: string, args: readonly string[], cwd: string): string {
  const limits = { timeout: INSTALL_MS, maxBuffer: 64 * 1024 * 1024 };
  return execFileSync(command, [...args], { cwd, env: environment, encoding: "utf8", stdio: "pipe", ...limits });
}

/** Creates a temporary directory that is removed after the test. */
export function makeFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "pika-installed-"));
  // Use a long timeout. On a disk that discards the blocks of each deleted file, removing an installation takes over a minute.
  onTestFinished(() => rm(folder, { recursive: true, force: true }), INSTALL_MS);
  return folder;
}

/** @param source the package argument for `npm install`, such as a tarball or a git URL. */
export async function expectInstallable(source: string): Promise<void> {
  const home = makeFolder();
  shell("npm", ["init", "--yes"], home);
  shell("npm", ["install", "--prefer-offline", "--no-audit", "--no-fund", source], home);
  // With npm on Node 20, the install script puts RocksDB into the package's own node_modules.
  const installed = readdirSync(join(home, "node_modules/pika-cluster")).filter((file) => file !== "node_modules");
  expect(installed.toSorted()).toEqual(["LICENSE", "README.md", "bin", "dist", "examples", "package.json"]);
  const dist = join(home, "node_modules/pika-cluster/dist");
  expect(readdirSync(dist).toSorted()).toEqual(["bin", "console", "package.json"]);
  expect(readdirSync(join(dist, "console"))).toEqual(expect.arrayContaining(["app.js", "licenses.txt"]));

  copyFileSync(join(ROOT, "examples/quickstart.yaml"), join(home, "quickstart.yaml"));
  const cluster = new LocalClusterProcess("demo", await findPortBase(3), join(home, ".pika"));
  onTestFinished(() => cluster.remove());
  const pika = (...args: string[]) => shell("npx", ["pika", ...args], home);
  expect(pika("up", "-f", "quickstart.yaml", "-d", "--port-base", `${cluster.portBase}`)).toContain(
    "ready: cluster demo",
  );
  const redis = cluster.client(0);
  expect(await redis.set("hello", "world")).toBe("OK");
  expect(await redis.get("hello")).toBe("world");
  expect(await redis.save()).toBe("OK");
  await expect
    .poll(() => pika("status"), { timeout: 60_000 })
    .toSatisfy((status) => status.includes("RocksDB") && /^default +yes +64\/64 .* together/m.test(status));
  expect(pika("down")).toContain("stopped demo");
}
