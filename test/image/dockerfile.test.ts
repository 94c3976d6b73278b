/** The Dockerfile, built by buildah, gives the image that the test cluster runs: `make image-check`. */

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chownSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { hasImageBuilder, ImageBuilder } from "../kube/images/builder.ts";
import { fillRoot } from "../kube/images/images.ts";
import { PROGRAM_LAYOUT, USER } from "../kube/images/layout.ts";
import { openEnd } from "../support/backup/import-bench.ts";
import { freePort } from "../support/free-port.ts";

const NAME = "localhost/pika:check";
const { version } = JSON.parse(readFileSync(join(import.meta.dirname, "../../package.json"), "utf8")) as {
  readonly version: string;
};

/** The files below a folder of a root file system. */
function listFiles(root: string, folder: string): string[] {
  return readdirSync(join(root, folder), { recursive: true, withFileTypes: true })
    .filter((entry) => !entry.isDirectory())
    .map((entry) => relative(root, join(entry.parentPath, entry.name)))
    .sort();
}

describe.runIf(hasImageBuilder())("the Dockerfile", () => {
  const builder = new ImageBuilder();
  const ours = mkdtempSync(join(tmpdir(), "pika-root-"));
  let root = "";

  beforeAll(() => {
    builder.build(NAME);
    root = builder.mount(NAME);
    mkdirSync(join(ours, "etc"));
    fillRoot("program", ours);
  });
  afterAll(() => {
    builder.remove();
    rmSync(ours, { recursive: true });
  });

  test("gives an image that starts the program as nobody", () => {
    const { User, Env, Entrypoint, WorkingDir } = builder.config(NAME);
    expect({ User, Env, Entrypoint, WorkingDir }).toEqual({
      User: `${USER}:${USER}`,
      Env: PROGRAM_LAYOUT.environment,
      Entrypoint: PROGRAM_LAYOUT.entrypoint,
      WorkingDir: "/",
    });
  });

  test("puts the files into it that the test cluster's image has", () => {
    const built = listFiles(root, PROGRAM_LAYOUT.program);
    expect(built).toEqual(listFiles(ours, PROGRAM_LAYOUT.program));
    const differing = built.filter((path) => !readFileSync(join(root, path)).equals(readFileSync(join(ours, path))));
    expect(differing).toEqual([]);
    expect(readFileSync(join(root, PROGRAM_LAYOUT.launcher.path), "utf8")).toBe(PROGRAM_LAYOUT.launcher.text);
    expect(statSync(join(root, PROGRAM_LAYOUT.node)).size).toBe(statSync(join(ours, PROGRAM_LAYOUT.node)).size);
  });

  test("runs over nothing but itself", () => {
    const [program = "", ...args] = PROGRAM_LAYOUT.entrypoint;
    const said = execFileSync("chroot", [`--userspec=${USER}:${USER}`, root, program, ...args, "--version"], {
      encoding: "utf8",
      env: { PATH: process.env.PATH },
    });
    expect(said.trim()).toContain(version);
    const { path } = PROGRAM_LAYOUT.launcher;
    const launched = execFileSync("chroot", [`--userspec=${USER}:${USER}`, root, path, "--version"], {
      encoding: "utf8",
      env: { PATH: process.env.PATH },
    });
    expect(launched).toBe(said);
    const opened = `const { ClassicLevel } = await import("file://${PROGRAM_LAYOUT.program}/node_modules/classic-level/index.js"); console.log(typeof ClassicLevel)`;
    const native = execFileSync("chroot", [root, program, "--input-type=module", "-e", opened], {
      encoding: "utf8",
      env: { PATH: process.env.PATH },
    });
    expect(native.trim()).toBe("function");
  });

  test("gives a new node RocksDB, and does not fall back to LevelDB", async () => {
    const [program = "", ...args] = PROGRAM_LAYOUT.entrypoint;
    mkdirSync(join(root, "data"), { recursive: true });
    chownSync(join(root, "data"), USER, USER);
    const port = await freePort();
    const flags = ["--data-dir=/data", "--host=127.0.0.1", `--port=${port}`, "--peer-port=0", "--http-port=0"];
    const node = spawn("chroot", [`--userspec=${USER}:${USER}`, root, program, ...args, "node", ...flags], {
      env: { PATH: process.env.PATH },
      stdio: ["ignore", "inherit", "inherit"],
    });
    const ended = once(node, "exit");
    onTestFinished(async () => {
      node.kill("SIGKILL");
      await ended;
    });
    const { ask } = await openEnd(port);
    expect(await ask("SET", "key", "value")).toBe("OK");
    expect(await ask("SAVE")).toBe("OK");
    expect(await ask("INFO", "persistence")).toContain("storage_engine:rocksdb");
  });
});
