/** All JSON commands. */

import { defineCommands } from "../table/command-rows.ts";
import { documentRows } from "./document-rows.ts";
import { editRows } from "./edit-rows.ts";

export const jsonCommands = defineCommands("json", [...documentRows, ...editRows]);
