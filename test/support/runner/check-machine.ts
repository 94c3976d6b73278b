/**
 * Lists the prerequisites of the longer tests that this machine lacks, and that `make test-tools` cannot install.
 * With CI=true, as in `make test-all`, a missing prerequisite is an error.
 */

import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { RUN_RELEASES } from "../../releases/releases.ts";
import { hasMicromamba, MICROMAMBA_ADVICE } from "../conda.ts";
import { GCC, GO, isMet, PYTHON } from "./prerequisites.ts";

function succeeds(program: string, ...args: readonly string[]): boolean {
  return spawnSync(program, args, { stdio: "ignore" }).status === 0;
}

const lacks = [
  process.platform !== "linux" && "Linux",
  !succeeds("unshare", "--net", "--mount", "true") && "root with the right to make namespaces (a privileged container)",
  !existsSync("/proc/sys/net/bridge") &&
    !succeeds("modprobe", "br_netfilter") &&
    "the kernel module br_netfilter (run modprobe br_netfilter as root on the host)",
  !hasMicromamba() && MICROMAMBA_ADVICE,
  ...[GCC, GO, PYTHON].map((prerequisite) => !isMet(prerequisite) && prerequisite[0]),
  !succeeds("git", "rev-list", "--no-walk", ...RUN_RELEASES) && "the released commits (git fetch --unshallow)",
].filter((lack) => lack !== false);

if (lacks.length > 0) {
  process.stderr.write(
    `The longer tests need what this machine lacks:\n${lacks.map((lack) => `- ${lack}\n`).join("")}`,
  );
  process.stderr.write("`make test` needs none of it.\n");
  if (process.env.CI === "true") process.exitCode = 1;
}
