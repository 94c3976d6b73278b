/**
 * A Catalog is an immutable set of a table's libraries and their functions. This file also encodes a library for storage
 * (docs/formats/functions.md). The list of functions is stored with the code, so FUNCTION LIST needs no interpreter.
 *
 *   u8 1 · bytes code · varint count × (bytes name · u8 flags · bytes description)
 *
 * The flags are bits in the order of SCRIPT_FLAGS, and bit 7 says that there is a description.
 */

import { hash } from "node:crypto";
import { ByteReader } from "../base/bytes/byte-reader.ts";
import { ByteWriter } from "../base/bytes/byte-writer.ts";
import { type FunctionInfo, SCRIPT_FLAGS } from "../lua/script-flags.ts";
import { refusal } from "./limits.ts";

const FORMAT = 1;
const HAS_DESCRIPTION = 0x80;

/** A function library. All strings are latin1: one character per byte. */
export interface Library {
  readonly name: string;
  /** The source code, including the `#!lua` line. */
  readonly code: string;
  /** The SHA-1 of the code. */
  readonly sha: string;
  readonly functions: readonly FunctionInfo[];
}

export interface CatalogFunction extends FunctionInfo {
  readonly library: Library;
}

export function createLibrary(name: string, code: string, functions: Iterable<FunctionInfo>): Library {
  const infos = [...functions].map((one) => ({ name: one.name, description: one.description, flags: one.flags }));
  return { name, code, sha: hash("sha1", Buffer.from(code, "latin1")), functions: infos };
}

export class Catalog {
  /** In the order of their names. */
  readonly libraries: ReadonlyMap<string, Library>;
  /** A hash of the code of all libraries, so equal versions mean equal catalogs on any node. It is "" if there are no libraries. */
  readonly version: string;
  readonly #functions = new Map<string, CatalogFunction>();

  constructor(libraries: Iterable<Library>) {
    const sorted = [...libraries].sort((a, b) => (a.name < b.name ? -1 : 1));
    this.libraries = new Map(sorted.map((library) => [library.name, library]));
    this.version = sorted.length === 0 ? "" : hash("sha1", sorted.map(({ sha }) => sha).join(""));
    for (const library of sorted) {
      for (const info of library.functions) this.#functions.set(info.name.toLowerCase(), { ...info, library });
    }
  }

  get functionCount(): number {
    return this.#functions.size;
  }

  /** Looks up a function by name, ignoring case. */
  find(name: string): CatalogFunction | undefined {
    return this.#functions.get(name) ?? this.#functions.get(name.toLowerCase());
  }

  without(names: ReadonlySet<string>): Catalog {
    return new Catalog(this.libraries.values().filter(({ name }) => !names.has(name)));
  }

  /**
   * Returns a catalog with these libraries added, replacing any of the same name.
   * Returns an error text if another library already has one of their function names.
   */
  with(added: readonly Library[]): Catalog | string {
    const others = this.without(new Set(added.map(({ name }) => name)));
    const taken = added.flatMap(({ functions }) => functions).find(({ name }) => others.find(name) !== undefined);
    return taken ? `ERR Function ${taken.name} already exists` : new Catalog([...others.libraries.values(), ...added]);
  }
}

export const EMPTY_CATALOG = new Catalog([]);

/** Returns an upper bound on the library's stored size in bytes, as `encodeLibrary` encodes it. */
export function sizeOfLibrary({ code, functions }: Library): number {
  return functions.reduce(
    (sum, one) => sum + one.name.length + (one.description?.length ?? 0) + 64,
    code.length + 1024,
  );
}

export function encodeLibrary({ code, functions }: Library): Buffer {
  const out = new ByteWriter();
  const write = (text: string) => out.bytes(Buffer.from(text, "latin1"), 0, text.length);
  out.u8(FORMAT);
  write(code);
  out.varint(functions.length);
  for (const { name, description, flags } of functions) {
    write(name);
    out.u8(
      flags.reduce(
        (bits, flag) => bits | (1 << SCRIPT_FLAGS.indexOf(flag)),
        description === undefined ? 0 : HAS_DESCRIPTION,
      ),
    );
    write(description ?? "");
  }
  return out.written();
}

/** Decodes a stored library. @throws OperatingError, whose message is the client's error reply, if the bytes are malformed. */
export function decodeLibrary(name: string, bytes: Buffer): Library {
  const damaged = (problem: string) => refusal(`ERR the stored library '${name}' cannot be read: ${problem}`);
  const input = new ByteReader(damaged);
  input.reset(bytes, 0, bytes.length);
  const read = () => input.bytes().toString("latin1");
  if (input.u8() !== FORMAT) throw damaged("its format is unknown");
  const code = read();
  const functions = Array.from({ length: input.count(3) }, () => {
    const [functionName, bits, description] = [read(), input.u8(), read()];
    const flags = SCRIPT_FLAGS.filter((_, bit) => bits & (1 << bit));
    return { name: functionName, description: bits & HAS_DESCRIPTION ? description : undefined, flags };
  });
  input.finish();
  return createLibrary(name, code, functions);
}
