/** The compilers and interpreters that the longer tests need, and that `make test-tools` does not install. */

import { spawnSync } from "node:child_process";

/** What the machine must already have, and a shell command that fails without it. */
export type Prerequisite = readonly [what: string, probe: string];

/** Builds a shell command that fails unless the first version that `command` prints is `oldest` or later. */
export function probeVersion(command: string, oldest: string): string {
  return `printf '%s\\n' ${oldest} "$(${command} | grep -oE '[0-9]+(\\.[0-9]+)*' | head -n 1)" | sort -CV`;
}

/** @param cwd the folder to probe in, whose files may select a version, as `.python-version` does. */
export function isMet([, probe]: Prerequisite, cwd?: string): boolean {
  return spawnSync(probe, { shell: true, cwd, stdio: "ignore" }).status === 0;
}

export const GCC: Prerequisite = ["GCC 16 or later", probeVersion("gcc -dumpversion", "16")];
export const GO: Prerequisite = ["Go 1.27 or later (https://go.dev/dl/)", probeVersion("go version", "1.27")];
export const RUST: Prerequisite = ["Rust 1.100 or later with cargo", probeVersion("cargo --version", "1.100")];
export const PYTHON: Prerequisite = [
  "Python 3.15 or later with venv",
  `${probeVersion("python3 --version", "3.15")} && python3 -c 'import ensurepip'`,
];
export const JAVA: Prerequisite = [
  "JDK 25 or later and Maven 3.10 or later",
  `${probeVersion("javac --version", "25")} && ${probeVersion("mvn --batch-mode --quiet --version", "3.10")}`,
];
