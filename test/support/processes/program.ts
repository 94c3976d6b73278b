/** Locates the program under test, and runs commands to completion. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";

export const ROOT = join(import.meta.dirname, "../../..");
export const PIKA_FROM_SOURCES = join(ROOT, "bin/pika");
/** The launcher under test. It is the built program if vitest.config.ts sets TEST_PROGRAM, and otherwise the sources. */
export const PIKA = process.env.TEST_PROGRAM ?? PIKA_FROM_SOURCES;
const execute = promisify(execFile);

export interface CommandResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a program until it exits, and returns its exit code and output. It does not throw if the program fails. */
export async function run(command: string, args: readonly string[], cwd = ROOT): Promise<CommandResult> {
  try {
    const { stdout, stderr } = await execute(command, [...args], {
      cwd,
      timeout: 150_000,
      maxBuffer: 64 * 1024 * 1024,
    });
    return { code: 0, stdout, stderr };
  } catch (error) {
    const failed = error as { code?: number; stdout?: string; stderr?: string };
    return { code: Number(failed.code ?? -1), stdout: failed.stdout ?? "", stderr: failed.stderr ?? String(error) };
  }
}

/** Returns the command's standard output. @throws AssertionError with its output, unless it exits with 0. */
export async function succeed(command: CommandResult | Promise<CommandResult>): Promise<string> {
  const { code, stdout, stderr } = await command;
  assert.equal(code, 0, `the command exited with ${code}:\n${stdout}${stderr}`);
  return stdout;
}
