/**
 * Prepares the build of Pika that the swarm tests. The build is bundled, because the sources take several times as long to start.
 */

import { randomUUID } from "node:crypto";
import { realpathSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ProgramCopy } from "../releases/program-copy.ts";
import { ROOT } from "../support/processes/program.ts";
import { buildPackage } from "../support/runner/built-program.ts";
import type { Program } from "./cluster/swarm-cluster.ts";

export type PreparedProgram = Program & { remove(): void };

export function describeProgram(path: string, remove: () => void = () => undefined): PreparedProgram {
  return { path, remove };
}

/**
 * Builds this checkout's program in a separate folder, so that other tests can run at the same time.
 * @param sources patched source files, as for `buildPackage`.
 */
export async function buildProgram(sources?: ReadonlyMap<string, string>): Promise<PreparedProgram> {
  const folder = join(ROOT, `node_modules/.cache/swarm-${randomUUID()}`);
  const path = await buildPackage(join(folder, "pika"), sources);
  return describeProgram(path, () => rmSync(folder, { recursive: true }));
}

/**
 * Returns the program at `path` if that is set, otherwise a build of `commit` if that is set, otherwise a build of this checkout.
 */
export async function prepareProgram({
  path,
  commit,
}: {
  readonly path: string;
  readonly commit: string;
}): Promise<PreparedProgram> {
  if (path !== "") return describeProgram(realpathSync(path));
  if (commit === "") return await buildProgram();
  const copy = new ProgramCopy(commit);
  await copy.bundle();
  return describeProgram(copy.program, () => copy.remove());
}
