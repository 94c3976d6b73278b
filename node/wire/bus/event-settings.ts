/**
 * The bus topic `eventSettings`, which carries each table's `notify-keyspace-events` setting (docs/formats/peer-wire.md).
 *
 * Example: `Ex` for table 1, set at 5 ms = `00 00 00 01  10 40  00 00 00 00 00 00 00 05`.
 */

import { record, U16, U32, U64, untilEnd, type ValueOf } from "../layout.ts";

const EVENT_SETTING = record({
  table: U32,
  /** The enabled classes of keyspace events, as a bit mask (meta/event-classes.ts). */
  classes: U16,
  /** When the setting was made, in ms since 1970. It is always greater than the previous setting's version. */
  version: U64,
});
export type EventSetting = ValueOf<typeof EVENT_SETTING>;

export const eventSettingsCodec = untilEnd(EVENT_SETTING);
