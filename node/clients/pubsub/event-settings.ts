/**
 * The setting `notify-keyspace-events` of each table.
 * Every node stores all settings on its disk, and broadcasts any setting that is new to it. The later of two settings wins.
 * Clients can therefore change the setting on any node, even while no manager is reachable.
 */

import type { Clock } from "../../base/clock.ts";
import type { Bus, Topic } from "../../calls/bus.ts";
import { hasClass, MAX_EVENT_CLASSES } from "../../meta/event-classes.ts";
import { type EventSetting, eventSettingsCodec } from "../../wire/bus/event-settings.ts";
import type { SettingsFile } from "./settings-file.ts";

export interface EventSettingsDeps {
  readonly bus: Bus;
  readonly clock: Clock;
  /** The file that stores the settings. If undefined, they are kept only in memory. */
  readonly file: SettingsFile | undefined;
}

export class EventSettings {
  /** Whether any table publishes events. */
  isAnyOn = false;
  readonly #deps: EventSettingsDeps;
  readonly #settings = new Map<number, EventSetting>();
  readonly #topic: Topic<readonly EventSetting[]>;

  constructor(deps: EventSettingsDeps) {
    this.#deps = deps;
    this.#merge(deps.file?.read() ?? []);
    this.#topic = deps.bus.open("eventSettings", eventSettingsCodec, {
      take: (_from, settings) => {
        const updates = this.#merge(settings);
        if (updates.length === 0) return;
        this.#topic.broadcast(updates);
        void this.#save();
      },
      greet: (peer) => {
        if (this.#settings.size > 0) this.#topic.send(peer, [...this.#settings.values()]);
      },
    });
  }

  classesOf(table: number): number {
    return this.#settings.get(table)?.classes ?? 0;
  }

  /**
   * Sets a table's event classes. Resolves once every live node has applied them and this node has saved them.
   * Resolves to an error text if saving failed.
   */
  async set(table: number, classes: number): Promise<string | undefined> {
    const version = Math.max(this.#deps.clock.wallMs(), (this.#settings.get(table)?.version ?? 0) + 1);
    const updates = this.#merge([{ table, classes, version }]);
    const [fault] = await Promise.all([this.#save(), this.#topic.askAll(updates)]);
    return fault && `ERR the setting is active, but this node could not save it (${fault}): set it again later`;
  }

  /** Drops the settings of deleted tables. The file is updated with the next change. */
  keepTables(isDeleted: (table: number) => boolean): void {
    for (const table of this.#settings.keys()) if (isDeleted(table)) this.#settings.delete(table);
    this.#merge([]);
  }

  /**
   * Stores the settings that are newer than the known ones, and returns them.
   * If the versions are equal, the higher `classes` value wins.
   */
  #merge(settings: readonly EventSetting[]): EventSetting[] {
    const updates = settings.filter((setting) => {
      const known = this.#settings.get(setting.table);
      const lead = known === undefined ? 1 : setting.version - known.version || setting.classes - known.classes;
      const isNew = lead > 0 && setting.classes <= MAX_EVENT_CLASSES;
      if (isNew) this.#settings.set(setting.table, setting);
      return isNew;
    });
    this.isAnyOn = this.#settings.values().some(({ classes }) => hasClass(classes, "K") || hasClass(classes, "E"));
    return updates;
  }

  async #save(): Promise<string | undefined> {
    return await this.#deps.file?.save([...this.#settings.values()]);
  }
}
