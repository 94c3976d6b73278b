/**
 * `make test-long PART=image` builds the Dockerfile with buildah, and checks that the result matches the test cluster's image.
 */

import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join, relative } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { HOST_ARCHITECTURE } from "../../packaging/binaries.ts";
import { ROOT } from "../../packaging/checkout.ts";
import { ImageBuilder } from "../../packaging/image-builder.ts";
import { fillRoot } from "../kube/images/images.ts";
import { PROGRAM_LAYOUT, USER } from "../kube/images/layout.ts";
import { makeSuiteFolder } from "../support/temporary-folder.ts";
import { expectNodeOnRocksDb } from "./image-node.ts";
import { buildLocalBases, hasImageBuilder } from "./local-bases.ts";

const NAME = "localhost/pika:check";
const { version } = JSON.parse(readFileSync(join(import.meta.dirname, "../../package.json"), "utf8")) as {
  readonly version: string;
};

/** Lists the files below `folder`, as sorted paths relative to `root`. */
function listFiles(root: string, folder: string): string[] {
  return readdirSync(join(root, folder), { recursive: true, withFileTypes: true })
    .filter((entry) => !entry.isDirectory())
    .map((entry) => relative(root, join(entry.parentPath, entry.name)))
    .sort();
}

describe.runIf(hasImageBuilder())("the Dockerfile", () => {
  const builder = new ImageBuilder();
  const ours = makeSuiteFolder();
  let root = "";

  beforeAll(() => {
    const { build, base } = buildLocalBases(builder, HOST_ARCHITECTURE);
    builder.build(ROOT, [`--build-arg=BUILD_IMAGE=${build}`, `--build-arg=BASE_IMAGE=${base}`, "-t", NAME]);
    root = builder.buildah("mount", builder.buildah("from", "--pull-never", NAME).trim()).trim();
    mkdirSync(join(ours, "etc"));
    fillRoot("program", ours);
  });
  afterAll(() => {
    builder.remove();
  });

  test("gives an image that starts the program as nobody", () => {
    const { OCIv1 } = JSON.parse(builder.buildah("inspect", "--type", "image", NAME)) as {
      readonly OCIv1: { readonly config: Readonly<Record<string, unknown>> };
    };
    const { User, Env, Entrypoint, WorkingDir } = OCIv1.config;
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

  test("gives a new node RocksDB", () => expectNodeOnRocksDb(root));
});
