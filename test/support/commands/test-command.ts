/** Builds the definition of a data command that exists only in a test. */

import type { DataCommand } from "../../../node/commands/table/command.ts";
import { createRecord, type Row } from "../../../node/commands/table/command-rows.ts";

export function testCommand(row: Omit<Row<DataCommand["execute"]>, "docs">): DataCommand {
  return createRecord({ ...row, docs: "1.0.0 | O(1) | A command of a test." }, { scope: "data", group: "string" });
}
