/** How the applications of each language are installed and started. Each folder is copied to the tests' cache and built there. */

import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { cacheFolder } from "../support/conda.ts";
import { GO, isMet, JAVA, type Prerequisite, PYTHON, RUST } from "../support/runner/prerequisites.ts";

/** The prerequisites and the commands that build a folder of programs. */
export interface Recipe {
  readonly needs: Prerequisite;
  /** The shell commands of the build. A command runs again when a file that matches its pattern has changed. */
  readonly steps: readonly (readonly [files: RegExp, command: string])[];
}

interface Toolchain extends Recipe {
  /** The command line that precedes an application's `main`. */
  readonly launcher: readonly string[];
}

/** The step that installs requirements.txt into a new venv of this interpreter. */
export function venvStepOf(python: string): Recipe["steps"][number] {
  return [/requirements/, `${python} -m venv --clear venv && venv/bin/pip install -q --no-compile -r requirements.txt`];
}

export const TOOLCHAINS = {
  javascript: {
    needs: ["npm", "command -v npm"],
    steps: [[/package\.json/, "npm install --no-audit --no-fund --no-package-lock --ignore-scripts --loglevel=error"]],
    launcher: [process.execPath],
  },
  python: {
    needs: PYTHON,
    steps: [venvStepOf("python3")],
    launcher: ["venv/bin/python", "-u"],
  },
  ruby: {
    needs: ["Ruby with Sidekiq (Debian: ruby-sidekiq)", "command -v sidekiq"],
    steps: [],
    launcher: ["ruby"],
  },
  go: {
    needs: GO,
    steps: [[/./, "go build -mod=mod -o bin/ ./..."]],
    launcher: [],
  },
  rust: {
    needs: RUST,
    steps: [[/./, "cargo build --quiet --target-dir target"]],
    launcher: [],
  },
  java: {
    needs: JAVA,
    steps: [
      [/pom\.xml/, "rm -rf lib && mvn -B -q dependency:copy-dependencies -DoutputDirectory=lib"],
      [/./, "javac -J-XX:TieredStopAtLevel=1 --release 25 -proc:none -cp 'lib/*' -d classes *.java"],
    ],
    // These programs are too short to gain from the JVM's optimizing compiler.
    launcher: ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", "classes:lib/*"],
  },
} satisfies Record<string, Toolchain>;

export type Language = keyof typeof TOOLCHAINS;

export function folderOf(language: Language): string {
  return join(cacheFolder(), "apps", language);
}

export function launcherOf(language: Language): readonly string[] {
  return TOOLCHAINS[language].launcher;
}

export function install(language: Language, say: (text: string) => void): void {
  installFolder(TOOLCHAINS[language], { source: join(import.meta.dirname, language), folder: folderOf(language) }, say);
}

/** Copies `source` to `folder` and builds it there. @throws Error that says what to install, or which command failed. */
export function installFolder(
  { needs, steps }: Recipe,
  { source, folder }: { readonly source: string; readonly folder: string },
  say: (text: string) => void,
): void {
  if (!isMet(needs, source)) throw new Error(`it needs ${needs[0]}`);
  cpSync(source, folder, { recursive: true });
  const paths = readdirSync(source, { recursive: true, encoding: "utf8" })
    .filter((path) => statSync(join(source, path)).isFile())
    .toSorted();
  for (const [index, [files, command]] of steps.entries()) {
    const hash = createHash("sha256").update(command);
    for (const path of paths.filter((path) => files.test(path))) hash.update(readFileSync(join(source, path)));
    const digest = hash.digest("hex");
    const stamp = join(folder, `.step-${index}`);
    if (existsSync(stamp) && readFileSync(stamp, "utf8") === digest) continue;
    say(`${basename(source)}: ${command}`);
    const { status } = spawnSync(command, { shell: true, cwd: folder, stdio: "inherit" });
    if (status !== 0) throw new Error(`this failed in ${folder}: ${command}`);
    writeFileSync(stamp, digest);
  }
}
