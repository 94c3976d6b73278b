/** PKRESTORE COPY, with which the restore of `spec.restore` sends whole slots (docs/formats/standby.md, "Copies in a restore"). */

import { z } from "zod";
import type { Argv } from "../../base/argv.ts";
import { decodeJson } from "../../base/decode.ts";
import { OperatingError } from "../../base/errors.ts";
import { seedSourceSchema } from "../../meta/api/backup-api.ts";
import { countSchema } from "../../meta/schemas.ts";
import type { SessionRestore } from "./restore-port.ts";
import { ANY_TIME, defineSessionCommands, type Execute } from "./session-rows.ts";

const MAX_JSON_BYTES = 1024;
const CONFIRM_MS = 1000;

const beginSchema = seedSourceSchema
  .pick({ slots: true, hashSeed: true })
  .extend({ slot: countSchema, sizeBytes: countSchema });
const tokenSchema = z.object({ token: z.string().default("") });
const confirmSchema = z.object({ slot: countSchema, term: countSchema });

function readJson<Value>(schema: z.ZodType<Value>, argv: Argv): Value {
  const json = decodeJson(schema, argv.view(3).toString("utf8", 0, MAX_JSON_BYTES));
  if (json.ok) return json.value;
  throw new OperatingError("BadRequest", `invalid argument${json.path && `, ${json.path}`}: ${json.message}`);
}

/**
 * Runs one step of PKRESTORE COPY. Returns the integer to reply, or undefined for OK.
 * It reads `argv` only before its first `await`, because the connection reuses it.
 */
async function runStep(restore: SessionRestore, argv: Argv): Promise<number | void> {
  switch (argv.text(2).toLowerCase()) {
    case "seed":
      restore.checkToken(readJson(tokenSchema, argv).token);
      return await restore.takeSeed(readJson(seedSourceSchema, argv));
    case "begin":
      restore.checkToken(readJson(tokenSchema, argv).token);
      return await restore.copies().begin(readJson(beginSchema, argv));
    case "chunk":
      return await restore.copies().write(Buffer.from(argv.view(3)));
    case "apply":
      await restore.copies().write(Buffer.from(argv.view(3)));
      return await restore.copies().apply();
    case "confirm":
      return await restore.copies().confirm(readJson(confirmSchema, argv), CONFIRM_MS);
    default:
      throw new OperatingError("BadRequest", "syntax error");
  }
}

const executeCopy: Execute = (session, argv) =>
  runStep(session.restore, argv).then(
    (result) => (reply) => (typeof result === "number" ? reply.integer(result) : reply.ok()),
    (error: unknown) => {
      if (!(error instanceof OperatingError)) throw error;
      const mayPass = error.code === "NotLeading" || error.code === "Interrupted";
      return (reply) => reply.error(`${mayPass ? "TRYAGAIN" : "ERR"} ${error.message}`);
    },
  );

export const restoreCopyCommands = defineSessionCommands("server", [
  {
    name: "pkrestore|copy",
    arity: 4,
    flags: ["nomulti", ...ANY_TIME],
    execute: executeCopy,
    traits: ["changesUsers"],
    categories: ["dangerous"],
    docs: "1.0.0 | O(N) in the argument's size | Pika's: a step in which the restore of spec.restore sends a whole slot.",
  },
]);
