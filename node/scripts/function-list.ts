/** Writes and parses the replies of FUNCTION LIST and FUNCTION DUMP. */

import type { Argv } from "../base/argv.ts";
import { RDB_FOOTER_BYTES, RdbWriter, readRdbVersion } from "../base/bytes/rdb-payload.ts";
import { RdbReader, RefusedPayload } from "../datatypes/dump/rdb-reader.ts";
import { isKnownRdbVersion, RDB_VERSION } from "../datatypes/dump/rdb-versions.ts";
import { matchesGlob } from "../datatypes/glob.ts";
import type { ScriptFlag } from "../lua/script-flags.ts";
import { ERRORS } from "../resp/error-texts.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import { Catalog, createLibrary, type Library } from "./catalog.ts";
import { MAX_LIBRARY_BYTES } from "./limits.ts";
import { readReplyValue } from "./reply-values.ts";

/** The RDB opcode that precedes each function library. */
const LIBRARY = 245;

/** FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE] */
export function listFunctions(catalog: Catalog, argv: Argv, reply: ReplyWriter): void {
  let hasCode = false;
  let pattern: string | undefined;
  for (let i = 2; i < argv.count; i++) {
    const word = argv.text(i).toLowerCase();
    if (word === "withcode" && !hasCode) hasCode = true;
    else if (word === "libraryname" && pattern === undefined && i + 1 < argv.count) pattern = argv.text(++i);
    else {
      const isLast = word === "libraryname" && pattern === undefined;
      reply.error(isLast ? "ERR library name argument was not given" : `ERR Unknown argument ${argv.text(i)}`);
      return;
    }
  }
  const wanted = folded(pattern ?? "*");
  const libraries = [...catalog.libraries.values()].filter(({ name }) => matchesGlob(wanted, folded(name)));
  reply.array(libraries.length);
  for (const library of libraries) writeLibrary(library, hasCode, reply);
}

function writeLibrary({ name, functions, code }: Library, hasCode: boolean, reply: ReplyWriter): void {
  const write = (...texts: readonly (string | undefined)[]) => {
    for (const text of texts) {
      if (text === undefined) reply.nil();
      else reply.bulk(Buffer.from(text, "latin1"));
    }
  };
  reply.map(hasCode ? 4 : 3);
  write("library_name", name, "engine", "LUA", "functions");
  reply.array(functions.length);
  for (const one of functions) {
    reply.map(3);
    write("name", one.name, "description", one.description, "flags");
    reply.set(one.flags.length);
    for (const flag of one.flags) reply.simple(flag);
  }
  if (hasCode) write("library_code", code);
}

type ListedFunction = [string, name: string, string, description: string | undefined, string, flags: ScriptFlag[]];
type ListedLibrary = [string, name: string, string, string, string, functions: ListedFunction[], string, code: string];

/** Parses a RESP2 reply of FUNCTION LIST WITHCODE into a catalog. */
export function readFunctionList(reply: Buffer): Catalog {
  const libraries = (readReplyValue(reply) as ListedLibrary[]).map(([, library, , , , functions, , code]) => {
    const infos = functions.map(([, name, , description, , flags]) => ({ name, description, flags }));
    return createLibrary(library, code, infos);
  });
  return new Catalog(libraries);
}

/**
 * Builds the payload of FUNCTION DUMP in Redis's format: an opcode and the source code for each library,
 * and then the DUMP footer.
 */
export function dumpFunctions({ libraries }: Catalog): Buffer {
  const writer = new RdbWriter(LIBRARY);
  writer.bytes.length = 0;
  for (const { code } of libraries.values()) {
    writer.bytes.u8(LIBRARY);
    writer.string(Buffer.from(code, "latin1"));
  }
  return writer.finish(RDB_VERSION);
}

/** Returns the code of each library in a FUNCTION DUMP payload, or an error text. */
export function readFunctionDump(payload: Buffer): string[] | string {
  const version = readRdbVersion(payload, 0, payload.length);
  if (version === undefined || !isKnownRdbVersion(version)) return ERRORS.badDump;
  const admit = (sizeBytes: number) => {
    if (sizeBytes > MAX_LIBRARY_BYTES) throw new RefusedPayload();
  };
  const reader = new RdbReader({ buf: payload, start: 0, end: payload.length - RDB_FOOTER_BYTES }, admit);
  const codes: string[] = [];
  try {
    admit(reader.remaining);
    while (reader.remaining > 0) {
      if (reader.u8() !== LIBRARY) return "ERR given type is not a function";
      const { buf, start, end } = reader.string();
      codes.push(buf.toString("latin1", start, end));
    }
  } catch (thrown) {
    if (!(thrown instanceof RefusedPayload)) throw thrown;
    return "ERR Failed loading library payload";
  }
  return codes;
}

function folded(text: string): { buf: Buffer; start: number; end: number } {
  return { buf: Buffer.from(text.toLowerCase(), "latin1"), start: 0, end: text.length };
}
