/**
 * Records which commands the unit tests execute in their own process, so that a new command cannot stay untested.
 * A command counts once its `execute` has run without an error reply, or once the dispatcher has run it for a client. The second
 * rule covers scripts, which have their own path, and the commands whose only reply is an error, such as REPLICAOF.
 * Fuzz tests do not count, because they check no command's result.
 * command-coverage.ts judges the names at the end of a run.
 */

import { afterAll, TestRunner } from "vitest";
import { sessionCommands } from "../../../node/clients/commands/session-commands.ts";
import { Dispatcher } from "../../../node/clients/dispatch/dispatcher.ts";
import { dataCommands } from "../../../node/commands/registry.ts";
import type { ReplyWriter } from "../../../node/resp/reply.ts";

declare module "vitest" {
  interface TaskMeta {
    /** The commands that no test in this file's worker has executed so far. */
    unexecutedCommands?: string[];
  }
}

const ERROR_PREFIX = "-".charCodeAt(0);
const unexecuted = new Set<string>();
let isCounting = true;

/** Wraps the command's `execute` until its first success. The wrapper is a Proxy, because `execute` can have properties. */
function watch(command: { readonly name: string; execute: (...args: never[]) => unknown }): void {
  const { name, execute } = command;
  unexecuted.add(name);
  command.execute = new Proxy(execute, {
    apply(target, self, args) {
      // A session command gets the reply as its third argument, and a data command as part of its context.
      const reply: ReplyWriter = args[2] ?? args[0].reply;
      const mark = reply.length;
      const result = Reflect.apply(target, self, args);
      if (isCounting && (reply.length === mark || reply.buf[mark] !== ERROR_PREFIX)) {
        unexecuted.delete(name);
        command.execute = execute;
      }
      return result;
    },
  });
}

for (const command of [...dataCommands, ...sessionCommands]) watch(command);

const { run } = Dispatcher.prototype;
Dispatcher.prototype.run = function (client, argv) {
  const result = run.call(this, client, argv);
  // `plan` is undefined after a command that was refused or only queued.
  if (isCounting && this.plan && result !== "retry" && result !== "whenEmpty")
    unexecuted.delete(this.plan.command.name);
  return result;
};

/** Call it before each test file. */
export function recordCommands(): void {
  const { file } = TestRunner.getCurrentSuite();
  isCounting = !file.name.startsWith("test/fuzz/");
  afterAll(() => {
    file.meta.unexecutedCommands = [...unexecuted];
  });
}
