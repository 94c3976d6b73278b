/**
 * An object store in a directory: a key is a relative path. A put writes a file in `.incoming/`, syncs it, renames it and
 * syncs the directories above it. Names that start with a dot are not objects.
 * The first put creates the directory, and until then the store is empty. Several processes may share it.
 */

import { randomUUID } from "node:crypto";
import { mkdir, open, readdir, rename, rm, rmdir, stat, unlink, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Clock } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { syncDirectoryInBackground } from "../../node/base/files/whole-file.ts";
import type { ListCall, ListedObject, ObjectStore, PutCall, StoreCall } from "./object-store.ts";

const INCOMING = ".incoming";
/** A temporary file in `.incoming/` is deleted at this age, on the assumption that its writer has died. */
const ABANDONED_AFTER_MS = 3_600_000;
const PAGE_SIZE = 256;
const MAX_KNOWN_DIRECTORIES = 1024;
/** A put retries its rename, because a concurrent delete may have just removed the empty target directory. */
const MAX_RENAME_ATTEMPTS = 5;
const MAX_READ_BYTES = 2 ** 30;
/** Only the owner and the group get access, because an archive contains all of a table's data. */
const FILE_MODE = 0o660;
const DIRECTORY_MODE = 0o770;

const FULL = { code: "StoreFull", remedy: "free space on its volume, enlarge it, or shorten the retention" };
const DENIED = { code: "StoreAccessDenied", remedy: "give the user that runs pika access to the directory" };
const NO_DIRECTORY = { code: "BadStoreUrl", remedy: "give the URL of a directory" };
const FAILURES: Readonly<Record<string, { readonly code: string; readonly remedy: string }>> = {
  ENOSPC: FULL,
  EDQUOT: FULL,
  EROFS: { code: "StoreReadOnly", remedy: "mount its volume for writing" },
  EACCES: DENIED,
  EPERM: DENIED,
  ENOTDIR: NO_DIRECTORY,
};

function ignoreMissing(error: unknown): undefined {
  if (codeOf(error) !== "ENOENT") throw error;
}

/** Creates a directory and its parents, one level at a time. Node's recursive mkdir can hang (see node/base/files/directories.ts). */
async function makeDirectories(path: string): Promise<void> {
  const make = () =>
    mkdir(path, DIRECTORY_MODE).catch((error: unknown) => {
      if (codeOf(error) !== "EEXIST") throw error;
    });
  if (await stat(path).catch(ignoreMissing)) return;
  await makeDirectories(dirname(path));
  await make();
  await syncDirectoryInBackground(dirname(path));
}

async function readBeginning(path: string, maxBytes: number): Promise<Buffer | undefined> {
  const file = await open(path, "r");
  try {
    const status = await file.stat();
    if (!status.isFile()) return undefined;
    const bytes = Buffer.allocUnsafe(Math.min(status.size, maxBytes));
    let size = 0;
    while (size < bytes.length) {
      const { bytesRead } = await file.read(bytes, size, Math.min(bytes.length - size, MAX_READ_BYTES), size);
      if (bytesRead === 0) break;
      size += bytesRead;
    }
    return bytes.subarray(0, size);
  } finally {
    await file.close();
  }
}

export class DirectoryStore implements ObjectStore {
  readonly label: string;
  readonly #root: string;
  readonly #clock: Clock;
  /** A cache of the directories that exist and whose parents have all been synced, so that a put can skip those steps. */
  readonly #known = new Set<string>();
  #sweptAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: { readonly label: string; readonly directory: string }, deps: { readonly clock: Clock }) {
    this.label = options.label;
    this.#root = options.directory;
    this.#clock = deps.clock;
  }

  put(key: string, bytes: Buffer, call: PutCall = {}): Promise<void> {
    return this.#run(`write ${key} to`, call, async () => {
      const path = this.#pathOf(key);
      const temporary = join(this.#root, INCOMING, randomUUID());
      await this.#sweep();
      try {
        await this.#inDirectory(dirname(temporary), () =>
          writeFile(temporary, bytes, { mode: FILE_MODE, flush: true }),
        );
        call.signal?.throwIfAborted();
        await this.#inDirectory(dirname(path), () => rename(temporary, path));
      } catch (error) {
        await unlink(temporary).catch(() => undefined);
        throw error;
      }
      await syncDirectoryInBackground(dirname(path));
      const status = call.onStored && (await stat(path).catch(ignoreMissing));
      if (status) call.onStored?.(Math.floor(status.mtimeMs));
    });
  }

  get(key: string, call: StoreCall & { readonly maxBytes?: number } = {}): Promise<Buffer | undefined> {
    return this.#run(`read ${key} from`, call, () =>
      readBeginning(this.#pathOf(key), call.maxBytes ?? Number.POSITIVE_INFINITY).catch(ignoreMissing),
    );
  }

  async *list(folder: string, call: ListCall = {}): AsyncGenerator<ListedObject> {
    const { after = "", pageSize = PAGE_SIZE } = call;
    const keys = (await this.#namesIn(folder, call))
      .map((name) => folder + name)
      .filter((key) => key > after || (key.endsWith("/") && after.startsWith(key)))
      .sort();
    for (let start = 0; start < keys.length; start += pageSize) {
      const page = keys.slice(start, start + pageSize);
      const statuses = await this.#run("list", call, () =>
        Promise.all(page.map((key) => (key.endsWith("/") ? undefined : stat(this.#pathOf(key)).catch(ignoreMissing)))),
      );
      for (const [at, key] of page.entries()) {
        const status = statuses[at];
        if (key.endsWith("/")) yield* this.list(key, call);
        else if (status?.isFile()) yield { key, sizeBytes: status.size, storedMs: Math.floor(status.mtimeMs) };
      }
    }
  }

  async listFolders(folder: string, call: StoreCall = {}): Promise<string[]> {
    const names = await this.#namesIn(folder, call);
    return names.flatMap((name) => (name.endsWith("/") ? [name.slice(0, -1)] : [])).sort();
  }

  delete(key: string, call: StoreCall = {}): Promise<void> {
    return this.#run(`delete ${key} from`, call, async () => {
      const path = this.#pathOf(key);
      await unlink(path).catch(ignoreMissing);
      // Sync each delete, because retention relies on their order even after a power cut.
      await syncDirectoryInBackground(dirname(path)).catch(ignoreMissing);
      for (let directory = dirname(path); directory !== this.#root; directory = dirname(directory)) {
        try {
          await rmdir(directory);
        } catch {
          return;
        }
        this.#known.delete(directory);
      }
    });
  }

  close(): void {}

  /**
   * Returns the file path of an object. Keys that could escape the directory, such as `../x`, are rejected.
   * The check is needed because some keys are read from the archive's JSON documents.
   */
  #pathOf(key: string): string {
    if (/(^|\/)[./]|\0/.test(key)) {
      const text = `${JSON.stringify(key)} is not a valid key in ${this.label}; run 'pika backup verify'`;
      throw new OperatingError("BadObjectKey", text, { data: { key } });
    }
    return join(this.#root, key);
  }

  /** Lists the names in a folder. A subdirectory's name gets a trailing `/`, so that it sorts like the keys inside it. */
  #namesIn(folder: string, call: StoreCall): Promise<string[]> {
    return this.#run("list", call, async () => {
      const entries = await readdir(this.#pathOf(folder), { withFileTypes: true }).catch(ignoreMissing);
      return (entries ?? [])
        .filter(({ name }) => !name.startsWith("."))
        .map((entry) => (entry.isDirectory() ? `${entry.name}/` : entry.name));
    });
  }

  async #inDirectory(directory: string, create: () => Promise<void>): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        if (!this.#known.has(directory)) await this.#prepare(directory);
        return await create();
      } catch (error) {
        this.#known.delete(directory);
        if (codeOf(error) !== "ENOENT" || attempt === MAX_RENAME_ATTEMPTS) throw error;
      }
    }
  }

  async #prepare(directory: string): Promise<void> {
    await makeDirectories(directory);
    // Sync every parent, because a concurrent put may have created a directory without syncing it yet.
    for (let level = directory; level !== this.#root; level = dirname(level)) {
      await syncDirectoryInBackground(dirname(level));
    }
    if (this.#known.size >= MAX_KNOWN_DIRECTORIES) this.#known.clear();
    this.#known.add(directory);
  }

  async #sweep(): Promise<void> {
    if (this.#clock.monotonicMs() - this.#sweptAtMs < ABANDONED_AFTER_MS) return;
    this.#sweptAtMs = this.#clock.monotonicMs();
    const incoming = join(this.#root, INCOMING);
    for (const name of (await readdir(incoming).catch(ignoreMissing)) ?? []) {
      const status = await stat(join(incoming, name)).catch(ignoreMissing);
      if (status?.isFile() && this.#clock.wallMs() - status.mtimeMs > ABANDONED_AFTER_MS) {
        await rm(join(incoming, name), { force: true });
      }
    }
  }

  async #run<T>(action: string, { signal }: StoreCall, work: () => Promise<T>): Promise<T> {
    signal?.throwIfAborted();
    try {
      return await work();
    } catch (cause) {
      signal?.throwIfAborted();
      if (cause instanceof OperatingError) throw cause;
      const { code, remedy } = FAILURES[codeOf(cause) ?? ""] ?? { code: "StoreFailed", remedy: "check its volume" };
      throw new OperatingError(code, `cannot ${action} ${this.label}: ${messageOf(cause)}; ${remedy}`, { cause });
    }
  }
}
