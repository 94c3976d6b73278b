/**
 * The file `notifications.json` in the data directory (docs/formats/README.md), which stores each table's
 * `notify-keyspace-events`. It is replaced atomically: written to a temporary file, synced and renamed.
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
  /** The queued write that has not started yet. It will write `#latest`, so further saves can share it. */
  #next: Promise<string | undefined> | undefined;

  constructor(directory: string, log: Logger) {
    this.#directory = directory;
    this.#log = log;
  }

  /**
   * Returns the stored settings, or none if the file is unreadable.
   * The node can still start then, because its peers have the settings too.
   */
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

  /** Resolves to undefined once these or later settings are on disk, or to an error code. */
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
