/** Tests the fields that the managers send only because the previous release refuses a reply without them. */

import { expect, test, vi } from "vitest";
import { heartbeatReplySchema } from "../../../../node/meta/api/manager-api.ts";
import { MAX_FEATURE_LEVEL, MIN_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

test.each([
  [MIN_FEATURE_LEVEL, { notes: [], tableNotes: [], isStored: true, grantMs: 0 }],
  [MAX_FEATURE_LEVEL, {}],
])("at feature level %i, the replies have %j", async (featureLevel, expected) => {
  const play = await ScriptedNodes.start(2, {}, { featureLevel });
  const get = async (path: string) => (await play.get(path)) as Record<string, unknown>;
  const heartbeat = vi.spyOn(play.session, "heartbeat");
  await play.pass(500);
  expect({
    notes: (await get("/v1/status")).notes,
    tableNotes: (await get("/v1/tables/t")).notes,
    isStored: (await get("/v1/events")).isStored,
    grantMs: heartbeatReplySchema.parse(heartbeat.mock.results.at(-1)?.value.body).grantMs,
  }).toEqual(expected);
});
