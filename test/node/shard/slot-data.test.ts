import { EngineSlotData } from "../../../node/shard/engine-slot-data.ts";
import { describeSlotData } from "../../contract/slot-data.contract.ts";
import { EngineHarness } from "../../support/storage/engine-harness.ts";

describeSlotData("EngineSlotData", async () => {
  const { engine, space } = await EngineHarness.open();
  return { data: new EngineSlotData(engine, space), flush: () => engine.flusher.flushAll() };
});
