/**
 * `pika cli`: runs Redis commands from the command line, from standard input, or at an interactive prompt.
 * Quoting works as in redis-cli.
 * The prompt's history is never written to disk, because commands contain keys, values and passwords.
 */

import { once } from "node:events";
import { createInterface } from "node:readline";
import { addAbortSignal } from "node:stream";
import { Argv } from "../../../node/base/argv.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import { escapeControls } from "../../../node/base/text/escape-controls.ts";
import { splitInline } from "../../../node/resp/inline.ts";
import type { Stdio, TableAccess } from "../cluster-finder.ts";
import { PromptSession } from "./prompt-session.ts";
import { formatRawReply, formatReply } from "./reply-text.ts";

export interface PromptOptions extends TableAccess {
  readonly cluster: string;
  /** The command to run. If empty, commands come from standard input. */
  readonly words: readonly string[];
  readonly isRaw: boolean;
}

interface PromptDeps {
  readonly stdio: Stdio;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** Runs a command and prints its replies. Returns whether none was an error. */
type Execute = (words: readonly Buffer[], signal: AbortSignal) => Promise<boolean>;

const UNBALANCED = "a quote is not closed, or is not followed by a space";

/**
 * Runs `pika cli`. Returns false if a command from the arguments or from piped input got an error reply.
 * Errors at the interactive prompt do not affect the result.
 * @throws OperatingError if it cannot connect.
 */
export async function runPrompt(options: PromptOptions, deps: PromptDeps): Promise<boolean> {
  const { stdin, stdout } = deps.stdio;
  const session = new PromptSession(options, deps.clock);
  const execute: Execute = async (words, signal) => {
    let isGood = true;
    for await (const reply of session.run(words, signal)) {
      isGood &&= reply.kind !== "error";
      const isTaken = stdout.write(options.isRaw ? formatRawReply(reply) : `${formatReply(reply, words)}\n`);
      if (!isTaken) await once(stdout, "drain", { signal });
    }
    return isGood;
  };
  try {
    await session.connect(deps.signal);
    if (options.words.length > 0) {
      const words = options.words.map((word) => Buffer.from(word));
      return await execute(words, deps.signal);
    }
    if (stdin.isTTY !== true) return await runScript(execute, deps);
    const promptOf = ({ table, database, isQueueing }: PromptSession) =>
      `${options.cluster}/${escapeControls(table)}${database === 0 ? "" : `[${database}]`}${isQueueing ? "(TX)" : ""}> `;
    await runInteractive(execute, () => promptOf(session), deps);
    return true;
  } catch (error) {
    deps.signal.throwIfAborted();
    throw error;
  } finally {
    session.close();
  }
}

/** Splits a line into arguments. Returns undefined if its quotes are not balanced. */
function splitWords(line: Buffer): Buffer[] | undefined {
  const argv = new Argv();
  return splitInline(line, argv) ? Array.from({ length: argv.count }, (_, index) => argv.view(index)) : undefined;
}

function isExit(words: readonly Buffer[]): boolean {
  return words.length === 1 && /^(quit|exit)$/i.test(String(words[0]));
}

/**
 * Runs the commands of standard input. It stops at a malformed line or a lost connection, because later commands may depend on
 * the failed one.
 */
async function runScript(execute: Execute, { stdio, signal }: PromptDeps): Promise<boolean> {
  // Decode the input as latin1, which preserves bytes that are not valid UTF-8.
  const input = addAbortSignal(signal, stdio.stdin.setEncoding("latin1"));
  let isGood = true;
  let number = 0;
  try {
    for await (const line of createInterface({ input, crlfDelay: Number.POSITIVE_INFINITY })) {
      number++;
      const words = line.includes("\0") ? undefined : splitWords(Buffer.from(line, "latin1"));
      if (words === undefined) throw new Error(line.includes("\0") ? 'write a zero byte as "\\x00"' : UNBALANCED);
      if (isExit(words)) break;
      if (words.length > 0 && !(await execute(words, signal))) isGood = false;
    }
    return isGood;
  } catch (error) {
    throw new OperatingError("ScriptStopped", `line ${number}: ${messageOf(error)}`, { cause: error });
  } finally {
    input.destroy();
  }
}

/**
 * Runs the interactive prompt. Ctrl-C interrupts a running command, such as BLPOP or SUBSCRIBE.
 * If no command is running, Ctrl-C exits, as Ctrl-D does.
 */
async function runInteractive(execute: Execute, promptOf: () => string, { stdio, signal }: PromptDeps): Promise<void> {
  const lines = createInterface({ input: stdio.stdin, output: stdio.stdout, historySize: 1000, signal });
  let running: AbortController | undefined;
  let isClosed = false;
  lines.on("SIGINT", () => (running ? running.abort(new Error("interrupted")) : lines.close()));
  lines.on("close", () => {
    isClosed = true;
  });
  const prompt = (): void => {
    lines.setPrompt(promptOf());
    if (!isClosed) lines.prompt();
  };
  try {
    prompt();
    for await (const line of lines) {
      const words = splitWords(Buffer.from(line));
      if (words !== undefined && isExit(words)) return;
      running = new AbortController();
      try {
        if (words === undefined) throw new Error(UNBALANCED);
        if (words.length > 0) await execute(words, AbortSignal.any([signal, running.signal]));
      } catch (error) {
        signal.throwIfAborted();
        stdio.stderr.write(`${escapeControls(messageOf(running.signal.reason ?? error))}\n`);
      }
      running = undefined;
      prompt();
    }
    stdio.stdout.write("\n");
  } finally {
    lines.close();
  }
}
