/** Keyspace event rules for side effects of stream commands, such as `xtrim` if an XADD has trimmed the stream. */

import type { EventRule } from "../events/key-events.ts";

export const xaddEvents: EventRule = (run) => {
  if (run.hasWritten) run.change("t", "xadd", run.at(1));
  if (run.at(1)?.facts?.includes("trims")) run.emit("t", "xtrim", run.at(1));
};

export const deletionEvents: EventRule = (run) => {
  if (run.at(1)?.facts?.includes("deletions")) run.emit("t", "xdel", run.at(1));
};

export const consumerEvents: EventRule = (run) => {
  for (const story of run.stories) {
    if (story.facts?.includes("createdConsumers")) run.emit("t", "xgroup-createconsumer", story);
    if (story.facts?.includes("deletedConsumers")) run.emit("t", "xgroup-delconsumer", story);
  }
};
