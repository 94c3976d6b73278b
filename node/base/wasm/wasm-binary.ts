/**
 * The binary format of WebAssembly, as far as it is needed to write a small module or add to one: numbers, vectors and
 * sections. Source: WebAssembly Core Specification, chapter "Binary Format".
 */

export type Bytes = readonly number[];

export const SECTION = {
  type: 1,
  import: 2,
  function: 3,
  memory: 5,
  global: 6,
  export: 7,
  element: 9,
  code: 10,
  tag: 13,
} as const;
/** The order of sections in a module, which is not that of their ids. */
const SECTION_ORDER = [1, 2, 3, 4, 5, 13, 6, 7, 8, 9, 12, 10, 11];
const HEADER_BYTES = 8;

export class WasmReader {
  readonly bytes: Buffer;
  at = 0;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.at >= this.bytes.length;
  }

  byte(): number {
    return this.bytes.readUInt8(this.at++);
  }

  /** Reads an unsigned LEB128 number. It can also be used to skip a signed one. */
  number(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 128) {
      const byte = this.byte();
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
  }

  /** Reads length-prefixed bytes: a section, a name or a function body. */
  sized(): Buffer {
    const size = this.number();
    this.at += size;
    return this.bytes.subarray(this.at - size, this.at);
  }

  vector<Item>(read: () => Item): Item[] {
    return Array.from({ length: this.number() }, read);
  }
}

export function unsigned(value: number): Bytes {
  return value < 128 ? [value] : [(value & 127) | 128, ...unsigned(value >>> 7)];
}

export function signed(value: number): Bytes {
  return value >= -64 && value < 64 ? [value & 127] : [(value & 127) | 128, ...signed(value >> 7)];
}

export function sized(bytes: Bytes | Buffer): Buffer {
  return Buffer.concat([Buffer.from(unsigned(bytes.length)), Buffer.from(bytes)]);
}

export function vector(items: readonly (Bytes | Buffer)[]): Buffer {
  return Buffer.concat([unsigned(items.length), ...items].map((item) => Buffer.from(item)));
}

/** The sections of a module, by id. Custom sections are dropped. */
export class WasmSections {
  readonly #header: Buffer;
  readonly #sections = new Map<number, Buffer>();

  constructor(module: Buffer) {
    this.#header = module.subarray(0, HEADER_BYTES);
    const reader = new WasmReader(module.subarray(HEADER_BYTES));
    while (!reader.isAtEnd) this.#sections.set(reader.byte(), reader.sized());
  }

  read(id: number): WasmReader {
    return new WasmReader(this.#sections.get(id) ?? vector([]));
  }

  replace(id: number, items: readonly (Bytes | Buffer)[]): void {
    this.#sections.set(id, vector(items));
  }

  /** Adds items to a section, and gives the index of the first. */
  append(id: number, items: readonly (Bytes | Buffer)[]): number {
    const reader = this.read(id);
    const count = reader.number();
    const parts = [unsigned(count + items.length), reader.bytes.subarray(reader.at), ...items];
    this.#sections.set(id, Buffer.concat(parts.map((part) => Buffer.from(part))));
    return count;
  }

  encode(): Buffer {
    const present = SECTION_ORDER.filter((id) => this.#sections.has(id));
    const parts = present.flatMap((id) => [Buffer.of(id), sized(this.#sections.get(id) as Buffer)]);
    return Buffer.concat([this.#header, ...parts]);
  }
}
