/**
 * Replaces a small file so that a crash, a power cut or a full disk leaves either the old content or the new one.
 * The text goes to `<path>.new`, which is synced and renamed, and then the directory is synced.
 * Two replacements of one path must not overlap. Errors are those of node:fs.
 */

import { closeSync, fsyncSync, openSync, renameSync, writeFileSync } from "node:fs";
import { open, rename, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { followLinks } from "./links.ts";

/**
 * Replaces the file's contents atomically and durably. If `given` is a link, its target is replaced.
 * @param mode the file's permissions, before the umask.
 */
export function replaceFile(given: string, text: string, mode = 0o666): void {
  const path = followLinks(given);
  writeFileSync(`${path}.new`, text, { mode, flush: true });
  renameSync(`${path}.new`, path);
  syncDirectory(dirname(path));
}

/** Like `replaceFile`, but does not block the thread, and replaces a link itself. */
export async function replaceFileInBackground(path: string, text: string): Promise<void> {
  await writeFile(`${path}.new`, text, { flush: true });
  await rename(`${path}.new`, path);
  await syncDirectoryInBackground(dirname(path));
}

/** Syncs a directory, so that the creation, renaming and removal of its files are durable. */
export function syncDirectory(directory: string): void {
  const fd = openSync(directory, "r");
  try {
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}

export async function syncDirectoryInBackground(directory: string): Promise<void> {
  const handle = await open(directory, "r");
  await handle.sync().finally(() => handle.close());
}
