/** The completion scripts in real bash, zsh and fish, loaded with the commands from `pika completion --help`. */

import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { beforeAll, describe, expect, test } from "vitest";
import { canRun } from "../../../support/not-run.ts";
import { PIKA } from "../../../support/processes/program.ts";
import { makeSuiteFolder } from "../../../support/temporary-folder.ts";
import { findLack, type Shell, startShell } from "./shells.ts";

const FILES = ["shop.yaml", "my tables.yaml", "volumes/first.yaml"];
const LOAD_COMMANDS = [
  ["bash", "source <(pika completion bash); source <(kubectl-pika completion bash)"],
  ["zsh", "source <(pika completion zsh); source <(kubectl-pika completion zsh)"],
  ["fish", "pika completion fish | source; kubectl-pika completion fish | source"],
] as const;

/** Each case is a typed line, and its last word after Tab. */
const CASES = [
  ["pika backup hi", "history"],
  ["pika up --port-b", "--port-base"],
  ["pika logs --level w", "warn"],
  ["pika logs --level=w", "--level=warn"],
  ["pika logs '--level' w", "warn"],
  ["pika drain sh", "sh"],
  ["pika up -f sh", "shop.yaml"],
  ["pika up --file my\\ t", "my tables.yaml"],
  ['pika up --file "my t', "my tables.yaml"],
  ["pika up --file=sh", "--file=shop.yaml"],
  ["pika up --file=my\\ t", "--file=my tables.yaml"],
  ["pika up --file=volumes/", "--file=volumes/first.yaml"],
  ["pika up -f shop.yaml ~/volumes/f", "~/volumes/first.yaml"],
  ["pika node --data-dir=vol", "--data-dir=volumes/"],
  ["pika export redis://127.0.0.1:9221 sh", "shop.yaml"],
  ["~/bin/pika backup hi", "history"],
  ["kubectl-pika logs --role=m", "--role=manager"],
] as const;

const home = makeSuiteFolder();

/**
 * Puts a wrapper of the real program on the PATH. The wrapper saves the program's output for each list of arguments.
 * The shells mostly send the same arguments, so this saves most starts of the program.
 */
function installProgram(name: string): void {
  const real = join(home, "real", name);
  symlinkSync(PIKA, real);
  const script = `#!/bin/sh
saved="${real}-$(printf '%s\\n' "$@" | cksum)"
[ -s "$saved" ] || "${real}" "$@" > "$saved"
cat "$saved"`;
  writeFileSync(join(home, "bin", name), script, { mode: 0o755 });
}

beforeAll(() => {
  for (const directory of ["bin", "real", ...FILES.map(dirname)]) mkdirSync(join(home, directory), { recursive: true });
  for (const file of FILES) writeFileSync(join(home, file), "");
  for (const name of ["pika", "kubectl-pika"]) installProgram(name);
});

for (const [name, setup] of LOAD_COMMANDS) {
  describe.runIf(canRun(`tests of completion in ${name}`, findLack(name)))(name, () => {
    let shell: Shell;
    beforeAll(async () => {
      shell = await startShell(name, { setup, home, path: `${join(home, "bin")}:${process.env.PATH}` });
      return () => shell.stop();
    });

    test.each(CASES)("Tab after `%s` gives `%s`", async (line, word) => {
      expect(await shell.complete(line)).toBe(word);
    });
  });
}
