/**
 * The `WorkingMemory` shared by all nodes that tests assemble from parts.
 * A test that changes it to simulate a memory shortage must restore it afterwards.
 */

import { UNMEASURED_MEMORY } from "../../../node/resp/working-memory.ts";

export const testMemory = { ...UNMEASURED_MEMORY };
