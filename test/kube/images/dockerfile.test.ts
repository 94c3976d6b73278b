/** Checks that the Dockerfile describes the same image as the one that the test cluster assembles from layout.ts. */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { PROGRAM_LAYOUT, USER } from "./layout.ts";

const ROOT = join(import.meta.dirname, "../../..");

interface Instruction {
  readonly name: string;
  readonly text: string;
}

/** Parses a Dockerfile into its instructions. Comments are dropped, and continuation lines are joined. */
function readInstructions(text: string): readonly Instruction[] {
  return text
    .replaceAll(/^\s*#.*\n/gm, "")
    .replaceAll(/\\\n\s*/g, " ")
    .split("\n")
    .filter((line) => line.trim() !== "")
    .map((line) => ({ name: line.slice(0, line.indexOf(" ")), text: line.slice(line.indexOf(" ") + 1).trim() }));
}

const instructions = readInstructions(readFileSync(join(ROOT, "Dockerfile"), "utf8"));
const lastStage = instructions.slice(instructions.findLastIndex(({ name }) => name === "FROM"));
const buildStage = instructions.slice(0, -lastStage.length);
const only = (name: string): string => {
  const found = lastStage.filter((instruction) => instruction.name === name);
  expect(found, name).toHaveLength(1);
  return found[0]?.text ?? "";
};

test("the Dockerfile has the same entrypoint, environment and user as the test cluster's image", () => {
  expect(JSON.parse(only("ENTRYPOINT"))).toEqual(PROGRAM_LAYOUT.entrypoint);
  expect(only("ENV").split(/\s+/)).toEqual(PROGRAM_LAYOUT.environment);
  expect(only("USER")).toBe(`${USER}:${USER}`);
  expect(only("WORKDIR")).toBe("/");
  expect(lastStage.map(({ name }) => name).filter((name) => ["RUN", "CMD", "VOLUME"].includes(name))).toEqual([]);
});

test("the Dockerfile installs Node.js and Pika at the same paths as the test cluster's image", () => {
  expect(only("COPY")).toBe("--from=build /image/ /");
  const script = buildStage.map(({ text }) => text).join("\n");
  expect(script).toContain(`cp node_modules/node-bin-linux-$cpu/bin/node /image${PROGRAM_LAYOUT.node}`);
  expect(script).toContain(`cp -R dist/. /image${PROGRAM_LAYOUT.program}/`);
  expect(script).toContain(`cp -R node_modules /image${PROGRAM_LAYOUT.program}/`);
  const { path, text } = PROGRAM_LAYOUT.launcher;
  expect(script).toContain(`printf '${text.replaceAll("\n", "\\n")}' > /image${path};`);
  expect(script).toContain(`chmod 755 /image${path};`);
});

test("the base image and the build image can be chosen", () => {
  const args = buildStage.filter(({ name }) => name === "ARG").map(({ text }) => text.split("=")[0]);
  expect(args).toEqual(["BUILD_IMAGE", "BASE_IMAGE", "BUILDPLATFORM", "TARGETARCH"]);
  expect(buildStage).toContainEqual({ name: "FROM", text: `\${BASE_IMAGE} AS ${lastStage[0]?.text}` });
});

test("every path that the build copies exists and is allowed by .dockerignore", () => {
  const allowed = readFileSync(join(ROOT, ".dockerignore"), "utf8")
    .split("\n")
    .filter((line) => line.startsWith("!"))
    .map((line) => line.slice(1));
  const copied = buildStage
    .filter(({ name, text }) => name === "COPY" && !text.startsWith("--from="))
    .flatMap(({ text }) => text.split(" ").slice(0, -1))
    .sort();
  expect(new Set(copied.map((path) => path.split("/")[0]))).toEqual(new Set(allowed));
  for (const path of copied) expect(existsSync(join(ROOT, path)), path).toBe(true);
});
