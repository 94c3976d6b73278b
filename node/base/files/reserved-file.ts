/**
 * Replaces a small file atomically, even on a full disk. The current file and a spare file swap roles on each write, so no new
 * disk blocks are needed:
 * 1. Overwrite the spare, `<path>.new`, in place, and sync it.
 * 2. Hard-link `<path>` as `<path>.old`.
 * 3. Rename `<path>.new` to `<path>`, and sync the directory.
 * 4. Rename `<path>.old` to `<path>.new`, which makes it the next spare.
 *
 * Both files are padded with spaces, so that the text can grow. Its format must allow trailing spaces, as JSON does.
 * Invariants: `<path>` always holds a complete text. A file is overwritten only after the rename that replaced it is durable.
 * Limits: a copy-on-write file system still needs free blocks. Two replacements of one path must not overlap.
 * Errors from node:fs are passed on.
 */

import { constants } from "node:fs";
import { type FileHandle, link, open, rename, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { codeOf } from "../errors.ts";
import { syncDirectoryInBackground } from "./whole-file.ts";

/**
 * Returns how much padding to reserve after a text, so that it can grow even when the disk is full.
 * The padding is topped up once half of it is used, so only that half is guaranteed.
 */
function headroomBytes(textBytes: number): number {
  return Math.max(32 * 1024, Math.ceil(textBytes / 2));
}

export async function replaceReservedFile(path: string, text: string): Promise<void> {
  const [sparePath, oldPath] = [`${path}.new`, `${path}.old`];
  const bytes = Buffer.from(text);
  // A crash may have left the `.old` link behind.
  await rm(oldPath, { force: true });
  await withFile(sparePath, async (spare) => {
    const sizeBytes = await reserve(spare, bytes.length);
    await spare.writeFile(Buffer.concat([bytes, spaces(sizeBytes - bytes.length)]));
    await spare.datasync();
  });
  // Hard-link the current file, so that it survives the rename and can become the next spare.
  // On the first write there is no file, and `link` fails.
  const isLinked = await link(path, oldPath).then(
    () => true,
    () => false,
  );
  await rename(sparePath, path);
  await syncDirectoryInBackground(dirname(path));
  try {
    if (isLinked) await rename(oldPath, sparePath);
    await withFile(sparePath, (spare) => reserve(spare, bytes.length));
  } catch {
    // Ignore the error. The new text is already stored, and only preparing the spare file failed.
    // The next replacement creates the spare file again, and throws if it cannot.
  }
}

/**
 * Resizes the file to hold `textBytes` plus headroom, padding it with spaces. On a full disk, the file may stay smaller.
 * Returns the file's size.
 */
async function reserve(file: FileHandle, textBytes: number): Promise<number> {
  const { size } = await file.stat();
  const wantedBytes = textBytes + headroomBytes(textBytes);
  if (size > 2 * wantedBytes) await file.truncate(wantedBytes);
  else if (size >= (textBytes + wantedBytes) / 2) return size;
  else await file.write(spaces(wantedBytes - size), 0, wantedBytes - size, size).catch(ignoreFullDisk);
  return (await file.stat()).size;
}

async function withFile<T>(path: string, use: (file: FileHandle) => Promise<T>): Promise<T> {
  const file = await open(path, constants.O_WRONLY | constants.O_CREAT);
  return await use(file).finally(() => file.close());
}

function spaces(count: number): Buffer {
  return Buffer.alloc(Math.max(0, count), " ");
}

function ignoreFullDisk(error: unknown): void {
  if (codeOf(error) !== "ENOSPC" && codeOf(error) !== "EDQUOT") throw error;
}
