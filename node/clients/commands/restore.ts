/** PKRESTORE, with which `pika restore` closes the connection's table to other clients, reports progress and opens it again. */

import { decodeJson } from "../../base/decode.ts";
import { type RestoreProgress, type RestoreStep, restoreProgressSchema } from "../../meta/api/backup-api.ts";
import { answerHelp } from "./help-reply.ts";
import type { Session } from "./session.ts";
import { ANY_TIME, defineSessionCommands, type Execute } from "./session-rows.ts";

const MAX_PROGRESS_BYTES = 16 * 1024;
const FLAGS = ["nomulti", ...ANY_TIME] as const;

function runStep(session: Session, action: RestoreStep["action"], progress?: RestoreProgress): ReturnType<Execute> {
  return session.restore.run(action, progress).then((result) => (reply) => {
    if ("error" in result) reply.error(result.error);
    else reply.simple(action === "state" ? result.state : "OK");
  });
}

function withProgress(action: "report" | "end"): Execute {
  return (session, argv, reply) => {
    if (argv.lengthOf(2) > MAX_PROGRESS_BYTES)
      return reply.error(`ERR the progress is longer than ${MAX_PROGRESS_BYTES} bytes`);
    const progress = decodeJson(restoreProgressSchema, argv.view(2).toString("utf8"));
    if (progress.ok) return runStep(session, action, progress.value);
    return reply.error(`ERR invalid progress${progress.path && `, ${progress.path}`}: ${progress.message}`);
  };
}

const restoreHelp = answerHelp("PKRESTORE", [
  ["BEGIN", "Close the table to other clients if it has no keys, and let this connection in."],
  ["REPORT <json>", "Report progress or a failure for the status."],
  ["END <json>", "Record that the restore has finished, and open the table."],
  ["ABORT", "Open a table that BEGIN has closed."],
  ["STATE", "Return none, restoring or restored."],
]);

export const restoreCommands = defineSessionCommands("server", [
  {
    name: "pkrestore|begin",
    arity: 2,
    flags: FLAGS,
    execute: (session) => runStep(session, "begin"),
    traits: ["counted"],
    categories: ["dangerous"],
    docs: "1.0.0 | O(1) | Pika's: closes an empty table to other clients for a restore, and lets this connection in.",
  },
  {
    name: "pkrestore|report",
    arity: 3,
    flags: FLAGS,
    execute: withProgress("report"),
    traits: ["counted"],
    categories: ["dangerous"],
    docs: "1.0.0 | O(1) | Pika's: reports the progress or the failure of a restore.",
  },
  {
    name: "pkrestore|end",
    arity: 3,
    flags: FLAGS,
    execute: withProgress("end"),
    traits: ["counted"],
    categories: ["dangerous"],
    docs: "1.0.0 | O(1) | Pika's: records that a restore has finished, and opens the table.",
  },
  {
    name: "pkrestore|abort",
    arity: 2,
    flags: FLAGS,
    execute: (session) => runStep(session, "abort"),
    traits: ["counted"],
    categories: ["dangerous"],
    docs: "1.0.0 | O(1) | Pika's: opens a table that PKRESTORE BEGIN has closed.",
  },
  {
    name: "pkrestore|state",
    arity: 2,
    flags: FLAGS,
    execute: (session) => runStep(session, "state"),
    traits: ["counted"],
    docs: "1.0.0 | O(1) | Pika's: returns none, restoring or restored.",
  },
  {
    name: "pkrestore|help",
    arity: 2,
    flags: ANY_TIME,
    execute: restoreHelp,
    traits: ["inScripts"],
    docs: "1.0.0 | O(1) | Lists the subcommands.",
  },
]);
