/**
 * The payload of the topic `eventSettings` on the bus (docs/formats/peer-wire.md).
 *
 * Example: `Ex` for table 1, set at 5 ms = `00 00 00 01  10 40  00 00 00 00 00 00 00 05`.
 */

import type { MessageCodec } from "./message-codec.ts";

export interface EventSetting {
  readonly table: number;
  /** Bits of meta/event-classes.ts. */
  readonly classes: number;
  /** Milliseconds since 1970 when it was set, and above that of the setting before. */
  readonly version: number;
}

export const eventSettingsCodec: MessageCodec<readonly EventSetting[]> = {
  write(out, settings) {
    for (const { table, classes, version } of settings) {
      out.u32(table);
      out.u16(classes);
      out.u64(version);
    }
  },
  read(input) {
    const settings: EventSetting[] = [];
    while (input.remaining > 0) settings.push({ table: input.u32(), classes: input.u16(), version: input.u64() });
    return settings;
  },
};
