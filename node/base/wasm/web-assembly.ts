/** Types for the parts of the global `WebAssembly` that we use. TypeScript declares it only in its browser libraries. */

export type WasmModule = object;

export interface WasmMemory {
  readonly buffer: ArrayBuffer;
  grow(pageCount: number): number;
}

export interface WasmTable {
  /** Appends `count` elements with this value to the table, and returns the index of the first. */
  grow(count: number, value: unknown): number;
}

interface WebAssemblyApi {
  readonly Module: {
    new (binary: Uint8Array): WasmModule;
    imports(module: WasmModule): readonly { readonly module: string; readonly name: string }[];
  };
  readonly Instance: new (module: WasmModule, imports: object) => { readonly exports: unknown };
  readonly RuntimeError: new (message: string) => Error;
  /** An import that suspends its caller until its promise settles. */
  readonly Suspending: new (
    wait: () => Promise<void>,
  ) => object;
  promising<Arguments extends unknown[]>(run: (...all: Arguments) => number): (...all: Arguments) => Promise<number>;
}

export const webAssembly = Reflect.get(globalThis, "WebAssembly") as WebAssemblyApi;
