/**
 * `notifications.json` in the data directory (docs/formats/README.md): `notify-keyspace-events` of each table.
 * It is written to a temporary file, synced and renamed, so it is whole or the one before.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { codeOf, messageOf } from "../../base/errors.ts";
import { replaceFileInBackground } from "../../base/files/whole-file.ts";
import type { Logger } from "../../base/log.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import { MAX_EVENT_CLASSES } from "../../meta/event-classes.ts";
import { countSchema, tableIdSchema } from "../../meta/schemas.ts";
import type { EventSetting } from "../../wire/bus/event-settings.ts";

const FILE_NAME = "notifications.json";

const fileSchema = z.object({
  tables: z.array(
    z.object({ table: tableIdSchema, classes: countSchema.max(MAX_EVENT_CLASSES), version: countSchema }),
  ),
});

export class SettingsFile {
  readonly #directory: string;
  readonly #log: Logger;
  #latest: readonly EventSetting[] = [];
  readonly #writes = new SerialQueue();
  /** The write that has not begun yet. It takes what was saved last. */
  #next: Promise<string | undefined> | undefined;

  constructor(directory: string, log: Logger) {
    this.#directory = directory;
    this.#log = log;
  }

  /** A file that cannot be read keeps no node from starting: its peers have the settings too. */
  read(): readonly EventSetting[] {
    const path = join(this.#directory, FILE_NAME);
    try {
      return fileSchema.parse(JSON.parse(readFileSync(path, "utf8"))).tables;
    } catch (error) {
      if (codeOf(error) !== "ENOENT")
        this.#log.warn({ path, reason: messageOf(error) }, "ignoring an unreadable notification settings file");
      return [];
    }
  }

  /** Resolves when these or later settings are on disk, or with why they are not. */
  save(settings: readonly EventSetting[]): Promise<string | undefined> {
    this.#latest = settings;
    this.#next ??= this.#writes.run(() => {
      this.#next = undefined;
      return this.#write().then(
        () => undefined,
        (error: unknown) => {
          this.#log.warn({ reason: messageOf(error) }, "notify-keyspace-events could not be stored");
          return codeOf(error) ?? "unknown error";
        },
      );
    });
    return this.#next;
  }

  /** Resolves when nothing is being written. */
  async idle(): Promise<void> {
    await this.#writes.settled();
  }

  async #write(): Promise<void> {
    await replaceFileInBackground(join(this.#directory, FILE_NAME), JSON.stringify({ tables: this.#latest }));
  }
}
