/**
 * Runs `kubectl pika` as a user does: with the real kubectl, and bin/pika linked into the PATH. It runs in a temporary directory.
 */

import { spawn } from "node:child_process";
import { hash } from "node:crypto";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { gunzipSync } from "node:zlib";
import { extract } from "tar-stream";
import { programPath } from "../../kube/tool-cache.ts";
import { type CommandResult, PIKA } from "../processes/program.ts";

export interface StartedCommand {
  /** Returns the command's standard output so far. */
  readonly stdout: () => string;
  readonly write: (text: string) => void;
  readonly ended: Promise<CommandResult>;
  /** Sends SIGINT, and waits for the command to exit. */
  readonly interrupt: () => Promise<CommandResult>;
}

/** @param options.input the whole standard input of the command. If it is omitted, standard input stays open. */
export function startCommand(
  [program = "", ...args]: readonly string[],
  options: { readonly cwd?: string; readonly env?: NodeJS.ProcessEnv; readonly input?: string | undefined } = {},
): StartedCommand {
  const child = spawn(program, args, { cwd: options.cwd, env: options.env, timeout: 300_000 });
  const said = { stdout: "", stderr: "" };
  for (const name of ["stdout", "stderr"] as const) {
    child[name].setEncoding("utf8").on("data", (text: string) => {
      said[name] += text;
    });
  }
  child.stdin.on("error", () => {});
  if (options.input !== undefined) child.stdin.end(options.input);
  const ended = new Promise<CommandResult>((resolve, reject) => {
    child.on("error", reject).on("close", (code) => resolve({ code: code ?? -1, ...said }));
  });
  const interrupt = () => {
    child.kill("SIGINT");
    return ended;
  };
  return { stdout: () => said.stdout, write: (text) => void child.stdin.write(text), ended, interrupt };
}

export class KubectlPlugin {
  readonly directory = mkdtempSync(join(tmpdir(), "pika-plugin-"));
  readonly #env: NodeJS.ProcessEnv;
  readonly #started: StartedCommand[] = [];

  constructor(kubeconfig: string) {
    for (const name of ["kubectl-pika", "kubectl_complete-pika"]) symlinkSync(PIKA, join(this.directory, name));
    const PATH = [this.directory, dirname(programPath("kubectl")), process.env.PATH].join(":");
    this.#env = { ...process.env, PATH, KUBECONFIG: kubeconfig };
  }

  /** @param words the arguments after `kubectl`. */
  start(words: readonly string[], input?: string): StartedCommand {
    const started = startCommand(["kubectl", ...words], { cwd: this.directory, env: this.#env, input });
    this.#started.push(started);
    return started;
  }

  /**
   * Runs a code block from the manual in a shell, and returns its standard output.
   * @param namespace is added to each kubectl command that has no `-n`.
   */
  async paste(block: string, namespace = "default"): Promise<string> {
    const kubectl = `kubectl() { case " $* " in *" -n "*) command kubectl "$@";; *) command kubectl "$@" -n ${namespace};; esac; }`;
    const options = { cwd: this.directory, env: this.#env, input: "" };
    const { code, stdout, stderr } = await startCommand(["sh", "-c", `${kubectl}\n${block}`], options).ended;
    if (code !== 0) throw new Error(`the block ended with ${code}: ${block}\n${stdout}${stderr}`);
    return stdout;
  }

  /** @param words the arguments after `kubectl pika`. */
  run(words: readonly string[], input = ""): Promise<CommandResult> {
    return this.start(["pika", ...words], input).ended;
  }

  async close(): Promise<void> {
    await Promise.all(this.#started.map(({ interrupt }) => interrupt()));
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** Unpacks a report's .tar.gz archive. Returns the file contents by path, without the archive's top-level directory. */
export async function unpackReport(archive: Buffer): Promise<Map<string, string>> {
  const files = new Map<string, string>();
  const entries = extract();
  entries.end(gunzipSync(archive));
  for await (const entry of entries) {
    const chunks: Uint8Array[] = [];
    for await (const chunk of entry) chunks.push(chunk as Uint8Array);
    files.set(entry.header.name.replace(/^[^/]+\//, ""), Buffer.concat(chunks).toString());
  }
  return files;
}

/**
 * Returns `path: secret` for each file that contains one of the secrets, whether as plain text, in base64 or as a SHA-256 hash.
 */
export function findLeaks(files: ReadonlyMap<string, string>, secrets: readonly string[]): string[] {
  const formsOf = (text: string) => [text, btoa(text), hash("sha256", text)];
  return [...files].flatMap(([path, text]) =>
    secrets
      .filter((secret) => formsOf(secret).some((form) => text.includes(form)))
      .map((secret) => `${path}: ${secret}`),
  );
}
