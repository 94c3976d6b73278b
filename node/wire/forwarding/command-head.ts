/**
 * The bytes that precede the arguments of a forwarded command (docs/formats/peer-wire.md). There are three forms:
 *
 *   count:varint                                                                a command in database 0
 *   00  database:u8  count:varint                                               a command in another database
 *   00  (0x80 + database):u8  login:text  rules:text  client:u64  count:varint  a script that an ACL user runs
 *
 * `count` is the number of arguments.
 *
 * Example: a command of two arguments in database 9 begins with `00 09 02`.
 */

import type { Argv, ScriptCaller } from "../../base/argv.ts";
import type { ByteReader } from "../../base/bytes/byte-reader.ts";
import type { ByteWriter } from "../../base/bytes/byte-writer.ts";
import { DATABASE_COUNT } from "../../meta/tables/databases.ts";
import { protocolError } from "../protocol-error.ts";

const HAS_CALLER = 0x80;

type CommandContext = Readonly<Pick<Argv, "database" | "caller">>;

const PLAIN: CommandContext = { database: 0, caller: undefined };

export function writeCommandHead(out: ByteWriter, { database, caller, count }: Argv): void {
  if (database !== 0 || caller !== undefined) {
    out.u8(0);
    out.u8(caller === undefined ? database : database | HAS_CALLER);
    if (caller !== undefined) {
      out.text(caller.login);
      out.text(caller.rules);
      out.u64(caller.clientId);
    }
  }
  out.varint(count);
}

/** Returns an upper bound for the bytes that precede a command's arguments: its database, caller and argument count. */
export function commandHeadBytes({ caller }: Argv): number {
  return caller === undefined ? 8 : 32 + 3 * (caller.login.length + caller.rules.length);
}

export function readCommandContext(input: ByteReader): CommandContext {
  if (input.remaining === 0 || input.buf[input.at] !== 0) return PLAIN;
  input.skip(1);
  const byte = input.u8();
  const database = byte & ~HAS_CALLER;
  if (byte === 0 || database >= DATABASE_COUNT) throw protocolError(`a command for the database ${byte}`);
  return { database, caller: byte & HAS_CALLER ? readCaller(input) : undefined };
}

function readCaller(input: ByteReader): ScriptCaller {
  return { login: input.text(), rules: input.text(), clientId: input.u64() };
}

/** Reads a forwarded command's argument count. Call it after `readCommandContext`. */
export function readArgumentCount(input: ByteReader): number {
  const count = input.count(1);
  if (count === 0) throw protocolError("a forward of a command without a name");
  return count;
}
