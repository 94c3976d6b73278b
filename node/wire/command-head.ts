/**
 * How a forwarded command begins (docs/formats/peer-wire.md): the count of its arguments as a varint. A command of another
 * database than 0 has the count 0 and its database u8 before that. Such a command exists from feature level 2 on, at which
 * every peer can read it.
 *
 * Example: a command of two arguments in database 9 begins with `00 09 02`.
 */

import type { Argv } from "../base/argv.ts";
import type { ByteReader } from "../base/byte-reader.ts";
import type { ByteWriter } from "../base/byte-writer.ts";
import { DATABASE_COUNT } from "../meta/databases.ts";
import { protocolError } from "./protocol-error.ts";

export function writeCommandHead(out: ByteWriter, argv: Argv): void {
  if (argv.database !== 0) {
    out.u8(0);
    out.u8(argv.database);
  }
  out.varint(argv.count);
}

export function readDatabase(input: ByteReader): number {
  if (input.remaining === 0 || input.buf[input.at] !== 0) return 0;
  input.skip(1);
  const database = input.u8();
  if (database === 0 || database >= DATABASE_COUNT) throw protocolError(`a command for the database ${database}`);
  return database;
}

/** Reads the count that follows the database. */
export function readArgumentCount(input: ByteReader): number {
  const count = input.count(1);
  if (count === 0) throw protocolError("a forward of a command without a name");
  return count;
}
